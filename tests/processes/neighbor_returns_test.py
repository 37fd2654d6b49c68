#!/usr/bin/env python3
"""Programs with neighbor calls that are killed and start again (docs/reference/programs.md)."""

import json
import pathlib
import re
import subprocess
import sys
import unittest

from built_package import ENVIRONMENT, load
from harness import patience, scratch

MANUAL = (pathlib.Path(__file__).parents[2] / "docs/reference/programs.md").read_text("utf-8")
TRACKING, = re.findall(r"```python\n(def gradient_tracking.*?)```", MANUAL, re.DOTALL)
START = """
import json, os, sys, time, numpy as np, starling
me, is_back = int(sys.argv[1]), len(sys.argv) > 2
def join(graph, **settings):
    return starling.Node(None, np.zeros(1), id=me, meet="meet", graph=graph,
                         set={"local.grace": 3, **settings})
"""
# Node 2 dies between the two calls of a step. The others slow down until it is back.
TRACKS = START + TRACKING + """
curvature, center = 1 + me % 3, np.array([me, me * me])
with join(starling.Graph("hypercube_exchange", 8)) as node:
    def gradient(x):
        if me == 2 and not is_back and node.calls > 20:
            os._exit(0)
        if len(node.members) < 8:
            time.sleep(0.3)
        return curvature * (x - center)
    x = gradient_tracking(node, gradient, np.zeros(2), rate=0.05, steps=250)
    print(json.dumps([x.tolist(), node.round, node.changed_at]))
"""
# The members wait for node 2, so its neighbors are in the call for y when it is back. It may bring a
# repair edge, whose values do not count here.
WAITS = START + """
with join(starling.Graph("ring", 4), **{"shared.membership.on_death": "wait"}) as node:
    got = []
    for step in range(1 if is_back else 4):
        for tag in "xy":
            if me == 2 and not is_back and node.calls == 5:
                time.sleep(1)
                os._exit(0)
            values = node.neighbor_values(ord(tag), tag=tag)
            got.append([node.calls - 1, tag,
                        {j: chr(int(v)) for j, v in values.items() if (j - me) % 2}])
    print(json.dumps(got))
"""


def setUpModule():
    global np
    _, np = load("numpy")


class Returns(unittest.TestCase):
    def results(self, program, nodes):
        """What each node prints. Node 2 starts again when it has ended."""
        folder = scratch(self)

        def start(*words):
            process = subprocess.Popen([sys.executable, "-c", program, *words], cwd=folder,
                                       env=ENVIRONMENT, stdout=subprocess.PIPE, text=True)
            self.addCleanup(process.kill)
            return process

        processes = [start(str(i)) for i in range(nodes)]
        self.assertEqual(processes[2].communicate(timeout=patience(60))[0], "")
        processes[2] = start("2", "again")
        return [json.loads(process.communicate(timeout=patience(60))[0]) for process in processes]

    def test_gradient_tracking_of_the_manual_reaches_the_optimum_on_a_schedule(self):
        xs, rounds, changes = zip(*self.results(TRACKS, 8))
        ids = np.arange(8)
        optimum = np.average([ids, ids * ids], axis=1, weights=1 + ids % 3)
        np.testing.assert_allclose(xs, [optimum] * 8, rtol=1e-6)
        self.assertEqual(set(rounds), {500})
        self.assertEqual(len(set(changes)), 1)
        self.assertGreater(changes[0], 20)

    def test_a_tagged_call_lets_the_other_call_pass(self):
        found = self.results(WAITS, 4)
        self.assertEqual(found[2], [[6, "x", {"1": "x", "3": "x"}], [7, "y", {"1": "y", "3": "y"}]])
        self.assertEqual(found[1], [[call, tag, {"0": tag} | ({} if call == 5 else {"2": tag})]
                                    for call, tag in enumerate("xy" * 4)])


if __name__ == "__main__":
    unittest.main()
