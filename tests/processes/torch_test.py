#!/usr/bin/env python3
"""Every optimizer and step-size schedule takes the same 100 steps as in PyTorch, to 1e-6.

PyTorch runs in its own process, in the Python of torch_environment.py.
"""

import json
import pathlib
import struct
import subprocess
import tempfile
import unittest

from harness import ROOT, patience, run, toml
from torch_environment import torch_python

STEPS, ETA = 100, 0.05

# Our keys of [shared.optimizer] or [shared.step_schedule], and PyTorch's name and arguments.
OPTIMIZERS = {
    "sgd": ({"kind": "sgd"}, ("SGD", {})),
    "sgd, weight decay": ({"kind": "sgd", "weight_decay": 0.1}, ("SGD", {"weight_decay": 0.1})),
    "momentum": ({"kind": "momentum"}, ("SGD", {"momentum": 0.9})),
    "nesterov": ({"kind": "nesterov", "momentum": 0.8},
                 ("SGD", {"momentum": 0.8, "nesterov": True})),
    "adam": ({"kind": "adam"}, ("Adam", {})),
    "adam, weight decay": ({"kind": "adam", "weight_decay": 0.1, "beta_1": 0.8, "beta_2": 0.99},
                           ("Adam", {"weight_decay": 0.1, "betas": (0.8, 0.99)})),
    "adamw": ({"kind": "adamw", "weight_decay": 0.1}, ("AdamW", {"weight_decay": 0.1})),
    "amsgrad": ({"kind": "amsgrad", "beta_2": 0.9},
                ("Adam", {"amsgrad": True, "betas": (0.9, 0.9)})),
    "adagrad": ({"kind": "adagrad"}, ("Adagrad", {"eps": 1e-8})),
    "rmsprop": ({"kind": "rmsprop", "beta_2": 0.99}, ("RMSprop", {})),
    "lbfgs": ({"kind": "lbfgs", "history": 4},
              ("LBFGS", {"history_size": 4, "max_iter": 1, "tolerance_grad": 0,
                         "tolerance_change": 0})),
}
SCHEDULES = {
    "step": ({"kind": "step", "every": 30, "factor": 0.5},
             ("StepLR", {"step_size": 30, "gamma": 0.5})),
    "exponential": ({"kind": "exponential", "every": 1, "factor": 0.97},
                    ("ExponentialLR", {"gamma": 0.97})),
    "cosine": ({"kind": "cosine", "total": 120, "least": 0.2},
               ("CosineAnnealingLR", {"T_max": 120, "eta_min": 0.2 * ETA})),
    "warm-up": ({"warm_up": 40}, ("warm-up", {"steps": 40})),
}
CLIPPED = {"norm": {"clip_norm": 0.2}, "value": {"clip_value": 0.05}}


def cases():
    """(name, our keys, the input of torch_steps.py)."""
    def case(name, ours, optimizer, schedule=None, clip=None):
        theirs = {"steps": STEPS, "eta": ETA, "optimizer": optimizer, "schedule": schedule}
        return name, ours, theirs | {"clip_norm": 0, "clip_value": 0} | (clip or {})

    def keys(section, values):
        return {f"shared.{section}.{key}": value for key, value in values.items()}

    for name, (ours, theirs) in OPTIMIZERS.items():
        yield case(name, keys("optimizer", ours), theirs)
    momentum, theirs = OPTIMIZERS["momentum"]
    for name, (ours, schedule) in SCHEDULES.items():
        yield case(f"momentum, {name}", keys("optimizer", momentum) | keys("step_schedule", ours),
                   theirs, schedule)
    for name, clip in CLIPPED.items():
        yield case(f"momentum, clipped {name}", keys("optimizer", momentum | clip), theirs,
                   clip=clip)


def answer_of(script, question):
    """The JSON output of a script in tests/consensus, run by a Python with torch."""
    done = subprocess.run([torch_python(), str(ROOT / "tests/consensus" / script)], text=True,
                          input=json.dumps(question), capture_output=True, check=False,
                          timeout=patience(120))
    if done.returncode != 0:
        raise AssertionError(done.stderr)
    return json.loads(done.stdout)


def starling_model(keys, folder):
    config = {"shared.objective.kind": "reference_quadratic", "shared.topology.nodes": 1,
              "shared.topology.kind": "path", "shared.algorithm.kind": "dgd_atc",
              "shared.algorithm.step_size": ETA, "shared.stop.steps": STEPS} | keys
    (folder / "steps.toml").write_text(toml(config), encoding="utf-8")
    done = run("starling-sim", "--config", folder / "steps.toml", "--out", folder / "out")
    assert done.returncode == 0, done.stderr
    return (folder / "out/node-0/model.safetensors").read_bytes()[-80:]


class TorchTakesTheSameSteps(unittest.TestCase):
    def test_for_every_optimizer_schedule_and_clipping(self):
        wanted = answer_of("torch_steps.py", [theirs for _, _, theirs in cases()])["x"]
        ends = []
        for (name, keys, _), x in zip(cases(), wanted):
            with self.subTest(name), tempfile.TemporaryDirectory() as folder:
                found = struct.unpack("<10d", starling_model(keys, pathlib.Path(folder)))
                for mine, theirs in zip(found, x):
                    self.assertAlmostEqual(mine, theirs, delta=1e-6)
                ends.append(tuple(found))
        self.assertEqual(len(set(ends)), len(wanted), "all cases must end at different points")

    def test_this_file_covers_every_optimizer_and_schedule(self):
        lists = json.loads(run("starling-sim", "list", "--json").stdout)
        self.assertEqual({entry["name"] for entry in lists["optimizers"]},
                         {ours["kind"] for ours, _ in OPTIMIZERS.values()})
        tested = {ours["kind"] for ours, _ in SCHEDULES.values() if "kind" in ours}
        # PyTorch has no inverse_sqrt. optimizers_test.cc checks its values.
        self.assertEqual({entry["name"] for entry in lists["step_schedules"]},
                         tested | {"constant", "inverse_sqrt"})


if __name__ == "__main__":
    unittest.main()
