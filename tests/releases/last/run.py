#!/usr/bin/env python3
"""Runs the process tests and the examples of the last release against today's build.

usage: run.py BUILD [CTEST ARGUMENT...]

Today's tests change together with the product, so they cannot show that old programs still work.
This script takes from git all that a user of the last release has copied or written: tests,
examples, configurations, data and the commands of the manual. Everything else is today's.

differences.toml has the release, and each change that its tests need. An entry replaces a few
words, so the rest of that test still counts.
"""

import io
import os
import pathlib
import subprocess
import sys
import tarfile
import tempfile
import tomllib

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
OF_THE_RELEASE = ("tests", "examples", "configs", "data", "docs", "README.md")
KINDS = ("corrected result", "faster choice", "new format", "private name", "wording")
SKIPPED = 77


def archive_of(commit, root=ROOT):
    """None if git or the commit is missing, as in a source package or a shallow clone."""
    try:
        done = subprocess.run(["git", "-C", root, "archive", commit, *OF_THE_RELEASE],
                              capture_output=True)
    except FileNotFoundError:
        return None
    return None if done.returncode else done.stdout


def apply(difference, tree):
    """Errors: ValueError for an entry that is incomplete, or does not fit."""
    name = difference.get("file")
    if difference.keys() != {"file", "kind", "reason", "old", "new"} or not difference["reason"]:
        raise ValueError(f"an entry for {name} needs file, kind, reason, old and new")
    if difference["kind"] not in KINDS:
        raise ValueError(f"{name}: {difference['kind']!r} is a break; only these may differ: "
                         + ", ".join(KINDS))
    text = (tree / name).read_text("utf-8")
    if (count := text.count(difference["old"])) != 1:
        raise ValueError(f"{name} has {difference['old']!r} {count} times; expected once")
    (tree / name).write_text(text.replace(difference["old"], difference["new"]), "utf-8")


def rename(pairs, tree):
    """Only in tests/: an example that needs a private name is a break. Errors: ValueError."""
    texts = {path: path.read_text("utf-8") for path in (tree / "tests").rglob("*.py")}
    for old, new in pairs:
        if not (users := [path for path, text in texts.items() if old in text]):
            raise ValueError(f"no test has {old!r}")
        for path in users:
            texts[path] = texts[path].replace(old, new)
            path.write_text(texts[path], "utf-8")


def make_tree(archive, listed, tree):
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extraction_filter = getattr(tarfile, "data_filter", None)
        files.extractall(tree)
    for path in ROOT.iterdir():
        if path.name not in (*OF_THE_RELEASE, ".git"):
            (tree / path.name).symlink_to(path)
    for difference in listed.get("difference", []):
        apply(difference, tree)
    rename(listed.get("renamed", []), tree)


def main(build, options):
    listed = tomllib.loads((HERE / "differences.toml").read_text("utf-8"))
    commit, differences = listed["release"], listed.get("difference", [])
    if (archive := archive_of(commit)) is None:
        print(f"Skipped the tests of the last release: git has no commit {commit} here. They need "
              "a clone with its history; in a shallow one, run git fetch --unshallow.")
        return SKIPPED
    results = build / "last-release.xml"
    results.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory(prefix="starling-release-") as folder:
        tree, tests = pathlib.Path(folder, "tree"), pathlib.Path(folder, "tests")
        try:
            make_tree(archive, listed, tree)
        except (OSError, ValueError) as error:
            sys.exit(f"differences.toml: {error}")
        print(f"The tests of {commit}, with {len(differences)} expected differences", flush=True)
        subprocess.run(["cmake", "--log-level=WARNING", "-S", HERE, "-B", tests, f"-DTREE={tree}",
                        f"-DBUILD={build}", f"-DPython3_EXECUTABLE={sys.executable}"],
                       stdout=subprocess.DEVNULL, check=True)
        done = subprocess.run(["ctest", "--test-dir", tests, "--output-on-failure",
                               "--no-tests=error", "--output-junit", results, *options],
                              env=os.environ | {"PYTHONDONTWRITEBYTECODE": "1"})
    if results.exists():
        reported = subprocess.run([sys.executable, ROOT / "tests/runner/report.py", results])
        return done.returncode or reported.returncode
    return done.returncode


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve(), sys.argv[2:]))
