#!/usr/bin/env python3
"""Checks that a build resumes the checkpoints of programs with a codec or an outer optimizer."""

import json
import math
import sys

from release_check import check, same, together

STORED_STEP = 30


def results(last):
    return [json.loads(output)
            for output in together([sys.executable, "descend.py", i, last] for i in range(3))]


def keeps_the_momentum():
    """The oracle makes all steps of descend.py, each with Nesterov's step along the mean change."""
    x, momentum = [0.0, 0.0], [0.0, 0.0]
    for _ in range(STORED_STEP + 5):
        for k in range(2):
            gradient = sum(0.02 * (i + 1) * (x[k] - (k + 1) * i) for i in range(3)) / 3
            momentum[k] = 0.9 * momentum[k] + gradient
            x[k] -= 0.7 * (gradient + 0.9 * momentum[k])
    for result in results(STORED_STEP + 5):
        same(result, dict(first=STORED_STEP, x=x), "result")


def continues_with_a_coarse_codec():
    """Without a codec, x approaches (4/3, 8/3) by the factor 0.96 in each step."""
    share = 1 - 0.96 ** (STORED_STEP + 5)
    for result in results(STORED_STEP + 5):
        same(result["first"], STORED_STEP, "first step")
        same(math.dist(result["x"], (4 / 3 * share, 8 / 3 * share)) < 0.05, True, "near")


if __name__ == "__main__":
    sys.exit(check("program-2", [("outer", keeps_the_momentum), ("of_e805fc6", keeps_the_momentum),
                                 ("sparse", continues_with_a_coarse_codec)]))
