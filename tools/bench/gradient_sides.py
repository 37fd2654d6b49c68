"""The same value and gradient from Starling, scikit-learn and PyTorch, in double precision."""

import dataclasses
import gzip
import inspect
import json
import pathlib
import tempfile
import time
import warnings

import numpy as np
import scipy.sparse
from sklearn.datasets import load_svmlight_file

from launcher.processes import output_of


@dataclasses.dataclass
class Case:
    """An objective and its data, in the words of Starling's configuration."""

    title: str
    kind: str
    data: str
    scale: str
    l2: float
    labels: str = ""
    keys: dict = dataclasses.field(default_factory=dict)

    def config(self):
        return json.dumps(self.keys | ({"l2": self.l2} if self.l2 else {}))


FASHION = {"data": "fashion-train-images-idx3-ubyte.gz",
           "labels": "fashion-train-labels-idx1-ubyte.gz", "scale": "max:255"}
CASES = (
    Case("softmax, fashion", "softmax", l2=1e-2, **FASHION),
    Case("softmax, digits", "softmax", "digits.libsvm.gz", "max:16", 1e-3),
    Case("logistic, spambase", "logistic", "spambase.train.libsvm.gz", "standardize", 1e-3),
    Case("logistic, debpkg (sparse)", "logistic", "debpkg.train.libsvm.gz", "unit_rows", 1e-4),
    Case("least squares, spambase", "least_squares", "spambase.train.libsvm.gz", "standardize",
         1e-3),
    Case("mlp 784-256-10, fashion", "mlp", l2=0.0, keys={"hidden": "256"}, **FASHION),
)


@dataclasses.dataclass
class Arrays:
    """The data of a case as numpy arrays.

    rows    a matrix, dense or CSR
    labels  classes 0 .. C - 1, or targets
    x       the parameters at which we compute the gradient
    """

    rows: np.ndarray | scipy.sparse.csr_matrix
    labels: np.ndarray
    classes: int
    x: np.ndarray


def _idx(path):
    content = gzip.decompress(path.read_bytes())
    shape = np.frombuffer(content, ">u4", content[3], 4)
    return np.frombuffer(content, np.uint8, -1, 4 + 4 * content[3]).reshape(shape[0], -1)


def _scaled(rows, rule):
    if rule.startswith("max:"):
        return rows / float(rule[4:])
    if rule == "unit_rows":
        norms = np.sqrt(rows.multiply(rows).sum(axis=1)).A1
        norms[norms == 0] = 1
        return scipy.sparse.csr_matrix(scipy.sparse.diags(1 / norms) @ rows)
    deviation = rows.std(axis=0)
    deviation[deviation == 0] = 1
    return (rows - rows.mean(axis=0)) / deviation


def arrays(case: Case, folder: pathlib.Path) -> Arrays:
    if case.labels:
        rows, labels = _idx(folder / case.data), _idx(folder / case.labels).ravel()
    else:
        rows, labels = load_svmlight_file(str(folder / case.data))
    if case.scale != "unit_rows" and scipy.sparse.issparse(rows):
        rows = rows.toarray()
    rows = _scaled(rows, case.scale)
    classes = 0
    if case.kind != "least_squares":
        found, labels = np.unique(labels, return_inverse=True)
        classes = len(found)
    columns, hidden = rows.shape[1], int(case.keys.get("hidden", 0))
    size = {"softmax": columns * classes,
            "mlp": columns * hidden + hidden + hidden * classes + classes}.get(case.kind, columns)
    k = np.arange(size, dtype=np.uint64) * np.uint64(2654435761) % np.uint64(4294967296)
    x = 0.1 * (k.astype(np.float64) / 4294967296.0 - 0.5)
    return Arrays(rows, labels.astype(np.float64), classes, x)


def layers(case: Case, data: Arrays, x):
    """The parts W_1, b_1, W_2, b_2 of the parameters of an mlp, without a copy."""
    d, h, c = data.rows.shape[1], int(case.keys["hidden"]), data.classes
    ends = np.cumsum([d * h, h, h * c])
    parts = np.split(x, ends) if isinstance(x, np.ndarray) else x.tensor_split(ends.tolist())
    w1, b1, w2, b2 = parts
    return w1.reshape(d, h), b1, w2.reshape(h, c), b2


def timed(evaluate, repeats):
    """(seconds of each call, value, gradient). The first call is not timed."""
    value, gradient = evaluate()
    seconds = []
    for _ in range(repeats):
        start = time.perf_counter()
        value, gradient = evaluate()
        seconds.append(time.perf_counter() - start)
    return seconds, value, gradient


