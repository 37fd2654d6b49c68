"""run(): a whole cluster on this host, in one call.

The first failure must be the one that the user sees. So a node whose function fails reports that,
and then stays a member until it is killed: the others wait, and raise nothing of their own. For the
same reason, no node may count another as dead. The parent sees a death itself, and ends all.
"""

from __future__ import annotations

import array
import contextlib
import functools
import itertools
import os
import pathlib
import pickle
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Hashable, Mapping
from typing import Any, NamedTuple, NoReturn, TypeVar

from . import Ended, Lost, Minimum, Node, Refused, _neighbors, _smoothness_of, minimize
from ._forks import Child, Children, Report
from ._graph import Graph
from ._graph_settings import with_graph

_Result = TypeVar("_Result")

_DAY = 86400  # seconds, the most that these keys accept
_ON_ONE_HOST = {"local.bind": "tcp://127.0.0.1:*", "local.grace": _DAY, "local.grace_max": _DAY}
_WAIT_FOR_CAUSE = 5.0  # seconds; a node that has closed the run may be about to raise or return
_RETURNED, _RAISED = b"r", b"e"  # the first byte of a report
# What PyTorch says in a fork, and the earlier call that is the reason.
_NOT_AFTER_FORK = {"autograd's threading in combination with fork": "called backward()",
                   "in forked subprocess": "used a GPU"}


class NodeFailed(RuntimeError):
    """A node of run() has died, or has returned while the others still needed it.

    It is also the `__cause__` of an error that the function has raised, with its traceback.

    node  the id of that node
    """

    node: int

    def __init__(self, text: str, node: int = -1) -> None:
        super().__init__(text)
        self.node = node


class _Place(NamedTuple):
    """What all nodes of one run() share."""

    graph: Graph
    is_configured: bool  # the graph is that of the settings
    config: Any
    values: dict[str, object]
    x: Any
    folder: pathlib.Path
    out: pathlib.Path


class LocalNode(Node):
    """The Node that run() gives to your function. run() closes it."""

    def __init__(self, place: _Place, id: int) -> None:
        self._place, self._minimized = place, itertools.count()
        start = array.array("d", [0]) if place.x is None else place.x
        super().__init__(place.config, start, id=id, meet=place.folder / "meet", out=place.out,
                         graph=None if place.is_configured else place.graph,
                         set=_ON_ONE_HOST | place.values)

    @property
    def label(self) -> Hashable:
        """The label of this node in a networkx graph; otherwise its id."""
        return self._place.graph.labels[self.id]

    def minimize(self, fun: Callable[..., Any], x0: Any, *, set: Mapping[str, object] = {},
                 **options: Any) -> Minimum:
        """starling.minimize() on the same graph and weights, to compare with a built-in algorithm.

        All nodes must call it. It is a run of its own, with only the settings in `set`.

        options  jac, bounds, smoothness and convexity
        """
        _neighbors.meet(self, "minimize")  # or a node that lacks this call would go unnoticed
        name = f"minimize-{next(self._minimized)}"
        values = with_graph(self._place.graph, None, {**_ON_ONE_HOST, **set}, self._new_folder(),
                            _smoothness_of(options.get("smoothness")))
        return minimize(fun, x0, None, id=self.id, meet=self._place.folder / name,
                        out=self._place.out / name, set=values, **options)

    def _abort(self) -> None:
        """The node stays, or the others would fail before run() has the cause."""

    def _new_folder(self) -> pathlib.Path:
        return pathlib.Path(tempfile.mkdtemp(dir=self._place.folder))

    def _require_x(self) -> None:
        if self._place.x is None:
            raise Refused("mix(), start() and finish() need the start value: pass x= to "
                          "starling.run(), or use neighbor_mix(), or mean(), which overwrites its "
                          "array")


def run(function: Callable[[LocalNode], _Result], graph: Any = None, nodes: int | None = None, *,
        weights: Any = None, x: Any = None, config: str | os.PathLike[str] | None = None,
        set: Mapping[str, object] = {},
        out: str | os.PathLike[str] | None = None) -> list[_Result]:
    """Calls function(node) once for each node of a cluster on this host, and returns the results.

        starling.run(lambda node: node.neighbor_mix(node.id), "ring", 4)

    Each node is a fork of this process with a real connection to its neighbors. So the function
    sees all your variables and the state of your random generators, but changes only its own copy.
    It computes on one thread, and what it prints appears here. No process outlives the call.

    function  gets a LocalNode, and returns something that pickle accepts
    graph     a Graph, or the source of one. None: that of `config` and `set`, by default a ring.
    nodes     their number, if the graph is a name or None
    weights   as for Graph
    x         the start value; only node.mix(), node.start() and node.finish() need it
    config    a TOML file
    set       values that override the file: {"shared.mixing.steps": 1}
    out       a folder for the logs of the nodes; None: they are deleted
    Errors    the first error of any node. Its attribute `node` is the id, and its `__cause__` has
              the traceback. NodeFailed if a node dies, or returns while others still make calls.
    """
    if not callable(function):
        raise Refused(f"function is a {type(function).__name__}; expected function(node)")
    values = dict(set)
    if graph is None:
        named = {"shared.topology.nodes": nodes, "shared.topology.weights": weights}
        if not (weights is None or isinstance(weights, str)):
            raise Refused("a matrix of weights needs a graph; pass the matrix as the graph")
        values |= {key: value for key, value in named.items() if value is not None}
    chosen = Graph._configured(config, values) if graph is None else _graph(graph, nodes, weights)
    with contextlib.suppress(ImportError):
        import numpy  # noqa: F401 (once, instead of in each node)
    with tempfile.TemporaryDirectory(prefix="starling-") as name, Children() as children:
        folder = pathlib.Path(name)
        if graph is not None:  # a mistake is refused here, not by each node
            with_graph(chosen, config, values, folder)
        place = _Place(chosen, graph is None, config, values, x, folder,
                       folder / "out" if out is None else pathlib.Path(out).absolute())
        for id in range(chosen.nodes):
            children.start(functools.partial(_be_node, function, place, id))
        while not _has_ended(children.all, chosen):
            children.watch()
    return [_result(child, id, chosen) for id, child in enumerate(children.all)]


