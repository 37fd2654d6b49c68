"""Reads and checks graphs of networkx and numpy, and writes them for the library."""

from __future__ import annotations

import ctypes
import json
import math
import numbers
import os
import pathlib
import tempfile
from collections.abc import Hashable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from . import Refused, _options
from ._library import library

if TYPE_CHECKING:
    from numpy.typing import NDArray

# rows[i][j] is W[i, j]. An entry means that j sends to i, also if it is 0. rows[i][i] exists.
Rows = list[dict[int, float]]

_TOLERANCE, _FLOAT32_TOLERANCE = 1e-10, 1e-6  # of a sum that should be 1, and of the slem
_FIRST_BUFFER = 1 << 20  # bytes; a longer answer makes the library compute its weights again
_FILE = "graph.edges"
_USE_A_RULE = 'to use only its edges, pass weights="metropolis" (directed: "column_stochastic")'


def keys_of(source: str | os.PathLike[str], nodes: int | None,
            parameters: Mapping[str, object]) -> dict[str, object]:
    named: dict[str, object] = {"kind": source, "file": ""}
    if not isinstance(source, str) or {".", "/"} & set(source):
        named = {"file": os.path.abspath(source)}
    named |= {**parameters, **({} if nodes is None else {"nodes": nodes})}
    return {f"shared.topology.{key}": value for key, value in named.items()}


class UndecidedWeights(Refused):
    """A run wants to be told whether the weights of a file count."""


def ask_library(config: Any, keys: Mapping[str, object], round: int) -> dict[str, Any]:
    options = _options(config, keys, 0, type=8)
    text = ctypes.create_string_buffer(_FIRST_BUFFER)
    if (length := library.starling_weights(options, round, text, len(text))) >= len(text):
        text = ctypes.create_string_buffer(length + 1)
        library.starling_weights(options, round, text, len(text))
    found: dict[str, Any] = json.loads(text.value)
    if "error" in found:
        kind = UndecidedWeights if found.get("why") == "weights" else Refused
        raise kind(found["error"].removeprefix("--set: ").replace(
            "set shared.topology.nodes, or start the nodes with a launcher such as torchrun or "
            "srun", "pass nodes="))
    return found


def ask_about(arcs: Rows, rule: str) -> dict[str, Any]:
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        keys = file_keys(pathlib.Path(folder), edge_list(arcs, rule), rule)
        try:
            return ask_library(None, keys, 0)
        except Refused as error:  # the user knows nothing of this file
            raise Refused(str(error).rpartition(f'{_FILE}": ')[2]) from None


def rows_of(found: Mapping[str, Any]) -> Rows:
    rows: Rows = [{} for _ in range(found["nodes"])]
    for i, j, weight in found["weights"]:
        rows[i][j] = float(weight)
    return rows


# --- from the user


def read(source: Any, takes_weights: bool) -> tuple[list[Hashable], Rows, Rows | None]:
    """The labels, the edges, and W if the source has weights and they are wanted."""
    if hasattr(source, "is_multigraph"):
        labels, arcs, weighted = _from_networkx(source, takes_weights)
    else:
        matrix = _square(source, "the graph")
        labels, arcs = list(range(len(matrix))), _sparse(matrix)
        weighted = not ((matrix == 0) | (matrix == 1)).all()
    return labels, arcs, arcs if weighted and takes_weights else None


def _from_networkx(graph: Any, takes_weights: bool) -> tuple[list[Hashable], Rows, bool]:
    labels = list(graph.nodes)
    if not labels:
        raise Refused("the graph has no nodes")
    if set(labels) == set(range(len(labels))):
        labels.sort()
    ids = {label: i for i, label in enumerate(labels)}
    edges = list(graph.edges(data="weight"))
    weighted = takes_weights and any(weight not in (None, 1) for _, _, weight in edges)
    rows: Rows = [{} for _ in labels]
    for u, v, weight in edges:
        if weighted and not (isinstance(weight, numbers.Real) and math.isfinite(weight)):
            raise Refused(f"the edge from {u!r} to {v!r} has the weight {weight!r}, and others "
                          f"have numbers; {_USE_A_RULE}")
        if weighted and ids[u] in rows[ids[v]]:
            raise Refused(f"there are two edges with a weight from {u!r} to {v!r}; {_USE_A_RULE}")
        rows[ids[v]][ids[u]] = float(weight) if weighted else 1.0
        if not graph.is_directed():
            rows[ids[u]][ids[v]] = rows[ids[v]][ids[u]]
    has_loops = any(i in row for i, row in enumerate(rows))
    for i, given in enumerate(_column_sums(rows)):
        rows[i].setdefault(i, 0.0 if has_loops else 1 - given)
    return labels, rows, weighted


def _square(source: Any, what: str) -> NDArray[Any]:
    import numpy

    try:
        matrix = numpy.asarray(source.toarray() if hasattr(source, "toarray") else source)
    except ValueError as error:
        raise Refused(f"{what} is no matrix: {error}") from None
    if matrix.dtype.kind not in "biuf":
        raise Refused(f"{what} is a {type(source).__name__} of {matrix.dtype}; expected a name, a "
                      "networkx graph, or a matrix of real numbers")
    if matrix.ndim != 2 or matrix.shape[0] != matrix.shape[1] or not matrix.size:
        raise Refused(f"{what} has the shape {matrix.shape}; expected a square matrix")
    for i, j in numpy.argwhere(~numpy.isfinite(matrix)):
        raise Refused(f"{what} has {matrix[i, j]} at [{i}, {j}]; expected finite numbers")
    return matrix.astype(float)


