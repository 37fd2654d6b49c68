#!/usr/bin/env python3
"""Python programs with a node inside (docs/embedding.md): they average, train, die and return.

The programs run with STARLING_BENCH_TORCH_PYTHON or this Python, and those that need PyTorch
in the Python of torch_environment.py.
"""

import json
import os
import re
import signal
import subprocess
import sys
import unittest

from harness import Node, ROOT, label, large_data, programs, scratch, skip, toml, until
from launcher.processes import end
from torch_environment import torch_python

sys.path.insert(0, str(ROOT / "tools/bench"))

import training  # noqa: E402 (after the path is set)

PYTHON = os.environ.get("STARLING_BENCH_TORCH_PYTHON", sys.executable)
# True warnings that a busy machine causes.
BY_TIMING = r"starling: ((this|another) program (waits|has waited)|no start yet:) .*\n"
CONFIG = {"shared.topology.kind": "ring", "shared.topology.nodes": 4}


def require(module: str, package: str) -> None:
    is_missing = f"import importlib.util; exit(not importlib.util.find_spec({module!r}))"
    if subprocess.run([PYTHON, "-c", is_missing], capture_output=True).returncode:
        skip(f"{PYTHON} has no {module} (Debian: {package})")


class Programs:
    """One process per node, all with the same program of a script."""

    def __init__(self, case: unittest.TestCase, program: str, script="embedded_programs.py",
                 python=PYTHON, **config):
        self.script, self.python = ROOT / "tests/processes" / script, python
        self.case, self.program, self.folder = case, program, scratch(case)
        self.processes: list[Node] = []
        self.nodes: dict[int, Node] = {}
        case.addCleanup(lambda: end(self.processes, seconds=0))
        (self.folder / "run.toml").write_text(toml({**CONFIG, **config}), "utf-8")

    def start(self, ids=range(4), label="") -> "Programs":
        for i in ids:
            command = ["env", f"PYTHONPATH={programs().parent / 'python'}", "OMP_NUM_THREADS=1",
                       "OPENBLAS_NUM_THREADS=1", self.python, self.script, self.program, i,
                       self.folder]
            files = self.folder / f"program-{i}{label}"
            self.nodes[i] = Node(i, command, files, self.processes)
        return self

    def told(self, node: int) -> list[dict]:
        """The complete lines of a program."""
        lines = self.nodes[node].stdout.read_bytes().split(b"\n")[:-1]
        return [json.loads(line) for line in lines]

    def until_told(self, node: int, what: str, condition) -> dict:
        """The first line of this program for which the condition holds."""

        def found():
            process = self.nodes[node]
            lines = [line for line in self.told(node) if condition(line)]
            if not lines and process.poll() is not None:
                raise AssertionError(f"program {node} ended without {what}\n{process.errors()}")
            return lines[0] if lines else None

        return until(found, 60, f"{what} from program {node}")

    def last_words(self) -> str:
        codes = {i: node.poll() for i, node in self.nodes.items()}
        files = sorted([*self.folder.glob("program-*"), *self.folder.rglob("log.txt")])
        ends = [f"{file}: ...{file.read_text('utf-8')[-600:]}" for file in files]
        return "\n".join([f"exit codes: {codes}", *ends])

    def finish(self, seconds: float = 120) -> list[dict]:
        """Expects that every program succeeds and leaves stderr empty. Returns the last lines."""
        until(lambda: all(node.poll() is not None for node in self.nodes.values()), seconds,
              "the end of all programs", self.last_words)
        for i, node in self.nodes.items():
            errors = re.sub(BY_TIMING, "", node.errors())
            self.case.assertEqual((node.poll(), errors), (0, ""), f"program {i}")
        return [self.told(i)[-1] for i in self.nodes]


