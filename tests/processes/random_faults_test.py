#!/usr/bin/env python3
"""Real Python programs in each way of mixing, while random ones die, leave, freeze and return.

Each program adds 1 to its own entry in each step. A mean over m members keeps 1 / m of that, so the
final model counts the work of everyone.

STARLING_TEST_SEEDS="3 4" chooses other seeds. A seed fixes the faults, but not their exact moments.
"""

import faulthandler
import os
import random
import signal
import time
import unittest

from harness import until
from job_test import EXACT, FORK, IN_STEP, PAIRWISE, Processes, np, opened

SEEDS = [int(word) for word in os.environ.get("STARLING_TEST_SEEDS", "1").split()]
NODES, MAJORITY, ROUNDS = 5, 3, 5
STEP_SECONDS = 0.005
CALM_STEPS = 150  # of each program after each round of faults
UNSHARED_STEPS = 25  # at most so many are only in one model: a pairwise mix waits after 20
FAULTS = ("kill", "leave", "freeze")


def shared_array(*shape):
    return np.frombuffer(FORK.RawArray("d", int(np.prod(shape)))).reshape(shape)


class RandomFaults(Processes):
    def work(self, me, keys):
        faulthandler.cancel_dump_traceback_later()
        x = np.zeros(NODES)
        with opened(me, NODES, x, keys | {"local.hold_limit": 180}) as node:
            while not self.ends[0]:
                if self.leaves[me]:
                    return node.close(leave=True)
                x[me] += 1
                self.steps[me] += 1
                node.mix(x)
                self.highest[me] = np.maximum(self.highest[me], x)
                self.sees[me] = [other in node.members for other in range(NODES)]
                time.sleep(STEP_SECONDS)
            node.finish(x)
            return x, node.step

    def wait(self, condition, what):
        def details():
            logs = sorted(self.folder.glob("runs/*/node-*/log.txt"))
            return "\n".join([*self.history, *(log.read_text("utf-8")[-1500:] for log in logs)])

        until(condition, 60, what, details)

    def await_calm(self):
        self.sees[:] = 0
        self.wait(self.sees.all, "all programs mix with each other")
        goal = self.steps + CALM_STEPS
        self.wait(lambda: (self.steps >= goal).all(), "all programs make steps")

    def disturb(self, draw, programs, keys):
        """One or two programs at once. They return at once, or when the others go on alone."""
        victims = {me: draw.choice(FAULTS)
                   for me in draw.sample(range(NODES), draw.randint(1, NODES - MAJORITY))}
        is_long, pause = draw.random() < 0.5, draw.random()
        self.history.append(f"{victims}, long: {is_long}, after the steps {self.steps}")
        for me, fault in victims.items():
            if fault == "leave":
                self.leaves[me] = 1
            else:
                os.kill(programs[me].pid, signal.SIGKILL if fault == "kill" else signal.SIGSTOP)
        others = [me for me in range(NODES) if me not in victims]
        if is_long:
            self.wait(lambda: not self.sees[others][:, list(victims)].any(), "the others go on")
        time.sleep(pause)
        for me in [me for me, fault in victims.items() if fault == "freeze"]:
            os.kill(programs[me].pid, signal.SIGCONT)
        for me in [me for me, fault in victims.items() if fault != "freeze"]:
            self.assertIn(programs[me](), (None, 0))
            self.leaves[me] = 0
            programs[me] = self.start(self.work, me, keys)
        return list(victims)

    def run_seed(self, keys, seed):
        self.new_folder()
        self.history = []
        self.ends, (self.leaves, self.steps) = shared_array(1), shared_array(2, NODES)
        self.highest, self.sees = shared_array(NODES, NODES), shared_array(NODES, NODES)
        draw, faults = random.Random(seed), np.zeros(NODES)
        programs = [self.start(self.work, me, keys) for me in range(NODES)]
        self.await_calm()
        for _ in range(ROUNDS):
            before = np.median(self.highest, axis=0)
            faults[self.disturb(draw, programs, keys)] += 1
            self.await_calm()
            # No fault has erased the work before it, so each entry is at a new height.
            gained = np.median(self.highest, axis=0) - before
            self.assertGreater(gained.min() * NODES, CALM_STEPS - 2 * UNSHARED_STEPS, self.history)
        self.ends[0] = 1
        models, mixes = zip(*(result() for result in programs))
        x, told = models[0], f"{self.history}: {self.steps} steps, model {models[0]}"
        np.testing.assert_array_equal(models, [x] * NODES)
        slack = UNSHARED_STEPS * (1 + faults)
        self.assertTrue((x * NODES >= self.steps - slack).all(), told)
        self.assertTrue((x * MAJORITY <= self.steps + slack).all(), told)
        if keys is EXACT:  # whoever takes part, each mix adds 1 to the sum
            self.assertAlmostEqual(x.sum(), max(mixes), 6, told)

    def run_seeds(self, keys):
        for seed in SEEDS:
            with self.subTest(seed=seed):
                try:
                    self.run_seed(keys, seed)
                finally:
                    self.doCleanups()

    def test_the_exact_mean(self):
        self.run_seeds(EXACT)

    def test_gossip_in_step(self):
        self.run_seeds(IN_STEP)

    def test_pairwise_gossip(self):
        self.run_seeds(PAIRWISE)


if __name__ == "__main__":
    unittest.main()
