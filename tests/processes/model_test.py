#!/usr/bin/env python3
"""Trained models can be used: by starling-model, by the Python code of the manual, as a start.

The rows have raw columns of different scale. The accuracy in summary.json comes from the scaled
rows of the run, so it checks the conversion to raw rows independently.

NumPy runs in its own process. If this Python has no numpy, the test is skipped and says so.
"""

import json
import pathlib
import random
import re
import subprocess
import sys
import unittest

from harness import ROOT, Cluster, heart, run, scratch, skip, toml

PYTHON = sys.executable
LOGISTIC = {"objective.kind": "logistic", "objective.l2": 1e-3}

# What the page uses of the package safetensors, which Debian 12 does not have.
READER = '''
import json, numpy, struct
class safe_open:
    def __init__(self, path, framework):
        data = open(path, "rb").read()
        size, = struct.unpack("<Q", data[:8])
        self.header, self.data = json.loads(data[8:8 + size]), data[8 + size:]
    def __enter__(self): return self
    def __exit__(self, *error): pass
    def metadata(self): return self.header["__metadata__"]
    def get_tensor(self, name):
        place = self.header[name]
        values = numpy.frombuffer(self.data[slice(*place["data_offsets"])],
                                  {"F64": "<f8", "F32": "<f4"}[place["dtype"]])
        return values.reshape(place["shape"])
'''


def table(seed: int, rows: int, classes: int) -> tuple[list[list[float]], list[int]]:
    """Rows with columns of different position and scale. Most labels follow from the columns."""
    stream = random.Random(seed)
    features, labels = [], []
    for _ in range(rows):
        a, b, c, d = (stream.gauss(0, 1) for _ in range(4))
        features.append([1000 + 50 * a, 0.01 * b - 3, 7 + c, -200 * d])
        noise = stream.gauss(0, 0.3)
        labels.append(min(classes - 1, max(0, int(classes / 2 + a - b + 0.5 * c + noise))))
    return features, labels


