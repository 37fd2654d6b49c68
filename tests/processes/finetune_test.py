#!/usr/bin/env python3
"""examples/finetune with its pretrained model: a kill, a newcomer, a spot notice, and a resume."""

import os
import re
import subprocess
import unittest

from harness import ROOT, TcpAddresses, patience, programs, run, scratch, skip, until
from torch_environment import torch_python

EXAMPLE, MODEL = ROOT / "examples/finetune/finetune.py", "distilbert/distilgpt2"
NEVER, AT_ONCE = -100, 100  # as the gain below which the job stops
FINDS_MODEL = f"""
import importlib.util, sys, huggingface_hub
files = [huggingface_hub.try_to_load_from_cache("{MODEL}", name)
         for name in ("model.safetensors", "tokenizer.json")]
sys.exit(not (importlib.util.find_spec("peft") and all(isinstance(one, str) for one in files)))
"""


class Finetune(unittest.TestCase):
    def setUp(self):
        if subprocess.run([torch_python(), "-c", FINDS_MODEL], capture_output=True).returncode:
            skip(f"no peft, or {MODEL} is not in the cache; run the example once")
        self.folder = scratch(self)
        (self.folder / "text").write_bytes((ROOT / "LICENSE").read_bytes() * 20)
        self.environment = os.environ | {
            "STARLING_TOKEN": run("starling", "token").stdout.strip(), "HF_HUB_OFFLINE": "1",
            "PYTHONPATH": str(programs().parent / "python"), "OMP_NUM_THREADS": "1",
            "STARLING_LOCAL_START_LIMIT": "600"}

    def start(self, name, out, gain, *place):
        with open(self.folder / f"{name}.log", "w", encoding="utf-8") as log:
            host = subprocess.Popen(
                [torch_python(), EXAMPLE, "text", "--out", out, "--context=16", "--batch=1",
                 "--interval=12", f"--gain={gain}", *place],
                cwd=self.folder, env=self.environment, stdout=log, stderr=subprocess.STDOUT)
        self.addCleanup(host.wait)
        self.addCleanup(host.kill)
        return host

    def log(self, name):
        return (self.folder / f"{name}.log").read_text("utf-8")

    def said(self, name, pattern):
        return until(lambda: re.search(pattern, self.log(name)), 300, f"{pattern} from {name}",
                     lambda: self.log(name))

    def test_the_example_is_short(self):
        self.assertLess(len(EXAMPLE.read_text("utf-8").splitlines()), 100)

    def test_the_duties_outlive_their_hosts(self):
        held = TcpAddresses(2)
        self.addCleanup(held.close)
        held.release()
        one, two = (address.removeprefix("tcp://") for address in held.addresses)
        first = self.start("first", "a", NEVER, "--listen", one)
        self.said("first", "begins at progress 0")
        second = self.start("second", "b", NEVER, "--listen", two, "--join", one)
        self.said("second", "begins")
        self.said("first", "2 hosts: loss")
        self.assertNotIn("hosts: loss", self.log("second"))
        first.kill()
        newcomer = self.start("newcomer", "c", AT_ONCE, "--join", two)
        self.said("newcomer", "begins at progress [1-9]")
        self.said("second", r"1 hosts: loss(.|\n)*2 hosts: loss")
        self.assertNotIn("hosts: loss", self.log("newcomer"))

        second.terminate()
        self.assertEqual((second.wait(patience(300)), newcomer.wait(patience(300))), (0, 0),
                         self.log("second") + self.log("newcomer"))
        self.assertIn("has left", self.log("second"))
        losses = [float(loss) for name in ("first", "second")
                  for loss in re.findall(r"hosts: loss (\S+)", self.log(name))]
        best = float(self.said("newcomer", r"stops early; the best earlier loss was (\S+)")[1])
        self.assertIn(best, losses)
        self.assertLess(best, losses[0])
        self.assertEqual([file.parts[-3] for file in self.folder.glob("*/adapter/*.safetensors")],
                         ["c"])

        last = int(re.findall(r"progress (\d+), \d hosts", self.log("second"))[-1])
        self.assertEqual(self.start("again", "b", AT_ONCE, "--listen", two).wait(patience(300)), 0,
                         self.log("again"))
        self.assertGreaterEqual(int(self.said("again", r"begins at progress (\d+)")[1]), last)


if __name__ == "__main__":
    unittest.main()