def _graph(graph: Any, nodes: int | None, weights: Any) -> Graph:
    if not isinstance(graph, Graph):
        return Graph(graph, nodes, weights=weights)
    if weights is not None or nodes not in (None, graph.nodes):
        raise Refused(f"the Graph has its own weights and {graph.nodes} nodes; pass other ones to "
                      "starling.Graph()")
    return graph


# --- in the process of a node


class _Failure(NamedTuple):
    time: float
    trace: str
    error: bytes | None  # pickled; None: impossible
    is_end: bool
    is_effect: bool  # of what another node has done


def _be_node(function: Callable[[LocalNode], object], place: _Place, id: int,
             report: Report) -> None:
    try:
        node = LocalNode(place, id)
        result = function(node)
        try:
            pickled = pickle.dumps(result, pickle.HIGHEST_PROTOCOL)
        except Exception as error:
            raise Refused(f"the result cannot return from its process: {error}") from None
    except BaseException as error:
        report(_RAISED + pickle.dumps(_failure(error)))
        while True:
            signal.pause()
    report(_RETURNED + pickled)  # before the close, so that the parent can explain an Ended
    with contextlib.suppress(Refused):  # a node that has made the wrong call reports it
        node.close()


def _failure(error: BaseException) -> _Failure:
    now, pickled = time.monotonic(), None
    in_function = error.__traceback__ and error.__traceback__.tb_next
    trace = "".join(traceback.format_exception(type(error), error, in_function))
    if isinstance(error, Exception):  # SystemExit must not end the parent
        with contextlib.suppress(Exception):
            pickled = pickle.dumps(error)
    return _Failure(now, trace.rstrip(), pickled, isinstance(error, Ended),
                    isinstance(error, (Ended, Lost)))


# --- in the parent


def _name(id: int, graph: Graph) -> str:
    label = graph.labels[id]
    return f"node {id}" if label == id else f"node {id} ({label!r})"


def _has_ended(children: list[Child], graph: Graph) -> bool:
    """Whether all nodes have succeeded. Raises the first failure."""
    failures, returned = [], []
    for id, child in enumerate(children):
        report = child.report
        if report is not None and report[:1] == _RAISED:
            failures.append((pickle.loads(report[1:]), id))
        elif child.failed or (child.end and report is None):
            hint = "; perhaps memory ran out" if child.was_killed else ""
            raise NodeFailed(f"{_name(id, graph)} {child.end}{hint}", id)
        elif report is not None:
            returned.append(id)
    if failures:
        failure, id = min(failures, key=lambda pair: (pair[0].is_effect, pair[0].time))
        # A node that has returned explains no end yet: another may have closed on its way to fail.
        is_explained = not failure.is_effect or len(failures) + len(returned) == len(children)
        if is_explained or time.monotonic() > failure.time + _WAIT_FOR_CAUSE:
            _raise(failure, id, returned, graph)
    return all(child.end for child in children)


def _add_note(error: Any, note: str) -> None:
    """As error.add_note(), which Python 3.10 lacks."""
    vars(error).setdefault("__notes__", []).append(note)


def _raise(failure: _Failure, id: int, returned: list[int], graph: Graph) -> NoReturn:
    hints = [f"this process has {call} before starling.run(), and on a host with a GPU, PyTorch "
             "then forbids that in the forks that are the nodes; start Python again, and do it "
             "only after the last run(), or inside a run()"
             for text, call in _NOT_AFTER_FORK.items() if text in failure.trace]
    shown = hints if sys.version_info < (3, 11) else []  # Python 3.10 prints no notes
    cause = NodeFailed("\n".join([f"{_name(id, graph)} has failed:\n", failure.trace, *shown]), id)
    if failure.is_end and returned:
        early = ", ".join(_name(other, graph) for other in returned)
        raise NodeFailed(f"{early} returned early: {_name(id, graph)} has made a further call, "
                         "which needs all nodes", returned[0]) from cause
    try:
        error = pickle.loads(failure.error or b"")
        error.node = id
        _add_note(error, f"raised on {_name(id, graph)}")
    except Exception:
        error = cause
    for hint in hints:
        _add_note(error, hint)
    raise error from (None if error is cause else cause)


def _result(child: Child, id: int, graph: Graph) -> Any:
    try:
        return pickle.loads((child.report or b"")[1:])
    except Exception as error:
        raise NodeFailed(f"the result of {_name(id, graph)} cannot be read here: {error}",
                         id) from error