class Models(unittest.TestCase):
    def setUp(self):
        self.folder = scratch(self)

    def write(self, name: str, features, labels, names="a,b,c,d,y") -> pathlib.Path:
        path = self.folder / name
        lines = [",".join(map(str, [*row, label])) for row, label in zip(features, labels)]
        path.write_text("\n".join([names, *lines]) + "\n", "utf-8")
        return path

    def train(self, name: str, data, **keys) -> tuple[pathlib.Path, dict]:
        """Returns the model of node 0 and the summary of the run."""
        config = self.folder / f"{name}.toml"
        config.write_text(toml({
            "shared.objective.data": str(data), "shared.objective.scale": "standardize",
            "shared.topology.kind": "complete", "shared.topology.nodes": 1,
            "shared.algorithm.kind": "dgd_atc", "shared.stop.steps": 300,
            **{f"shared.{key}": value for key, value in keys.items()}}), "utf-8")
        out = self.folder / name
        done = run("starling-sim", "--config", config, "--out", out)
        self.assertEqual(done.returncode, 0, done.stderr)
        summary = json.loads((out / "summary.json").read_text("utf-8"))
        return out / "node-0/model.safetensors", summary

    def starling(self, *words) -> str:
        done = run("starling", *words)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout

    def test_every_classifier_predicts_raw_rows_as_well_as_the_run_predicts_scaled_ones(self):
        network = {"objective.l2": 1e-3, "algorithm.step_size": 0.2, "stop.steps": 60}
        image = {"objective.kind": "cnn", "objective.height": 2, "objective.width": 2, **network,
                 "objective.layers": "convolution:3:3,dense:4"}
        cases = {
            "logistic": LOGISTIC,
            "softmax": {"objective.kind": "softmax", "objective.l2": 1e-3},
            "mlp": {"objective.kind": "mlp", "objective.hidden": "5,4", **network},
            "cnn": image,
            "local": {**image, "objective.normalization": "local"},
            "gossip": {**image, "objective.normalization": "gossip"},
        }
        for name, keys in cases.items():
            with self.subTest(name):
                features, labels = table(1, 300, 2 if name == "logistic" else 3)
                data = self.write("train.csv", features, labels)
                model, summary = self.train(name, data, **keys)
                result = json.loads(self.starling("evaluate", model, data, "--json"))
                self.assertGreater(result["accuracy"], 0.6)
                expected = summary["accuracy"]["train"]
                self.assertAlmostEqual(result["accuracy"], expected, delta=1e-12)
                self.assertEqual(sum(map(sum, result["confusion"])), 300)
                if name in ("logistic", "softmax"):
                    self.assertLess(result["log_loss"], summary["objective"])

    def test_the_python_code_of_the_page_predicts_the_same(self):
        if subprocess.run([PYTHON, "-c", "import numpy"], capture_output=True).returncode:
            skip(f"no numpy for {PYTHON} (Debian: python3-numpy)")
        page = (ROOT / "docs/reference/data.md").read_text("utf-8")
        (code,) = re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
        features, labels = table(2, 200, 2)
        names = [("healthy", "ill")[label] for label in labels]
        model, _ = self.train("run", self.write("data.csv", features, names), **LOGISTIC)
        (self.folder / "safetensors.py").write_text(READER, "utf-8")
        (self.folder / "model.safetensors").write_bytes(model.read_bytes())
        script = f'import numpy; X = numpy.array({features})\n{code}print(*labels, sep="\\n")'
        done = subprocess.run([PYTHON, "-c", script], cwd=self.folder, capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(set(done.stdout.split()), {"healthy", "ill"})
        # A file to predict needs no labels. It may have other columns and another order.
        turned = [[*row[::-1], k] for k, row in enumerate(features)]
        new = self.write("new.csv", turned, ["a note"] * 200, "d,c,b,a,id,note")
        self.assertEqual(self.starling("predict", model, new), done.stdout)
        wrong = self.write("wrong.csv", features, labels, "a,b,c,e,y")
        self.assertIn('has no column "d"', run("starling", "predict", model, wrong).stderr)

    def test_missing_values_are_filled_only_if_the_training_did(self):
        features, labels = table(5, 100, 2)
        holes = [[*row[:3], "" if k % 9 == 0 else row[3]] for k, row in enumerate(features)]
        data = self.write("data.csv", holes, labels)
        missing = {"objective.missing": "mean", "objective.scale": "none", **LOGISTIC}
        model, summary = self.train("run", data, **missing)
        result = json.loads(self.starling("evaluate", model, data, "--json"))
        self.assertEqual(result["rows"], 100)
        self.assertAlmostEqual(result["accuracy"], summary["accuracy"]["train"], delta=1e-12)

        model, _ = self.train("whole", self.write("whole.csv", features, labels), **LOGISTIC)
        done = run("starling", "predict", model, data)
        self.assertEqual([line == "NA" for line in done.stdout.split()],
                         [k % 9 == 0 for k in range(100)])
        self.assertIn("no prediction for 12 rows", done.stderr)
        done = run("starling", "evaluate", model, data)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, r"^starling-model: .*: a value is missing in row 1, .*\n$")

    def test_a_regression_reports_r2_and_rmse(self):
        features, _ = table(3, 50, 2)
        labels = [row[0] / 100 + row[2] + random.Random(k).gauss(0, 1) for k, row in
                  enumerate(features)]
        data = self.write("data.csv", features, labels)
        model, _ = self.train("run", data, **{"objective.kind": "least_squares"})
        predictions = [float(line) for line in self.starling("predict", model, data).split()]
        errors = sum((p - y) ** 2 for p, y in zip(predictions, labels))
        mean = sum(labels) / 50
        result = json.loads(self.starling("evaluate", model, data, "--json"))
        self.assertAlmostEqual(result["rmse"], (errors / 50) ** 0.5, delta=1e-9)
        self.assertAlmostEqual(result["r2"], 1 - errors / sum((y - mean) ** 2 for y in labels),
                               delta=1e-9)

    def test_a_factorization_predicts_the_entries_that_a_row_lacks(self):
        entry = lambda row, column: (1 + row % 3) * (0.5 + column)  # noqa: E731 (rank 1)
        lines = [" ".join(["0", *(f"{j + 1}:{entry(i, j)}" for j in range(5) if j != i % 5)])
                 for i in range(15)]
        data = self.folder / "ratings.libsvm"
        data.write_text("\n".join(lines) + "\n", "utf-8")
        model, _ = self.train("run", data, **{
            "objective.kind": "matrix_factorization", "objective.rank": 1,
            "objective.scale": "none", "algorithm.step_size": 0.02, "stop.steps": 2000})
        for i, line in enumerate(self.starling("predict", model, data).splitlines()):
            column, value = line.split(":")
            self.assertEqual(int(column), i % 5 + 1)
            self.assertAlmostEqual(float(value), entry(i, i % 5), delta=1e-6)

    def test_a_run_continues_from_a_model_although_the_columns_have_another_order(self):
        features, labels = table(4, 200, 2)
        data = self.write("data.csv", features, labels)
        model, before = self.train("before", data, **LOGISTIC)
        turned = self.write("turned.csv", [row[::-1] for row in features], labels, "d,c,b,a,y")
        cluster = Cluster(self, {
            **heart(2), "shared.objective.data": str(turned), "shared.stop.steps": 0,
            "shared.objective.scale": "standardize", "shared.objective.start": str(model)})
        cluster.start().finish()
        cluster.expect_models(cluster.lockstep(0))
        self.assertAlmostEqual(cluster.summarize()["objective"], before["objective"], delta=1e-9)

    def test_mistakes_get_one_line(self):
        data = self.write("data.csv", [[1.0, 2.0, 3.0, 4.0]], [0])
        for words, message in {
            ("predict",): "predict: expected two files, MODEL and DATA, but got 0",
            ("predict", "none", data): "cannot read none: No such file or directory",
            ("evaluate", data, data): f"{data}: not a safetensors file",
        }.items():
            done = run("starling", *words)
            self.assertIn(done.returncode, (1, 2))
            self.assertIn(f"starling-model: {message}", done.stderr)
            self.assertEqual(done.stderr.count("\n"), 1)


if __name__ == "__main__":
    unittest.main()