class Starling:
    title = "Starling"

    def __init__(self, case, data, folder, programs):
        self.words = [programs / "starling-bench-gradient", "--data", folder / case.data,
                      "--scale", case.scale, "--kind", case.kind, "--config", case.config()]
        if case.labels:
            self.words += ["--labels", folder / case.labels]

    def run(self, repeats):
        with tempfile.NamedTemporaryFile() as out:
            run = json.loads(output_of([*self.words, "--repeats", repeats, "--out", out.name]))
            return run["seconds"], run["value"], np.fromfile(pathlib.Path(out.name))


class Sklearn:
    """The loss objects that its solvers use, and the back propagation of MLPClassifier."""

    title = "scikit-learn"

    def __init__(self, case, data, folder, programs):
        self.evaluate = self._mlp(case, data) if case.kind == "mlp" else self._linear(case, data)

    def run(self, repeats):
        return timed(self.evaluate, repeats)

    @staticmethod
    def _linear(case, data):
        from sklearn._loss.loss import HalfBinomialLoss, HalfMultinomialLoss, HalfSquaredError
        from sklearn.linear_model._linear_loss import LinearModelLoss

        base = {"logistic": HalfBinomialLoss, "least_squares": HalfSquaredError,
                "softmax": lambda: HalfMultinomialLoss(n_classes=data.classes)}[case.kind]()
        loss = LinearModelLoss(base, fit_intercept=False)
        x = data.x if case.kind != "softmax" else data.x.reshape(-1, data.classes).T
        # Newer versions return the mean of the losses, and older ones their sum.
        one, two = (loss.loss(x, data.rows[rows], data.labels[rows]) for rows in ([0], [0, 0]))
        m = data.rows.shape[0] if two > 1.5 * one else 1

        def evaluate():
            value, gradient = loss.loss_gradient(x, data.rows, data.labels,
                                                 l2_reg_strength=m * case.l2, n_threads=1)
            return value / m, (gradient.T if case.kind == "softmax" else gradient) / m

        return evaluate

    @staticmethod
    def _mlp(case, data):
        from sklearn.neural_network import MLPClassifier

        hidden = int(case.keys["hidden"])
        network = MLPClassifier((hidden,), alpha=0.0, max_iter=1)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            network.fit(data.rows[:1000], data.labels[:1000])
        w1, b1, w2, b2 = layers(case, data, data.x)
        network.coefs_, network.intercepts_ = [w1, w2], [b1, b2]
        targets = network._label_binarizer.transform(data.labels)
        no_weights = [None] * ("sample_weight" in inspect.signature(network._backprop).parameters)

        def evaluate():
            slots = [None, None]
            value, weights, biases = network._backprop(
                data.rows, targets, *no_weights, [data.rows, None, None], list(slots), list(slots),
                list(slots))
            return value, np.concatenate([weights[0].ravel(), biases[0], weights[1].ravel(),
                                          biases[1]])

        return evaluate


class Torch:
    """Autograd, in the way users write it."""

    title = "PyTorch"

    def __init__(self, case, data, folder, programs):
        import torch

        torch.set_num_threads(1)
        f = torch.nn.functional
        x = torch.tensor(data.x, requires_grad=True)
        labels = torch.tensor(data.labels)
        if scipy.sparse.issparse(data.rows):
            entries = data.rows.tocoo()
            rows = torch.sparse_coo_tensor(np.vstack([entries.row, entries.col]), entries.data,
                                           entries.shape).coalesce()
        else:
            rows = torch.tensor(data.rows)

        def loss():
            if case.kind == "softmax":
                return f.cross_entropy(rows @ x.view(-1, data.classes), labels.long())
            if case.kind == "mlp":
                w1, b1, w2, b2 = layers(case, data, x)
                return f.cross_entropy(torch.relu(rows @ w1 + b1) @ w2 + b2, labels.long())
            z = torch.sparse.mm(rows, x[:, None])[:, 0] if rows.is_sparse else rows @ x
            if case.kind == "logistic":
                return f.softplus((1 - 2 * labels) * z).mean()
            return (z - labels).square().mean() / 2

        def evaluate():
            x.grad = None
            value = loss() + case.l2 / 2 * (x @ x)
            value.backward()
            return value.item(), x.grad.numpy()

        self.evaluate = evaluate

    def run(self, repeats):
        return timed(self.evaluate, repeats)


SIDES = (Starling, Sklearn, Torch)
