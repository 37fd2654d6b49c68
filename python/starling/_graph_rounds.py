"""Reads a list of graphs or matrices as the rounds of a schedule, and writes it for the library.

One round need not connect the nodes, or make them agree. Only the whole list must.
"""

from __future__ import annotations

import functools
import numbers
import os
from collections.abc import Callable, Hashable, Sequence
from typing import Any

from . import Refused, _graph_input
from ._graph_input import Rows

_BALANCE = 1e-12  # by which the weights that a node takes and gives may differ in a schedule file


def is_list(source: Any) -> bool:
    """Whether this is a list of graphs, and not a matrix that is written as lists."""
    if not isinstance(source, (list, tuple)):
        return getattr(source, "ndim", 0) == 3
    return any(not isinstance(row, numbers.Number) and not _is_row(row) for row in source)


def _is_row(row: Any) -> bool:
    if isinstance(row, (list, tuple)):
        return not any(isinstance(entry, (list, tuple)) or getattr(entry, "ndim", 0) != 0
                       for entry in row)
    return getattr(row, "ndim", 0) == 1


def read(sources: Any, weights: Any,
         graph_of: Callable[[Any], Any]) -> tuple[list[Hashable], list[Rows]]:
    """The labels, and the W of each round in the shortest period.

    graph_of  makes the Graph of one source, with the rule `weights`
    """
    if not (weights is None or isinstance(weights, str)):
        raise Refused("a matrix of weights needs a static graph; give the list its own matrices")
    labels = _labels_of(sources)
    rounds: list[Rows] = []
    for place, source in enumerate(sources):
        try:
            rounds += _rounds_of(source, labels, weights, graph_of)
            if len(rounds[-1]) != len(labels or rounds[0]):
                raise Refused(f"it has {len(rounds[-1])} nodes, and the others have "
                              f"{len(labels or rounds[0])}")
        except Refused as error:
            raise Refused(f"entry {place} of the list: {error}") from None
    if not rounds:
        raise Refused("the list of graphs is empty")
    labels = labels or list(range(len(rounds[0])))
    _graph_input.require_connected(_union(rounds), labels)
    _require_agreement(rounds, labels)
    return labels, next(rounds[:period] for period in range(1, len(rounds) + 1)
                        if rounds[:period] * (len(rounds) // period) == rounds)


def _labels_of(sources: Any) -> list[Hashable]:
    """A round of networkx may lack the nodes that have no edge in it. Empty: no source has any."""
    labels = list(dict.fromkeys(
        label for source in sources
        for label in (source.nodes if hasattr(source, "is_multigraph")
                      else getattr(source, "labels", ()))))
    return list(range(len(labels))) if set(labels) == set(range(len(labels))) else labels


def _rounds_of(source: Any, labels: list[Hashable], rule: str | None,
               graph_of: Callable[[Any], Any]) -> list[Rows]:
    if hasattr(source, "is_multigraph"):
        whole = type(source)()
        whole.add_nodes_from(labels)
        whole.add_edges_from(source.edges(data=True))
        source = whole
    is_named = isinstance(source, (str, os.PathLike)) or hasattr(source, "matrix_at")
    if not is_named and rule in (None, "file", "auto", "metropolis"):
        _, arcs, own = _graph_input.read(source, takes_weights=rule in (None, "file"))
        return [own or _local_weights(arcs)]
    graph = graph_of(source)
    if graph.period is None:
        raise Refused("a random schedule has no end; pass it without the list")
    if hasattr(source, "matrix_at") and graph.nodes == len(labels) and graph.labels != labels:
        raise Refused("its labels differ from those of the others, or have another order")
    return [graph._rows(round) for round in range(graph.period)]


def _local_weights(arcs: Rows) -> Rows:
    """Those of a schedule file without weights. If the arcs are not balanced, they keep the sum."""
    takes = [len(row) for row in arcs]  # each node counts itself
    gives = [0] * len(arcs)
    for row in arcs:
        for j in row:
            gives[j] += 1
    if takes != gives:
        return [{j: 1 / gives[j] for j in row} for row in arcs]
    most = max(takes) if _graph_input.is_directed(arcs) else 0
    rows = [{j: 1 / max(most, takes[i], takes[j]) for j in sorted(row) if j != i}
            for i, row in enumerate(arcs)]
    return [row | {i: 1 - sum(row.values())} for i, row in enumerate(rows)]


def _union(rounds: Sequence[Rows]) -> Rows:
    return [{j: 1.0 for rows in rounds for j, weight in rows[i].items() if weight}
            for i in range(len(rounds[0]))]


def _require_agreement(rounds: Sequence[Rows], labels: Sequence[Hashable]) -> None:
    """The product over a period must pass as a W, and so must the sums of each round."""
    for round, rows in enumerate(rounds):
        try:
            _graph_input.require_sums(rows, labels)
        except Refused as error:
            raise Refused(f"round {round}: {error}") from None
    product = functools.reduce(lambda before, w: w @ before, map(_graph_input.dense, rounds))
    slack = sum(map(_graph_input.tolerance_of, rounds))
    if min(abs(product.sum(axis) - 1).max() for axis in (0, 1)) > slack:
        raise Refused("in some rounds only the rows of W sum to 1, and in others only the "
                      "columns; choose one of the two for all rounds")
    _graph_input.require_contraction(product, max(map(_graph_input.tolerance_of, rounds)))


def links(rounds: Sequence[Rows]) -> list[list[int]]:
    pairs = {(min(i, j), max(i, j)) for rows in rounds for i, row in enumerate(rows) for j in row}
    return [[i, j] for i, j in sorted(pairs) if i != j]


def schedule_file(rounds: Sequence[Rows]) -> str | None:
    """None unless every round keeps the mean, as the gossip of the library needs."""
    matrices = map(_graph_input.dense, rounds)
    if any(abs(w.sum(0) - w.sum(1)).max() > _BALANCE for w in matrices):
        return None
    directed = any(rows[j].get(i, 0) != weight for rows in rounds for i, row in enumerate(rows)
                   for j, weight in row.items())
    lines = [f"# nodes {len(rounds[0])}", *["# directed true"] * directed]
    for round, rows in enumerate(rounds):
        lines.append(f"# round {round}")
        lines += [f"{j} {i} {weight!r}" for i, row in enumerate(rows) for j, weight in row.items()
                  if weight and (j < i or (directed and j != i))]
    return "\n".join(lines) + "\n"
