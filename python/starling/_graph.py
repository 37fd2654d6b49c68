"""A graph with its weights, from a name, a file, networkx, a matrix, or a list of these."""

from __future__ import annotations

import numbers
import os
import pathlib
from collections.abc import Hashable, Mapping
from typing import TYPE_CHECKING, Any

from . import Refused, _graph_input, _graph_rounds, settings
from ._graph_input import Rows

if TYPE_CHECKING:
    from numpy.typing import NDArray

_PARAMETERS = ("degree", "rows", "columns", "probability", "radius", "graphs", "seed")
_KEPT_ROUNDS = 64  # of a schedule; the periods of the exact ones are shorter


class Graph:
    """A graph and its mixing matrix W. Node i takes the share W[i, j] of the value of node j.

        Graph("torus", 16)
        Graph(networkx.karate_club_graph(), weights="fdla")
        Graph(numpy.array([[0.5, 0.5], [0.5, 0.5]]))

    source      a kind of `starling graph list`, the path of a graph file, a networkx graph, or a
                square matrix. A matrix of zeros and ones only names the edges: [i, j] = 1 means
                that j sends to i. Any other matrix is W. A list of these, or of Graphs, is a
                schedule with one round for each; only all rounds together must connect the nodes.
    nodes       their number, for a kind
    weights     a rule such as "fdla", or W as a matrix. None: the weights that the source has,
                else "metropolis"; on a directed graph, weights that keep the sum. If the edges of
                networkx have a "weight", its loops are the diagonal of W. Without loops, each
                sender keeps the rest.
    parameters  of a kind: degree, rows, columns, probability, radius, graphs and seed
    Errors      Refused if the graph is not connected, or if the nodes would never agree with these
                weights. Your own weights are never changed.
    """

    _period: int | None
    _links: list[list[int]]
    _listed: list[Rows] | None = None  # the rounds of a list

    def __init__(self, source: Any, nodes: int | None = None, *, weights: Any = None,
                 **parameters: object) -> None:
        self._rule = weights if isinstance(weights, str) else None
        self._config: Any = None
        self._is_configured = False
        self._keys: dict[str, object] = {}  # of a kind or a file
        self._arcs: Rows | None = None  # of networkx or a matrix
        self._own: Rows | None = None  # the weights of the user
        self._rounds: dict[int, Rows] = {}
        labels = None
        if unknown := sorted(set(parameters) - set(_PARAMETERS)):
            raise Refused(f"{unknown[0]} is no parameter of a graph; "
                          f"allowed: {', '.join(_PARAMETERS)}")
        if _graph_rounds.is_list(source):
            self._read_list(source, nodes, weights, parameters)
            return
        if isinstance(source, (str, os.PathLike)):
            self._keys = _graph_input.keys_of(source, nodes, parameters)
        elif parameters:
            raise Refused(f"{min(parameters)} is a parameter of a kind such as \"torus\", but this "
                          f"graph is a {type(source).__name__}")
        else:
            self._rule = None if self._rule == "file" else self._rule  # the weights of the source
            takes_weights = weights is None or (isinstance(weights, str) and not self._rule)
            labels, self._arcs, self._own = _graph_input.read(source, takes_weights)
            _graph_input.require_connected(self._arcs, labels)
        try:
            self._load(labels)
        except _graph_input.UndecidedWeights:
            if weights is not None:
                raise
            self._rule = "file"
            self._load(labels)
        if nodes is not None and nodes != self.nodes:
            raise Refused(f"nodes = {nodes}: the graph has {self.nodes} nodes")
        if not (weights is None or isinstance(weights, str)):
            self._require_static("a matrix of weights")
            self._own = _graph_input.weights_on(self._rows(0), weights)
        if self._own is not None:
            _graph_input.require_agreement(self._own, self.labels)

    def _read_list(self, sources: Any, nodes: int | None, weights: Any,
                   parameters: Mapping[str, object]) -> None:
        def graph_of(source: Any) -> Graph:
            if isinstance(source, Graph) and weights is not None:
                raise Refused("a Graph has its own weights; remove weights=")
            return source if isinstance(source, Graph) else Graph(source, nodes, weights=weights)

        if parameters:
            raise Refused(f"{min(parameters)} is a parameter of one kind; put Graph(kind, nodes, "
                          f"{min(parameters)}=...) into the list")
        labels, rounds = _graph_rounds.read(sources, weights, graph_of)
        if nodes is not None and nodes != len(labels):
            raise Refused(f"nodes = {nodes}: the graph has {len(labels)} nodes")
        self._rule = None
        if len(rounds) == 1:
            self._arcs = self._own = rounds[0]
            self._load(labels)
            return
        self._listed, self._labels, self._period = rounds, labels, len(rounds)
        self._links, self._directed = _graph_rounds.links(rounds), False

    @classmethod
    def _configured(cls, config: Any, values: Mapping[str, object]) -> Graph:
        """The graph of [shared.topology]."""
        graph = cls.__new__(cls)
        graph._config, graph._keys, graph._rounds = config, dict(values), {}
        graph._rule = graph._arcs = graph._own = None
        graph._is_configured = True
        graph._load(None)
        return graph

    def _load(self, labels: list[Hashable] | None) -> None:
        found = self._ask(0)
        self._labels = labels or list(range(found["nodes"]))
        self._period, self._links = found["period"], found["links"]
        self._rounds[0] = _graph_input.rows_of(found)
        self._directed = self._period == 1 and _graph_input.is_directed(self._rounds[0])
        self._spectrum: NDArray[Any] | None = None

    def _ask(self, round: int) -> dict[str, Any]:
        if self._arcs is not None:
            return _graph_input.ask_about(self._arcs, self._rule or "auto")
        rule = {"shared.topology.weights": self._rule} if self._rule else {}
        return _graph_input.ask_library(self._config, self._keys | rule, round)

    def _rows(self, round: int) -> Rows:
        if self._own is not None:
            return self._own
        if not (isinstance(round, numbers.Integral) and 0 <= round < 2**64):
            raise Refused(f"round = {round!r}: expected a whole number from 0 on")
        round = int(round % self._period if self._period else round)
        if self._listed:
            return self._listed[round]
        if round not in self._rounds:
            if len(self._rounds) >= _KEPT_ROUNDS:
                self._rounds.clear()
            self._rounds[round] = _graph_input.rows_of(self._ask(round))
        return self._rounds[round]

    def _require_static(self, what: str) -> None:
        if self._period != 1:
            raise Refused(f"{what} needs a static graph, but this one has another W in each round; "
                          "see matrix_at()")

    def _settings(self, folder: pathlib.Path, with_weights: bool) -> dict[str, object]:
        """The keys for a node on this graph. They may name a new file in the folder.

        with_weights  the node itself gossips. Otherwise it needs only the links.
        """
        if self._listed and (text := _graph_rounds.schedule_file(self._listed)):
            return _graph_input.file_keys(folder, text, "auto")
        if self._listed and with_weights:
            raise Refused("these settings let the library gossip, which needs rounds whose rows "
                          "and columns sum to 1; neighbor_mix() takes any weights")
        if (self._period == 1 or self._listed) and not with_weights:
            links = _graph_input.link_list(self.nodes, self._links)
            return _graph_input.file_keys(folder, links, "auto")
        if self._is_configured and self._period != 1:
            found = settings(self._config, self._keys, id=0)
            return {key: text for key, text in found.items() if key.startswith("shared.topology.")}
        rule = self._rule or ("auto" if self._period != 1 or self.directed else "metropolis")
        if self._is_configured or self._own is not None:
            rule = "file"
        elif self._arcs is None:
            return self._keys | {"shared.topology.weights": rule}
        return _graph_input.file_keys(folder, _graph_input.edge_list(self._rows(0), rule), rule)

    @property
    def nodes(self) -> int:
        """The number of nodes."""
        return len(self._labels)

    @property
    def labels(self) -> list[Hashable]:
        """The label in networkx of each id. Ids follow the order of the nodes there, unless the
        labels are the numbers from 0."""
        return list(self._labels)

    @property
    def period(self) -> int | None:
        """The number of rounds after which W repeats: 1 for a static graph, None if random."""
        return self._period

    @property
    def directed(self) -> bool:
        """Whether this is a static graph with an edge that leads only one way."""
        return self._directed

    def sources(self, id: int, round: int = 0) -> list[int]:
        """The nodes that send to this one, in ascending order. `round` matters for a schedule."""
        return sorted(self._rows(round)[self._checked(id)].keys() - {id})

    def targets(self, id: int, round: int = 0) -> list[int]:
        """The nodes to which this one sends, in ascending order."""
        id = self._checked(id)
        return [i for i, row in enumerate(self._rows(round)) if id in row and i != id]

    def _checked(self, id: int) -> int:
        if id not in range(self.nodes):
            raise Refused(f"id = {id!r}: expected a number from 0 to {self.nodes - 1}")
        return int(id)

    def matrix_at(self, round: int) -> NDArray[Any]:
        """The W of a schedule in this round, as a new numpy array."""
        return _graph_input.dense(self._rows(round))

    @property
    def matrix(self) -> NDArray[Any]:
        """The W of a static graph, as a new numpy array."""
        self._require_static("matrix")
        return self.matrix_at(0)

    @property
    def eigenvalues(self) -> NDArray[Any]:
        """All eigenvalues of W by falling real part, so the first is 1. They are complex unless
        all are real. This takes n^3 operations; `starling graph inspect` suits large graphs."""
        self._require_static("the spectrum")
        if self._spectrum is None:
            self._spectrum = _graph_input.eigenvalues(self.matrix)
        return self._spectrum.copy()

    @property
    def slem(self) -> float:
        """The second-largest eigenvalue modulus: in the long run, each step multiplies a
        disagreement by this factor."""
        return float(abs(self.eigenvalues[1:]).max(initial=0))

    @property
    def spectral_gap(self) -> float:
        """1 - slem."""
        return 1 - self.slem

    def to_networkx(self) -> Any:
        """A networkx.DiGraph with the labels. The edge from j to i has the "weight" W[i, j]."""
        import networkx

        self._require_static("to_networkx()")
        labels = self._labels
        graph: Any = networkx.DiGraph()
        graph.add_nodes_from(labels)
        graph.add_weighted_edges_from((labels[j], labels[i], weight)
                                      for i, row in enumerate(self._rows(0))
                                      for j, weight in row.items())
        return graph

    def __repr__(self) -> str:
        kind = "schedule" if self._period != 1 else "directed" if self.directed else "undirected"
        return f"<starling.Graph: {self.nodes} nodes, {len(self._links)} links, {kind}>"