class NumPy(unittest.TestCase):
    def setUp(self):
        require("numpy", "python3-numpy")

    def test_the_first_example_of_the_page_prints_what_it_says(self):
        page = (ROOT / "docs/embedding.md").read_text("utf-8")
        config, script, shell, output = (
            re.search(rf"^```{kind}\n(.*?)^```", page, re.DOTALL | re.MULTILINE).group(1)
            for kind in ("toml", "python", "sh", "text")
        )
        folder = scratch(self)
        (folder / "run.toml").write_text(config, "utf-8")
        (folder / "mean.py").write_text(script, "utf-8")
        shell = shell.replace("$PWD/build/release", str(programs().parent)).replace(
            "python3", PYTHON
        )
        buffered = {**os.environ, "PYTHONUNBUFFERED": ""}  # each program writes one whole line
        done = subprocess.run(["bash", "-c", shell], cwd=folder, env=buffered, timeout=120,
                              capture_output=True, text=True)
        self.assertEqual(done.stderr, "")
        self.assertEqual(sorted(done.stdout.splitlines()), sorted(output.splitlines()))

    def test_four_programs_average_and_a_fork_does_no_harm(self):
        run = Programs(self, "average").start()
        self.assertEqual(run.finish(), [{"code": 0}] * 4)
        for i in range(4):
            child, result = run.told(i)[:2]
            self.assertEqual(child["child"], 7, "the child may not mix, and ends at once")
            self.assertAlmostEqual(result["least"], 1.5, delta=1e-9)
            self.assertAlmostEqual(result["most"], 1.5, delta=1e-9)
            self.assertEqual((result["step"], result["members"]), (8, [0, 1, 2, 3]))
            self.assertIsNone(result["stats"]["objective"], "only the program knows it")

    def test_a_killed_program_costs_one_repeated_mix_and_returns_with_the_current_model(self):
        run = Programs(self, "train").start()
        for i in range(4):
            start = run.until_told(i, "a start", lambda line: "start" in line)
            self.assertLess(start["start"], 0.2)
        run.until_told(0, "100 mixes", lambda line: line.get("calls", 0) >= 100)
        run.nodes[3].signal(signal.SIGKILL)
        for i in range(3):
            run.until_told(i, "the death", lambda line: line.get("members") == [0, 1, 2])
        run.start([3], "-again")
        start = run.until_told(3, "a new start", lambda line: "start" in line)
        self.assertGreater(start["start"], 0.7)
        self.assertGreaterEqual(start["step"], 100)
        for i in range(4):
            last = len(run.told(i))
            run.until_told(i, "its return", lambda line: line.get("members") == [0, 1, 2, 3])
            until(lambda i=i, last=last: len(run.told(i)) > last + 50, 60, "50 mixes")
        (run.folder / "stop").touch()
        results = run.finish()
        self.assertIn("closed", [result["end"] for result in results])
        for result in results:
            self.assertIn(result["end"], ("closed", "Ended"))
            self.assertGreater(result["accuracy"], 0.88)
            # Each death and each return may interrupt one mix, which then counts at the others.
            self.assertLessEqual(abs(result["steps"] - result["calls"]), 3)

    def test_a_program_serves_the_page_and_ends_on_starling_stop(self):
        run = Programs(self, "train", **{"local.web": "127.0.0.1:0"}).start()
        run.until_told(0, "a mix", lambda line: "calls" in line)
        for command, said in (("status", "running.*http://127.0.0.1:"), ("stop", "stopped")):
            words = [programs() / "starling", command, run.folder / "run/node-0", "--timeout=200"]
            self.assertRegex(subprocess.check_output(words, text=True), said)
        self.assertEqual({result["end"] for result in run.finish()}, {"Ended"})

    def test_a_node_keeps_its_figures_after_an_exception(self):
        folder = scratch(self)
        (folder / "run.toml").write_text("shared.topology.nodes = 1\n", "utf-8")
        script = """if True:
            import contextlib, numpy, starling
            x = numpy.zeros(3)
            with contextlib.suppress(KeyError):
                with starling.Node("run.toml", x, id=0, meet="meet") as node:
                    node.mix(x)
                    raise KeyError
            print(node.id, node.size, node.members, node.step, node.stats()["status"], node.close())
        """
        done = subprocess.run([PYTHON, "-c", script], cwd=folder, capture_output=True, text=True,
                              env=os.environ | {"PYTHONPATH": programs().parent / "python"},
                              timeout=120)
        self.assertEqual((done.stdout, done.stderr), ("0 1 [0] 1 failed 1\n", ""))

    def test_too_few_programs_are_lost(self):
        run = Programs(self, "train", **{"local.hold_limit": 0.2}).start()
        run.until_told(0, "a mix", lambda line: "calls" in line)
        for i in (1, 2, 3):
            run.nodes.pop(i).signal(signal.SIGKILL)
        self.assertEqual(run.finish()[0]["end"], "Lost")

    @label("slow")
    def test_minimize_reaches_the_solution_for_all_rows(self):
        self.expect_solutions(Programs(self, "minimize").start(), 3)

    def test_minimize_reaches_the_same_solution_after_a_death_and_a_return(self):
        run = Programs(self, "return", **{"shared.membership.on_death": "wait"}).start()
        run.until_told(0, "a pause", lambda line: "paused" in line)
        run.nodes[2].signal(signal.SIGKILL)
        run.start([2], "-again")
        (run.folder / "go").touch()
        self.expect_solutions(run, 1)

    def expect_solutions(self, run: Programs, count: int) -> None:
        """Each program has found the solution for all rows this many times."""
        run.finish()
        for i in range(4):
            results = [line for line in run.told(i) if "algorithm" in line]
            self.assertEqual(len(results), count)
            for result in results:
                self.assertEqual(result["status"], "converged", result)
                self.assertLess(result["error"], 1e-9, result)


@label("pytorch")
class PyTorch(unittest.TestCase):
    def train(self, overlap: bool):
        run = Programs(self, "torch", python=torch_python())
        if overlap:
            (run.folder / "overlap").touch()
        for result in run.start().finish():
            self.assertGreater(result["accuracy"], 0.85, "each program sees 2 or 3 of 10 classes")
            self.assertAlmostEqual(result["rate"], 0.1 * 0.9**4, msg="the scheduler works")
            self.assertEqual(result["code"], 0)

    def test_attach_trains_one_network_on_divided_classes(self):
        self.train(overlap=False)

    def test_a_mix_may_overlap_with_the_next_steps(self):
        self.train(overlap=True)

    @label("slow")
    def test_eight_programs_recognize_classes_that_they_have_never_seen(self):
        require("torch", "python3-torch")
        data = large_data("fashion-train-images-idx3-ubyte.gz").parent
        results = training.Bench(data, programs()).run(training.DEFAULT, steps=200)
        unseen = [result["unseen_accuracy"] for result in results if result["unseen_classes"]]
        self.assertGreaterEqual(len(unseen), 6)
        self.assertGreater(min(unseen), 0.5, unseen)


if __name__ == "__main__":
    unittest.main()
