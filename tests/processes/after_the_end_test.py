#!/usr/bin/env python3
"""A program that returns when its job has ended."""

import os
import subprocess
import sys
import unittest

from harness import patience, programs, scratch

PROGRAM = """if True:
    import array, os, sys, starling
    x, me, dies, limit = array.array("d", [0]), *map(int, sys.argv[1:])
    node = starling.Node(None, x, id=me, meet="meet", out="run", set={
        "shared.topology.nodes": 2, "shared.synchrony.mode": "pairwise",
        "shared.membership.min_nodes": 1, "local.bind": "tcp://127.0.0.1:*",
        "local.start_limit": limit})
    node.mean(0)
    if dies:
        os._exit(0)
    for _ in node.steps(50):
        node.mix(x)
    node.finish(x)
    node.close()
"""


class AfterTheEnd(unittest.TestCase):
    def run_programs(self, *arguments):
        """Returns the exit code and the errors of each."""
        environment = os.environ | {"PYTHONPATH": str(programs().parent / "python")}
        processes = [subprocess.Popen([sys.executable, "-c", PROGRAM, *map(str, one)], text=True,
                                      cwd=self.folder, env=environment, stderr=subprocess.PIPE)
                     for one in arguments]
        for process in processes:
            self.addCleanup(process.kill)
        errors = [process.communicate(timeout=patience(60))[1] for process in processes]
        return [(process.returncode, text) for process, text in zip(processes, errors)]

    def test_it_does_not_train_alone_but_may_begin_a_new_job_with_the_others(self):
        self.folder = scratch(self)
        self.assertEqual(self.run_programs((0, 0, 60), (1, 1, 60)), [(0, ""), (0, "")])
        ((code, errors),) = self.run_programs((1, 0, 1))
        self.assertEqual(code, 1)
        self.assertIn("starling.Lost: the job has ended while this node was away", errors)
        self.assertFalse((self.folder / "run/node-1/model.safetensors").exists())
        self.assertEqual([code for code, _ in self.run_programs((0, 0, 60), (1, 0, 60))], [0, 0])
        ((code, errors),) = self.run_programs((1, 0, 1))
        self.assertEqual(code, 0)
        self.assertIn("if it has ended before, this run replaces its result", errors)


if __name__ == "__main__":
    unittest.main()
