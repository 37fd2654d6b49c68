#!/usr/bin/env python3
"""The files that repeat the version agree with CMakeLists.txt. Argument: the version of CMake."""

import pathlib
import re
import sys
import tomllib
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
VERSION = sys.argv.pop(1)
NUMBER = r"(\d+\.\d+\.\d+)"


def versions_in(name: str, pattern: str) -> list[str]:
    return re.findall(pattern, (ROOT / name).read_text("utf-8"), re.MULTILINE)


class Version(unittest.TestCase):
    def test_pip_reads_the_version_of_cmake(self):
        project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
        self.assertEqual(project["project"]["name"], "starling-gossip")
        source = project["tool"]["scikit-build"]["metadata"]["version"]
        self.assertEqual(versions_in(source["input"], source["regex"]), [VERSION])

    def test_the_cuda_wheel_the_citation_and_the_image_have_this_version(self):
        for name, pattern in (("pyproject.toml", rf"starling-gossip-cuda=={NUMBER}"),
                              ("CITATION.cff", rf"^version: {NUMBER}"),
                              ("examples/deploy/kubernetes.yaml", rf"/starling:{NUMBER}"),
                              ("examples/deploy/kubernetes-open.yaml", rf"/starling:{NUMBER}")):
            self.assertEqual(set(versions_in(name, pattern)), {VERSION}, name)

    def test_the_manual_names_the_packages_of_this_version(self):
        pages = ["README.md", *(str(page.relative_to(ROOT)) for page in ROOT.glob("docs/**/*.md"))]
        package = rf"starling(?:-cuda|_gossip)?[-_]{NUMBER}"
        found = {(page, number) for page in pages for number in versions_in(page, package)}
        self.assertIn(("docs/install.md", VERSION), found)
        self.assertEqual([entry for entry in found if entry[1] != VERSION], [])


if __name__ == "__main__":
    unittest.main()
