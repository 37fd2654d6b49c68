#!/usr/bin/env python3
"""The imports of the Python package go one way, also inside functions and for types."""

import ast
import graphlib
import pathlib
import re
import unittest

PACKAGE = pathlib.Path(__file__).resolve().parents[2] / "python/starling"


def name_of(file):
    return file.relative_to(PACKAGE).with_suffix("").parts


# __init__.py is left out: it has the errors that all modules raise, and exports their classes.
MODULES = {name_of(file): file for file in PACKAGE.rglob("*.py") if file.name != "__init__.py"}


def imports_of(module, text):
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.ImportFrom) and node.level:
            source = (*module[:-node.level], *(node.module.split(".") if node.module else ()))
            named = [source, *((*source, alias.name) for alias in node.names)]
            yield from (name for name in named if name in MODULES)


USES = {module: set(imports_of(module, file.read_text("utf-8")))
        for module, file in MODULES.items()}


def layers():
    """The height of each part of _torch/, from the table in its __init__.py."""
    text = (PACKAGE / "_torch/__init__.py").read_text("utf-8")
    return {name: -row for row, name in enumerate(re.findall(r"^    (\w+)", text, re.MULTILINE))}


class Layers(unittest.TestCase):
    def test_no_module_imports_itself_by_any_path(self):
        self.assertGreater(sum(map(len, USES.values())), 200)
        graphlib.TopologicalSorter(USES).prepare()  # its error names the cycle

    def test_each_part_for_pytorch_uses_only_those_below_it(self):
        height = layers()
        self.assertEqual(height.keys(), {name[1] for name in MODULES if name[0] == "_torch"})
        self.assertEqual([(user, used) for user in USES for used in USES[user]
                          if user[0] == used[0] == "_torch" and user[1] != used[1]
                          and height[used[1]] >= height[user[1]]], [])

    def test_each_form_of_an_import_is_seen(self):
        for text in ("from ..log import say", "from .. import log",
                     "def f():\n    from ..._torch.log import say"):
            self.assertEqual(list(imports_of(("_torch", "loop", "calls"), text)),
                             [("_torch", "log")], text)


if __name__ == "__main__":
    unittest.main()
