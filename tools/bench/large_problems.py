"""The generated problems of `starling-bench large`: their rows, their files and their objective."""

import pathlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import numpy as np
import scipy.sparse
from scipy.special import expit

Array = Any
WORDS_PER_ROW, TOPICS = 100, 200
DIGITS = 6  # behind the point, in text files


def labels_of(random: Any, scores: Array, sharpness: float) -> Array:
    chances = expit(sharpness * (scores - scores.mean()) / scores.std())
    return (random.random(len(scores)) < chances).astype(np.int8)


def measurements(count: int, columns: int) -> tuple[Array, Array]:
    """Like HIGGS: correlated columns in different units, a third of them skewed; noisy labels."""
    random = np.random.default_rng(1)
    factors = random.normal(size=(columns, columns)) / np.arange(1, columns + 1)[:, None] ** 1.2
    rows = random.normal(size=(count, columns)) @ (factors / np.linalg.norm(factors, axis=0))
    rows[:, ::3] = np.exp(rows[:, ::3] / 2)
    labels = labels_of(random, rows @ random.normal(size=columns), 1.5)
    return np.round(rows * 10 ** random.uniform(-1, 1, columns), DIGITS), labels


def embeddings(count: int, columns: int) -> tuple[Array, Array]:
    """Like epsilon: correlated columns of equal spread, in float32; rows of length 1."""
    random, rank = np.random.default_rng(2), max(columns // 10, 1)
    factors = random.normal(size=(rank, columns)) / np.arange(1, rank + 1)[:, None] ** 0.6
    rows = random.standard_normal((count, columns), np.float32)
    rows += random.standard_normal((count, rank), np.float32) @ factors.astype(np.float32)
    rows /= np.sqrt(1 + (factors**2).sum(axis=0)).astype(np.float32)
    rows /= np.sqrt(np.einsum("ij,ij->i", rows, rows))[:, None]
    return rows, labels_of(random, rows @ random.standard_normal(columns, np.float32), 6)


def texts(count: int, columns: int) -> tuple[Array, Array]:
    """Like rcv1: words by Zipf's law, 30 % of them from a topic; tf-idf rows of length 1."""
    random = np.random.default_rng(3)
    lengths = random.lognormal(np.log(WORDS_PER_ROW), 0.4, count).astype(int) + 1
    text, topics = np.repeat(np.arange(count), lengths), random.integers(TOPICS, size=count)
    ranks = (2 * (columns / 2 + 1) ** random.random(len(text)) - 2).astype(np.int64)
    shifts = random.integers(columns // 20 + 1, size=TOPICS)[topics[text]]
    ranks += shifts * (random.random(len(text)) < 0.3)
    words = random.permutation(columns)[ranks % columns]
    rows = scipy.sparse.csr_matrix((np.ones(len(text)), (text, words)), shape=(count, columns))
    uses = np.bincount(rows.indices, minlength=columns)
    rows.data = (1 + np.log(rows.data)) * np.log((count + 1) / uses[rows.indices])
    norms = np.sqrt(np.add.reduceat(rows.data**2, rows.indptr[:-1]))
    rows.data = np.round(rows.data / np.repeat(norms, np.diff(rows.indptr)), DIGITS)
    scores = rows @ (random.normal(size=columns) * (random.random(columns) < 0.2) * (uses > 20))
    return rows, labels_of(random, scores / scores.std() + random.normal(size=TOPICS)[topics], 7)


def lines_of(rows: Array, labels: Array) -> list[str]:
    """CSV without a header, or LIBSVM for sparse rows."""
    if isinstance(rows, np.ndarray):
        form = f"%.{DIGITS}f," * rows.shape[1] + "%d\n"
        return [form % (*row.tolist(), label) for row, label in zip(rows, labels, strict=True)]
    pairs = np.column_stack([rows.indices + 1, rows.data])
    return [("%d" + " %d:%g" * int(end - at) + "\n") % (label, *pairs[at:end].ravel().tolist())
            for label, at, end in zip(labels, rows.indptr, rows.indptr[1:], strict=False)]


@dataclass(frozen=True)
class Problem:
    """A logistic regression with an intercept, and with l2 or l1 of 1 / rows."""

    generate: Callable[[int, int], tuple[Array, Array]]
    count: int
    columns: int
    suffix: str
    solvers: tuple[str, ...]  # of scikit-learn; the first also finds the optimum
    penalty: str = "l2"

    def stem(self, folder: pathlib.Path) -> str:
        return f"{folder}/{self.generate.__name__}-{self.count}x{self.columns}"

    def file(self, folder: pathlib.Path, parts: int = 1, part: object = 0) -> str:
        return f"{self.stem(folder)}-{part}-of-{parts}.{self.suffix}"

    def prepare(self, folder: pathlib.Path, divisions: tuple[int, ...]) -> tuple[Array, Array]:
        """Returns rows and labels. Writes the missing files for these numbers of parts."""
        rows, labels = self.generate(self.count, self.columns)
        lines: list[str] = []
        for parts, part in ((parts, part) for parts in divisions for part in range(parts)):
            file, unfinished = self.file(folder, parts, part), folder / f"unfinished.{self.suffix}"
            if pathlib.Path(file).exists():
                continue
            if self.suffix == "npy":
                np.save(f"{file}.labels.npy", labels[part::parts])
                np.save(unfinished, rows[part::parts])
            else:
                lines = lines or lines_of(rows, labels)
                unfinished.write_text("".join(lines[part::parts]), "ascii")
            unfinished.rename(file)
        return rows.astype(np.float64, copy=False), labels

    def objective(self, rows: Array, labels: Array, model: Array) -> float:
        """model: the coefficients, and then the intercept."""
        slopes, scores = model[:-1], rows @ model[:-1] + model[-1]
        penalty = np.abs(slopes).sum() if self.penalty == "l1" else slopes @ slopes / 2
        return float((np.logaddexp(0, scores) - labels * scores).sum() + penalty) / self.count


PROBLEMS = {
    "csv": Problem(measurements, 500_000, 30, "csv", ("newton-cholesky",)),
    "npy": Problem(embeddings, 50_000, 2_000, "npy", ("newton-cg", "lbfgs")),
    "sparse": Problem(texts, 200_000, 1_000_000, "libsvm", ("newton-cg", "liblinear")),
    "l1": Problem(texts, 200_000, 1_000_000, "libsvm", ("liblinear",), "l1"),
}
