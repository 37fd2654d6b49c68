"""The neighbor calls of a Node: turns arrays and weights into a starling_neighbor_call."""

import ctypes
import numbers
from collections.abc import Iterable, Mapping
from typing import Any

from . import Node, Refused, _library
from ._library import NeighborCall, Vector, Weight, library

Weights = dict[int, float]


def fetch(node: Node, x: Any, to: Iterable[int] | None) -> dict[int, Any]:
    import numpy

    values = _array(x)
    _call(node, library.starling_start_neighbor_values, "neighbor_values", values,
          _targets(node, to), None)
    found = {}
    for sender in _library.ids(library.starling_senders, node._node, node.size):
        copy = numpy.empty_like(values)
        ctypes.memmove(copy.ctypes.data, library.starling_received(node._node, sender), copy.nbytes)
        found[sender] = _like(x, copy)
    return found


def mix(node: Node, x: Any, weights: Any, to: Iterable[int] | None) -> Any:
    import numpy

    values, me = _array(x), node.id
    if weights is None:
        graph, round = node.graph, node._graph_rounds
        take = graph._rows(round)[graph._checked(me)]
        to = graph.targets(me, round) if to is None else to
    elif isinstance(weights, Mapping) or numpy.ndim(weights) != 2:
        take = _by_id(node, weights, "weights")
    else:
        matrix = numpy.asarray(weights.toarray() if hasattr(weights, "toarray") else weights)
        if matrix.shape != (node.size, node.size):
            raise Refused(f"weights has the shape {matrix.shape}, but there are {node.size} nodes")
        take = _by_id(node, matrix[me], "weights")
        to = matrix[:, me].nonzero()[0].tolist() if to is None else to
    _require_edges(node, take, "weights")
    _call(node, library.starling_start_neighbor_mix, "neighbor_mix", values, _targets(node, to),
          take, is_round=weights is None)
    return _like(x, values)


def push(node: Node, x: Any, shares: Any) -> Any:
    values, give = _array(x), _by_id(node, shares, "shares")
    _require_edges(node, give, "shares")
    _call(node, library.starling_start_neighbor_mix, "neighbor_push", values, give, None)
    return _like(x, values)


def meet(node: Node, name: str) -> None:
    """Waits for all members, which must be in a call of this name. No values travel."""
    _call(node, library.starling_start_neighbor_values, name, _array(0), {node.id: 1}, None)


def _array(x: Any) -> Any:
    """A copy in C order, which then receives the result."""
    import numpy

    values = numpy.asarray(x)
    if values.dtype.kind not in "biuf":
        raise Refused(f"x has values of type {values.dtype}; expected real numbers")
    keeps_type = values.dtype.kind == "f" and values.itemsize <= 8
    return numpy.array(values, f"f{values.itemsize if keeps_type else 8}", order="C")


def _like(x: Any, values: Any) -> Any:
    return float(values) if isinstance(x, numbers.Real) else values


def _id(node: Node, key: Any, what: str) -> int:
    if not (isinstance(key, numbers.Integral)
            and (0 <= int(key) < node.size or int(key) in node.members)):
        raise Refused(f"{what} names the node {key!r}; expected an id from 0 to {node.size - 1}")
    return int(key)


def _by_id(node: Node, weights: Any, what: str) -> Weights:
    import numpy

    if not isinstance(weights, Mapping):
        if numpy.shape(weights) != (node.size,):
            raise Refused(f"{what} has the shape {numpy.shape(weights)}; expected a dictionary by "
                          f"id, or {node.size} numbers")
        weights = dict(enumerate(weights))
    for key, weight in weights.items():
        if not isinstance(weight, numbers.Real):
            raise Refused(f"{what}[{key!r}] = {weight!r}: expected a real number")
    found = {_id(node, key, what): float(weight) for key, weight in weights.items()}
    if node.id not in found:
        raise Refused(f"{what} has no entry for node {node.id} itself; add one, even if it is 0")
    return found


def _require_edges(node: Node, weights: Weights, what: str) -> None:
    """The library checks the links, but does not know their directions."""
    graph, me = node._graph, node.id
    if graph is None or not graph.directed:
        return
    rows = graph._rows(0)
    for other, weight in weights.items():
        sender, receiver = (other, me) if what == "weights" else (me, other)
        if weight != 0 and sender not in rows[receiver]:
            raise Refused(f"{what} names node {other}, but no edge leads from node {sender} to "
                          f"node {receiver}")


def _targets(node: Node, to: Iterable[int] | None) -> Weights | None:
    if to is None:
        if node._graph is None or not node._graph.directed:
            return None
        to = set(node._graph.targets(node.id)) & set(node.neighbors)
    give = {node.id: 1.0} | {_id(node, other, "to"): 1.0 for other in to}
    _require_edges(node, give, "to")
    return give


def _call(node: Node, start: Any, name: str, values: Any, give: Weights | None,
          take: Weights | None, is_round: bool = False) -> None:
    if values.size == 0:
        raise Refused("x has no values")
    if values.ndim > 1:  # the library compares only the name, the type and the count
        name += f" of the shape {values.shape}"
    vector = Vector(values.reshape(-1))
    call = NeighborCall(ctypes.sizeof(NeighborCall), vector.type, vector.size, vector.address,
                        _list(give), len(give or ()), _list(take), len(take or ()), name.encode())
    node._start(start, vector, call)
    node._graph_rounds += is_round
    node._wait(vector)


def _list(weights: Weights | None) -> Any:
    if weights is None:
        return None
    return (Weight * len(weights))(*(Weight(*entry) for entry in weights.items()))
