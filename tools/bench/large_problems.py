"""The problems of `starling-bench large`: their rows, their files and their objective."""

import gzip
import importlib
import pathlib
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import scipy.sparse
from scipy.special import expit, logsumexp, xlogy

from data_sets import FASHION

Array = Any
Rows = tuple[Any, Array]  # an array, a sparse matrix or a table of pyarrow; and the labels
WORDS_PER_ROW, TOPICS = 100, 200
DIGITS = 6  # behind the point, in text files
LEVELS = {"fuel": 3, "channel": 6, "job": 25, "brand": 40, "region": 100, "model": 200}
LABEL, PARQUET_PARTS = "claims", 8


def arrow(module: str = "") -> Any:
    """Only the tables need it, and Debian 12 has none."""
    return importlib.import_module(f"pyarrow.{module}".rstrip("."))


def labels_of(random: Any, scores: Array, sharpness: float) -> Array:
    chances = expit(sharpness * (scores - scores.mean()) / scores.std())
    return (random.random(len(scores)) < chances).astype(np.int8)


def correlated(count: int, columns: int, random: Any) -> Rows:
    """Like epsilon: correlated columns of equal spread, in float32; rows of length 1."""
    rank = max(columns // 10, 1)
    factors = random.normal(size=(rank, columns)) / np.arange(1, rank + 1)[:, None] ** 0.6
    rows = random.standard_normal((count, columns), np.float32)
    rows += random.standard_normal((count, rank), np.float32) @ factors.astype(np.float32)
    rows /= np.sqrt(1 + (factors**2).sum(axis=0)).astype(np.float32)
    rows /= np.sqrt(np.einsum("ij,ij->i", rows, rows))[:, None]
    return rows, rows @ random.standard_normal(columns, np.float32)


def embeddings(count: int, columns: int, seed: int = 1) -> Rows:
    random = np.random.default_rng(seed + 1)
    rows, scores = correlated(count, columns, random)
    return rows, labels_of(random, scores, 6)


def measurements(count: int, columns: int, seed: int) -> Rows:
    random = np.random.default_rng(seed)
    rows, scores = correlated(count, columns, random)
    return rows, 3 + scores / scores.std() + random.normal(0, 0.5, count)


def markers(count: int, columns: int, seed: int) -> Rows:
    """Like genes: neighboring columns correlate with 0.6, and few columns matter."""
    random = np.random.default_rng(seed)
    by_column = random.standard_normal((columns, count), np.float32)
    for before, column in zip(by_column, by_column[1:], strict=False):
        column[:] = 0.6 * before + 0.8 * column
    causes = random.choice(columns, columns // 125 + 1, replace=False)
    scores = random.normal(size=len(causes)) @ by_column[causes]
    return by_column.T.copy(), scores / scores.std() + random.normal(0, 0.3, count)


def images(count: int, columns: int, seed: int) -> Rows:
    """Of Fashion-MNIST, with pixels from 0 to 1."""
    pixels, labels = (
        np.frombuffer(gzip.decompress((FASHION / f"train-{name}-ubyte.gz").read_bytes()), np.uint8,
                      offset=header) for name, header in (("images-idx3", 16), ("labels-idx1", 8)))
    chosen = np.random.default_rng(seed).permutation(len(labels))[:count]
    return pixels.reshape(len(labels), -1)[chosen, :columns] / np.float32(255), labels[chosen]


def texts(count: int, columns: int, seed: int = 1, length: int = WORDS_PER_ROW) -> Rows:
    """Like rcv1: words by Zipf's law, 30 % of them from a topic; tf-idf rows of length 1."""
    random = np.random.default_rng(seed + 2)
    lengths = random.lognormal(np.log(length), 0.4, count).astype(int) + 1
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


def hashed_texts(count: int, columns: int, seed: int) -> Rows:
    """Short texts after the hashing trick, which leaves 95 % of the columns empty."""
    words, labels = texts(count, columns // 21, seed, 40)
    place = np.random.default_rng(seed).integers(columns, size=words.shape[1])
    rows = scipy.sparse.csr_matrix((words.data, place[words.indices], words.indptr),
                                   shape=(count, columns))
    rows.sum_duplicates()
    rows.data = np.round(rows.data, DIGITS)
    return rows, labels


def policies(count: int, _: int, seed: int) -> Rows:
    """Insurance claims: six numbers in their own units, and text columns with rare levels."""
    random = np.random.default_rng(seed)
    age, power = random.integers(18, 90, count), np.round(random.lognormal(4.4, 0.35, count))
    table = {"age": age, "licensed": np.round((age - 18) * random.beta(5, 1, count)),
             "power": power, "price": np.round(power * random.lognormal(5.3, 0.3, count), 2),
             "density": np.round(random.lognormal(6, 1.2, count), 1),
             "bonus": np.round(random.uniform(0.5, 1.5, count), 2)}
    scores = np.full(count, -1.0)
    for column in table.values():
        scores += random.normal(0, 0.1) * np.clip((column - column.mean()) / column.std(), -4, 4)
    for name, levels in LEVELS.items():
        shares = random.permutation(1 / np.arange(2, levels + 2))
        codes = random.choice(levels, count, p=shares / shares.sum())
        codes[:2 * levels] = np.arange(2 * levels) // 2  # for each of the two nodes
        scores += random.normal(0, 0.2, levels)[codes]
        table[name] = arrow().array([f"{name}_{k:03}" for k in range(levels)]).take(codes)
    return arrow().table(table), random.poisson(np.exp(scores))


def positions_of(column: Any) -> Array:
    """Of each row's level among the sorted levels."""
    column = column.dictionary_encode().combine_chunks()
    ranks = np.argsort(np.argsort(column.dictionary.to_pylist()))
    return ranks[column.indices.to_numpy()]


def scores_of(rows: Any, model: Array) -> Array:
    """model: for each output its coefficients, and then its intercept."""
    if not hasattr(rows, "column_names"):
        return rows @ model[:, :-1].T + model[:, -1]
    scores, left = np.full(len(rows), model[0, -1]), model[0]
    for name in rows.column_names:
        own, left = np.split(left, [LEVELS.get(name, 2) - 1])
        scores += (np.append(0, own)[positions_of(rows[name])] if name in LEVELS
                   else own * rows[name].to_numpy())
    return scores[:, None]


def lines_of(rows: Any, labels: Array) -> list[str]:
    """Of LIBSVM."""
    pairs = np.column_stack([rows.indices + 1, rows.data])
    return [("%d" + " %d:%g" * int(end - at) + "\n") % (label, *pairs[at:end].ravel().tolist())
            for label, at, end in zip(labels, rows.indptr, rows.indptr[1:], strict=False)]


def write_files(files: list[str], rows: Any, labels: Array) -> None:
    """The first file gets all rows, and the two others every second one."""
    suffix = files[0].rpartition(".")[2]
    lines = lines_of(rows, labels) if suffix == "libsvm" else []
    for file, share in zip(files, (slice(None), slice(0, None, 2), slice(1, None, 2)), strict=True):
        if suffix == "npy":
            np.save(file, rows[share])
            np.save(f"{file}.labels.npy", labels[share])
        elif suffix == "libsvm":
            pathlib.Path(file).write_text("".join(lines[share]), "ascii")
        elif suffix == "csv":
            arrow("csv").write_csv(rows.append_column(LABEL, [labels])[share], file,
                                   arrow("csv").WriteOptions(quoting_style="none"))
        else:
            table = rows.append_column(LABEL, [labels])[share]
            pathlib.Path(file).mkdir(exist_ok=True)
            size = -(-len(labels) // PARQUET_PARTS)
            for first in range(0, len(table), size):
                arrow("parquet").write_table(table.slice(first, size),
                                             f"{file}/part-{first // size}.parquet")


@dataclass(frozen=True)
class Problem:
    """A linear model with a free intercept."""

    generate: Callable[[int, int, int], Rows]
    count: int
    columns: int
    suffix: str
    kind: str
    peers: tuple[str, ...]  # the likely winner first; it also finds the optimum
    penalty: str = "l2"
    fixed_strength: float = 0  # 0: one over the rows, which is C = 1

    @property
    def strength(self) -> float:
        return self.fixed_strength or 1 / self.count

    def objective(self, rows: Any, labels: Array, model: Array) -> float:
        scores, slopes = scores_of(rows, model), model[:, :-1]
        first = scores[:, 0]
        if self.kind == "softmax":
            losses = logsumexp(scores, axis=1) - scores[np.arange(len(labels)), labels.astype(int)]
        elif self.kind == "logistic":
            losses = np.logaddexp(0, first) - labels * first
        elif self.kind == "poisson":
            losses = np.exp(first) - labels * (1 + first) + xlogy(labels, labels)
        else:
            losses = (first - labels) ** 2 / 2
        penalty = np.abs(slopes).sum() if self.penalty == "l1" else (slopes**2).sum() / 2
        return float(losses.mean() + self.strength * penalty)


SPARSE = Problem(texts, 200_000, 1_000_000, "libsvm", "logistic",
                 ("LIBLINEAR 0", "LIBLINEAR 7", "Snap ML", "scikit-learn newton-cg"))
TABLE = Problem(policies, 2_000_000, 374, "csv", "poisson", ("glum",))
SMOOTH = ("scikit-learn newton-cg", "scikit-learn newton-cg float32", "scikit-learn lbfgs",
          "scikit-learn lbfgs float32")
PROBLEMS = {
    "sparse": SPARSE,
    "l1": replace(SPARSE, peers=("LIBLINEAR 6", "skglm"), penalty="l1"),
    "dense": Problem(embeddings, 50_000, 2_000, "npy", "logistic",
                     (SMOOTH[0], "Snap ML", *SMOOTH[1:])),
    "table": TABLE,
    "softmax": Problem(images, 10_000, 784, "npy", "softmax", SMOOTH, "l2", 1e-3),
    "ridge": Problem(measurements, 150_000, 1_000, "npy", "least_squares",
                     ("scikit-learn cholesky", "scikit-learn cholesky float32", "Snap ML",
                      "scikit-learn lsqr float32")),
    "lasso": Problem(markers, 4_000, 25_000, "npy", "least_squares",
                     ("scikit-learn cd", "skglm", "scikit-learn cd float32"), "l1", 0.005),
    "hashed": replace(SPARSE, generate=hashed_texts, count=300_000, columns=2**22),
    "parquet": replace(TABLE, suffix="parquet"),
    "predict": replace(TABLE, count=5_000_000, peers=()),
}