def _sparse(matrix: NDArray[Any]) -> Rows:
    return [{j: float(row[j]) for j in sorted({i, *row.nonzero()[0].tolist()})}
            for i, row in enumerate(matrix)]


def weights_on(arcs: Rows, weights: Any) -> Rows:
    """A matrix of the user as W on these edges."""
    matrix = _square(weights, "weights")
    if len(matrix) != len(arcs):
        raise Refused(f"weights has the shape {matrix.shape}, but the graph has {len(arcs)} nodes")
    for i, row in enumerate(_sparse(matrix)):
        for j in row.keys() - arcs[i].keys():
            raise Refused(f"weights[{i}, {j}] = {row[j]}, but no edge leads from node {j} to {i}")
    return [{j: float(matrix[i, j]) for j in row} for i, row in enumerate(arcs)]


def require_connected(arcs: Rows, labels: Sequence[Hashable]) -> None:
    targets: Rows = [{} for _ in arcs]
    for i, row in enumerate(arcs):
        for j in row:
            targets[j][i] = 1
    for edges in (targets, arcs):
        reached, front = {0}, {0}
        while front:
            front = {j for i in front for j in edges[i]} - reached
            reached |= front
        for missed in sorted(set(range(len(arcs))) - reached):
            first, second = (0, missed) if edges is targets else (missed, 0)
            raise Refused(f"the graph is not connected: no path leads from node {labels[first]!r} "
                          f"to node {labels[second]!r}")


def require_agreement(rows: Rows, labels: Sequence[Hashable]) -> None:
    """Rows or columns of W must sum to one, and its other eigenvalues must be smaller."""
    require_sums(rows, labels)
    require_contraction(dense(rows), tolerance_of(rows))


def require_sums(rows: Rows, labels: Sequence[Hashable]) -> None:
    matrix = dense(rows)
    off_rows, off_columns = abs(matrix.sum(1) - 1), abs(matrix.sum(0) - 1)
    if min(off_rows.max(), off_columns.max()) > tolerance_of(rows):
        i, j = int(off_rows.argmax()), int(off_columns.argmax())
        raise Refused(f"the weights that node {labels[i]!r} takes sum to {matrix[i].sum():.12g}, "
                      f"and those that node {labels[j]!r} gives to {matrix[:, j].sum():.12g}; all "
                      f"rows or all columns of W must sum to 1; {_USE_A_RULE}")


def require_contraction(matrix: NDArray[Any], tolerance: float) -> None:
    values = eigenvalues(matrix)
    others = [abs(value) for value in sorted(values, key=lambda value: abs(value - 1))[1:]]
    if max(others, default=0) > 1 - tolerance:
        raise Refused("with these weights the nodes never agree: besides 1, W has an eigenvalue of "
                      f"modulus {max(others):.6g}; {_USE_A_RULE}")


def tolerance_of(rows: Rows) -> float:
    """Weights that have been float32 keep its rounding errors."""
    is_coarse = all(ctypes.c_float(weight).value == weight
                    for i, row in enumerate(rows) for j, weight in row.items() if i != j)
    return _FLOAT32_TOLERANCE if is_coarse else _TOLERANCE


def _column_sums(rows: Rows) -> list[float]:
    sums = [0.0] * len(rows)
    for row in rows:
        for j, weight in row.items():
            sums[j] += weight
    return sums


# --- to the user


def is_directed(rows: Rows) -> bool:
    return any(i not in rows[j] for i, row in enumerate(rows) for j in row)


def dense(rows: Rows) -> NDArray[Any]:
    import numpy

    matrix = numpy.zeros((len(rows), len(rows)))
    for i, row in enumerate(rows):
        matrix[i, list(row)] = list(row.values())
    return matrix


def eigenvalues(matrix: NDArray[Any]) -> NDArray[Any]:
    import numpy

    if (matrix == matrix.T).all():
        return numpy.linalg.eigvalsh(matrix)[::-1]
    return numpy.sort(numpy.linalg.eigvals(matrix))[::-1]


# --- to the library


def link_list(nodes: int, links: Sequence[Sequence[int]]) -> str:
    return f"# nodes {nodes}\n" + "".join(f"{u} {v}\n" for u, v in links)


def edge_list(rows: Rows, rule: str) -> str:
    """With the rule "file" it has the weights, and each sender keeps the rest of its value."""
    weighted = rule == "file"
    tolerance = tolerance_of(rows) if weighted else 0
    if weighted and any(abs(given - 1) > tolerance for given in _column_sums(rows)):
        raise Refused("these settings let the library gossip, which needs a W whose columns sum to "
                      "1; neighbor_mix() takes any weights")
    directed = is_directed(rows) or rule.endswith("_stochastic") or (weighted and any(
        abs(weight - rows[j][i]) > tolerance for i, row in enumerate(rows)
        for j, weight in row.items()))
    lines = [f"# nodes {len(rows)}", *["# directed true"] * directed]
    lines += [f"{j} {i} {weight!r}" if weighted else f"{j} {i}"
              for i, row in enumerate(rows) for j, weight in row.items()
              if j < i or (directed and j != i)]
    return "\n".join(lines) + "\n"


def file_keys(folder: pathlib.Path, text: str, rule: str) -> dict[str, object]:
    (folder / _FILE).write_text(text, "utf-8")
    return {"shared.topology.file": folder / _FILE, "shared.topology.weights": rule}
