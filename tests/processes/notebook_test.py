#!/usr/bin/env python3
"""docs/tutorials/notebook.md runs as printed in a kernel of Jupyter, whose interrupt ends all."""

import os
import re
import unittest
from unittest import mock

from built_package import FOLDER, load, runs
from harness import ROOT, patience, scratch, until

PAGE = (ROOT / "docs/tutorials/notebook.md").read_text("utf-8")
# A cell, and the text that it prints.
CELLS = re.findall(r"^```python\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", PAGE, re.M | re.S)
# The formulas of the page on all nodes at once, with the W of a ring from its definition.
MATRIX_FORM = """
W = (np.eye(8) + np.roll(np.eye(8), 1, 0) + np.roll(np.eye(8), -1, 0)) / 3
gradients = lambda X: np.array([loss(i, X[i])[1] for i in range(8)])
X = np.zeros((8, 4))
Y = gradients(X)
for _ in range(20):
    X, old = W @ (X - 0.1 * Y), X
    Y = W @ Y + gradients(X) - gradients(old)
print(abs(X - paths[:, 19]).max() < 1e-14, abs(X - theirs).max() < 1e-14,
      abs(X - optimum).max() > 1e-3)
"""
BUSY = """
import os, pathlib, starling
def busy(node):
    pathlib.Path(f"pid-{os.getpid()}").touch()
    if node.id == 0:
        sum(range(10**15))  # one call of C, which looks for no signal
    node.neighbor_mix(1.0)
starling.run(busy, "ring", 3)
"""


class Kernel(unittest.TestCase):
    def setUp(self):
        _, self.nbclient, self.nbformat, *_ = load("nbclient", "nbformat", "ipykernel", "numpy",
                                                   "networkx")
        self.folder = scratch(self)
        own = {name: str(self.folder / name) for name in ("IPYTHONDIR", "JUPYTER_DATA_DIR")}
        self.enterContext(mock.patch.dict(os.environ, PYTHONPATH=FOLDER, **own))

    def notebook(self, *sources):
        cells = [self.nbformat.v4.new_code_cell(source) for source in sources]
        return self.nbclient.NotebookClient(
            self.nbformat.v4.new_notebook(cells=cells), kernel_name="python3",
            timeout=int(patience(120)), startup_timeout=int(patience(60)),
            resources={"metadata": {"path": str(self.folder)}})

    def printed(self, cell, stream="stdout"):
        return "".join(output["text"] for output in cell.outputs if output.get("name") == stream)

    def test_the_tutorial_prints_what_it_says_and_equals_the_matrix_form(self):
        self.assertEqual(len(CELLS), PAGE.count("```python"))
        *cells, check = self.notebook(*(code for code, _ in CELLS), MATRIX_FORM).execute().cells
        for cell, (code, text) in zip(cells, CELLS):
            self.assertEqual((self.printed(cell), self.printed(cell, "stderr")), (text, ""), code)
        self.assertEqual(self.printed(check), "True True True\n")
        tracking = next(code for code, _ in CELLS if "def gradient_tracking" in code)
        self.assertLessEqual(len(tracking.splitlines()), 20)
        self.assertEqual(sorted(file.name for file in self.folder.iterdir() if file.name.islower()),
                         [], "a run leaves no file")

    def test_prints_and_errors_appear_in_their_cell(self):
        client = self.notebook(
            "import logging, starling\nlogging.basicConfig(format='%(message)s')\n"
            "def times(k):\n    return lambda node: print('node', node.id) or k * node.id",
            "print(starling.run(times(2), 'ring', 2))",
            "def fails(node):\n    logging.warning('said')\n    node.mean(1)\n"
            "    return 1 / (node.id - 1)\nstarling.run(fails, 'ring', 2)")
        client.allow_errors = True
        _, prints, fails = client.execute().cells
        *lines, result = self.printed(prints).splitlines()
        self.assertEqual((sorted(lines), result), (["node 0", "node 1"], "[0, 2]"))
        self.assertEqual(self.printed(fails, "stderr"), "said\nsaid\n")
        error = next(output for output in fails.outputs if output.output_type == "error")
        self.assertEqual(error.ename, "ZeroDivisionError")
        self.assertRegex("\n".join(error.traceback),
                         r"(?s)node 1 has failed.*in fails\n +return 1 / \(node.id - 1\)")

    def test_an_interrupt_ends_all_nodes_and_the_kernel_goes_on(self):
        from jupyter_client.manager import start_new_kernel

        manager, client = start_new_kernel(startup_timeout=patience(60), cwd=str(self.folder))
        self.addCleanup(manager.shutdown_kernel, now=True)
        self.addCleanup(client.stop_channels)
        client.execute(BUSY, stop_on_error=False)
        until(lambda: len(list(self.folder.glob("pid-*"))) == 3, 60, "three nodes")
        pids = [int(file.name[4:]) for file in self.folder.glob("pid-*")]
        self.assertTrue(all(map(runs, pids)))
        manager.interrupt_kernel()

        def reply():
            found = client.get_shell_msg(timeout=patience(60))
            return found["content"] if found["msg_type"] == "execute_reply" else reply()

        self.assertEqual(reply()["ename"], "KeyboardInterrupt")
        self.assertEqual([pid for pid in pids if os.path.exists(f"/proc/{pid}")], [])
        client.execute("assert starling.run(lambda node: node.mean(node.id), nodes=2) == [.5, .5]")
        self.assertEqual(reply()["status"], "ok")


if __name__ == "__main__":
    unittest.main()
