#!/usr/bin/env python3
"""What run.py accepts as a difference, and what it does without the history of git."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import tomllib
import unittest

import run


class LastRelease(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_an_entry_replaces_its_words_once_and_needs_a_kind_that_may_differ(self):
        (self.folder / "test.py").write_text("one two two")
        entry = {"file": "test.py", "kind": "wording", "reason": "why", "old": "one", "new": "1"}
        for wrong, message in (({"kind": "new default"}, "is a break"), ({"reason": ""}, "needs"),
                               ({"old": "two"}, "2 times"), ({"old": "three"}, "0 times")):
            with self.assertRaisesRegex(ValueError, message):
                run.apply(entry | wrong, self.folder)
        run.apply(entry, self.folder)
        self.assertEqual((self.folder / "test.py").read_text(), "1 two two")

    def test_a_renamed_name_changes_in_all_tests_but_in_no_example(self):
        files = [self.folder / name for name in ("tests/a.py", "tests/b/c.py", "examples/d.py")]
        for file in files:
            file.parent.mkdir(exist_ok=True)
            file.write_text("_old _old")
        run.rename([("_old", "_new")], self.folder)
        self.assertEqual([file.read_text() for file in files], ["_new _new"] * 2 + ["_old _old"])
        with self.assertRaisesRegex(ValueError, "no test has '_old'"):
            run.rename([("_old", "_new")], self.folder)

    def test_without_the_history_it_says_so_and_skips(self):
        copy = shutil.copytree(run.HERE, self.folder / "tests/releases/last")
        done = subprocess.run([sys.executable, copy / "run.py", self.folder], capture_output=True,
                              text=True)
        self.assertEqual(done.returncode, run.SKIPPED, done.stderr)
        self.assertIn("git has no commit", done.stdout)

    def test_the_tree_has_the_tests_of_the_release_and_the_product_of_today(self):
        listed = tomllib.loads((run.HERE / "differences.toml").read_text("utf-8"))
        if (archive := run.archive_of(listed["release"])) is None:
            self.skipTest("git has no history here")
        run.make_tree(archive, listed, self.folder)
        self.assertEqual((self.folder / "tools").resolve(), run.ROOT / "tools")
        self.assertFalse((self.folder / "tests/releases" / listed["release"]).exists())
        self.assertTrue((self.folder / "tests/processes/harness.py").is_file())


if __name__ == "__main__":
    unittest.main()
