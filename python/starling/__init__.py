"""Makes a Python program one node of a cluster without a server (docs/embedding.md).

    node = starling.Node("run.toml", x)     # x: numpy, or any array of float32 or float64
    while training:
        improve(x)                          # your own code
        node.mix(x)                         # x is now the mean of all nodes
    node.close()

starling.run() starts a whole cluster on this host, for a function of yours.
"""

import array
import atexit
import contextlib
import ctypes
import json
import math
import numbers
import os
import pathlib
import shutil
import signal
import socket
import sys
import tempfile
import time
import weakref
from typing import Any, Callable, Iterable, Iterator, Mapping, NamedTuple, Optional, Union

from . import _job, _library, _signals
from ._library import Vector, library
from ._log import pass_on, say
from ._notes import Notes
from ._speeds import SPEED, Measured, Speed, without_gain

__all__ = ["Ended", "Fit", "Graph", "LocalNode", "Lost", "Minimum", "Mixing", "Node", "NodeFailed",
           "Refused", "Site", "minimize", "run", "settings"]
__version__ = library.starling_version().decode()

_PAUSE = 200  # milliseconds in C before Python can handle Ctrl-C
_ADVICE_EVERY = 2.0  # seconds between two looks for the advice of a node
_WAIT_AT_END = 0.25  # of local.notice; the rest is for the handover, and for the program to save


class Ended(Exception):
    """The run has ended, for example because another node has closed it."""


class Lost(Exception):
    """Too few nodes are left, or a neighbor call has lost a neighbor for which it has a weight."""


class Refused(ValueError):
    """A mistake in the configuration or in a call."""


class _MustLeave(Exception):
    """After SIGTERM, this host cannot wait any longer for the others to reach their end."""


_ERRORS = {_library.REFUSED: Refused, _library.LOST: Lost, _library.ENDED: Ended,
           _library.MISSED: Refused}


def _vector(array, kind=None, writable=True):
    try:
        vector = Vector(array, writable)
        if kind:
            vector.require(kind)
        return vector
    except ValueError as error:
        raise Refused(str(error)) from None


def _checked(read: Callable[[Any], Any], value: Any) -> Any:
    try:
        return read(value)
    except ValueError as error:
        raise Refused(str(error)) from None


def _is_speed(weight: Any) -> bool:
    if isinstance(weight, str) and weight != SPEED:
        raise Refused(f'weight = {weight!r}: expected a number, or "{SPEED}"')
    return isinstance(weight, str)


class Mixing:
    """A mix in flight. Node.start() returns it."""

    def __init__(self, node, kind):
        self._node, self._kind = node, kind

    def wait(self, x):
        """Writes the mean of the submitted values to x. Errors: Ended, Lost; x is unchanged."""
        self._node._wait(_vector(x, self._kind))


class Node:
    """One node of a cluster, as a part of this program.

    config  a TOML file, or None
    x       the start value. If this program has been restarted, the node joins the others and
            writes their current model to x.
    id      the number of this node; None: srun, mpirun, torchrun and others tell it
    meet    a shared folder in which the nodes find each other, instead of an address book
    sites   a file with the lines of `starling keygen --id`, instead of id and meet
    listen  "HOST:PORT", at which other hosts can join. With listen or join, the job is open: it
            has no id, no number of nodes and no meet, and gossips pairwise.
    join    the address of any member of an open job, or a list of such addresses
    token_file  the secret of an open job, from `starling token`; None: STARLING_TOKEN has it
    out     the run folder; None: runs/<name>
    set     values that override the file: {"shared.mixing.steps": 1}
    start   "equal": all nodes bring the same x; "mean": x becomes their mean; an id: x becomes
            that of this node
    state   state() -> bytes, for a process that joins; it finds them in `joined_state`
    graph   a Graph, or the source of one, instead of [shared.topology]; equal on all nodes
    Errors  Refused, Lost
    Threads one at a time; after os.fork() only in the parent
    """

    _leaves_at_exit = False
    _state = None
    _graph = None
    _may_be_misplaced = False  # it has joined a run, and does not know which call is next
    _checked_change = 0  # the `changed_at` after which the graph was last looked at
    _cut = ""  # why the present neighbor call must end with Lost
    _last_error = ""
    _advice_due = 0.0
    _passed_on: Mapping[str, Any] = {}
    _loops = False  # over steps()
    _total = math.inf  # of that loop
    _has_mixed = False  # in this pass of that loop
    _has_called = False  # it has traded values in any call since the pass before
    _mix_weight = 1.0  # of the latest mix
    _counts_passes = False
    _has_finished = False
    _patience_at_end: Optional[float] = None  # seconds, while this host waits at its end
    _leaves_at: Optional[float] = None  # the time at which that wait ends, after SIGTERM
    _calls_neighbors = False  # the latest call was a neighbor call that waits
    _gain, _statistics = 0.0, 0  # as in starling_set_changes()
    _has_stepped_by_speed = False
    # Hosts with `join` may each found a job for a moment, and then all have the id 0 and no steps.
    _origin: tuple[int, ...] = ()

    def __init__(self, config, x, *, id=None, meet=None, out=None, set={}, start="equal",
                 state=None, graph=None, sites=None, listen=None, join=None, token_file=None):
        if state is not None and not callable(state):
            raise Refused(f"state is a {type(state).__name__}; expected a function")
        more = _start_options(start) | {"gives_state": state is not None}
        more |= _place_options(sites, listen, join, token_file)
        self._open(config, _vector(x), id, meet, out, set, graph, **more)
        self._state = state
        self._gaps.watch(x)

    def _open(self, config, x, node_id, meet, out, settings, graph, **more):
        if graph is not None:
            self._graph = _graph_settings.as_graph(graph)
            settings = _graph_settings.with_graph(self._graph, config, settings, self._new_folder(),
                                                  more.get("smoothness", 0))
            more["fingerprint"] = _graph_settings.fingerprint(self._graph)
        self._configuration = (config and os.path.abspath(config), dict(settings))
        options = _options(
            config,
            settings,
            node_id,
            type=x.type,
            dimension=x.size,
            meet=None if meet is None else os.fsencode(meet),
            out=None if out is None else os.fsencode(out),
            **more,
        )
        self._kind, self._in_flight, self._links_of_rounds = x.kind, None, {}
        self._rounds_of_tags = _graph_watch.RoundsOfTags()
        if not _signals.watch_sigterm():
            say("SIGTERM will go unnoticed, because another thread than the main one has imported "
                "starling; import it there, or call close(leave=True) after the signal "
                "[sigterm_unseen]")
        self._node = library.starling_open(options, x.address)
        if not self._node:
            raise MemoryError
        # Without close(), the other nodes continue without this one.
        self._free = weakref.finalize(self, _free_node, self._node)
        self._free.atexit = False
        _open_nodes.add(self)
        self._notes = Notes(self._node, lambda free=self._free: free.alive)
        self._gaps, self._named_gaps = _job.Gaps(), set()
        try:
            self._wait(x)
        except BaseException:
            self._destroy()
            raise
        values = _settings_of(options)
        self._notice = float(values["local.notice"])
        if more.get("sites") and "shared.topology.file" not in values:
            self._configuration[1]["shared.topology.nodes"] = self.size
        self._configuration[1].update({f"local.{name}": os.fsdecode(more[name])
                                       for name in ("listen", "join") if more.get(name)})
        if more.get("join") or values.get("local.join"):
            self._origin = (int.from_bytes(os.urandom(8), "big"),)
        self._choose_seed()
        self._pass_on_advice(at_once=True)
        self._may_be_misplaced = self.calls > 0
        self._speed = Speed(self._notes, time.monotonic())

    def _choose_seed(self) -> None:
        """At the start of a job, it does not depend on the steps that faster hosts have made."""
        own = library.starling_own_steps(self._node)
        self._seed = _job.seed_of(self.id, own, self.progress if own or self.step else 0,
                                  *self._origin)

    def _new_folder(self) -> pathlib.Path:
        """A temporary folder that ends with this node, but not with a fork of the process."""
        folder, process = tempfile.mkdtemp(prefix="starling-"), os.getpid()

        def remove() -> None:
            if os.getpid() == process:
                shutil.rmtree(folder, True)

        weakref.finalize(self, remove)
        return pathlib.Path(folder)

    def mix(self, x, *, weight=1.0, begin=None):
        """Replaces x by the mean of all members, or by the result of the configured gossip.

        weight  of this node in the mean. "speed": where mixes do not wait, the common model moves
                as far as the fastest host would alone; give it to all nodes, and to finish()
        begin   x is only the part of the vector from this index on
        Errors  Ended, Lost; x is unchanged.
        """
        vector = self._part(x, begin, writable=True)
        self._start_mix(vector.address, vector, vector.size, weight, begin)
        self._wait(vector)

    def start(self, x, *, weight=1.0, begin=None, copy=True):
        """As mix(), but returns at once. Mixing.wait() returns the result.

        copy  False: the node reads x itself, which must not change until wait() returns
        """
        owner = vector = self._part(x, begin, writable=False)
        if copy:
            owner = ctypes.create_string_buffer(vector.size * vector.value_bytes)
            ctypes.memmove(owner, vector.address, len(owner))
        address = ctypes.addressof(owner) if copy else vector.address
        self._start_mix(address, owner, vector.size, weight, begin)
        return Mixing(self, vector.kind)

    def mean(self, value: Any, *, weight: float = 1.0, channel: int = 1) -> Any:
        """Returns the exact weighted mean of a number over all members. An array is overwritten.

        All members must ask for it. It is no step of the run, and no codec applies.

        channel  if members ask for different means at once, the lowest channel goes first
        """
        if not (isinstance(channel, int) and 0 <= channel < 2**32):
            raise Refused(f"channel = {channel!r}: expected a whole number from 0 on")
        return self._marked_mean(value, weight, channel, None)

    def _marked_mean(self, value: Any, weight: float, channel: int, mark: Optional[int]) -> Any:
        number = isinstance(value, numbers.Real)
        values = array.array("d", [float(value)]) if number else value
        vector = _vector(values)
        call = (vector, vector.address, vector.type, vector.size, float(weight), channel)
        if mark is None:
            self._start(library.starling_start_mean, *call)
        else:
            self._start(library.starling_start_marked_mean, *call, mark)
        self._wait(vector)
        return values[0] if number else value

    def finish(self, x: Any, *, weight: Any = 1.0) -> None:
        """Waits until all members have called this, and replaces x by their exact mean.

        If the others still mix meanwhile, the x of this node is outdated, and it only receives.
        After `starling stop`, it gives the model on which the nodes have agreed.
        Synchronous gossip has no such model, and raises Ended.
        stats()["last_mean"] names the hosts that the result contains, and the missing ones.

        After SIGTERM, it waits for a quarter of local.notice. If the others have not finished by
        then, this node leaves, and raises Ended.

        Errors  Ended; Lost if the job may have gone on without this host. x is unchanged.
                Refused if a host has skipped its batches; see steps(). x is then the mean.
        """
        try:
            # If the others make another neighbor call instead, finish() would end the run for all.
            if self._calls_neighbors and _signals.has_sigterm() and self.progress < self._total:
                raise _MustLeave
            with self._waiting_at_end():
                self._finish(x, weight)
        except _MustLeave:
            self.close(leave=True)
            raise Ended(_LEAVES_EARLY) from None

    def _finish(self, x: Any, weight: Any) -> None:
        self._require_x()
        vector = _vector(x, self._kind)
        weight = self._use_weight(without_gain(self._speed.weight) if _is_speed(weight) else weight)
        self._tell_gap()
        self._start(library.starling_start_finish, vector, vector.address, weight)
        self._wait(vector)
        self._has_finished = True
        self._pass_on_advice(at_once=True)
        if gap := self._new_gap():
            raise Refused(gap)

    @contextlib.contextmanager
    def _waiting_at_end(self) -> Iterator[None]:
        """After SIGTERM, the others may train on for hours, or they may all have got the signal and
        come in a moment. So a call in this block waits for a while, and then raises _MustLeave."""
        self._patience_at_end, self._leaves_at = _WAIT_AT_END * self._notice, None
        try:
            yield
        finally:
            self._patience_at_end = None

    def _require_time(self) -> None:
        if self._patience_at_end is not None and _signals.has_sigterm():
            self._leaves_at = self._leaves_at or time.monotonic() + self._patience_at_end
            if time.monotonic() >= self._leaves_at:
                raise _MustLeave

    def steps(self, total: float) -> Iterator[int]:
        """Yields `progress` until the job has made `total` steps, on all hosts together.

        So hosts of any speed end at about the same time. A pass without a mix is a step, too.
        If a host has made unusually many of those in a row, and they have not changed its x in
        place, finish() or close() raises Refused.
        """
        self._end_gap()
        self._loops, self._has_mixed = True, False
        if self._free.alive:
            library.starling_begin_steps(self._node)
        self._total = _checked(_job.checked_total, total)
        return _job.loop(self._total, lambda: self.progress, lambda: self._check(_library.OK),
                         self._count_pass)

    def _end_gap(self) -> None:
        if self._has_called:
            self._gaps.end()
        self._has_called = False

    def _tell_gap(self) -> None:
        if self._loops and self._free.alive and (passes := self._gaps.odd_one(self.progress)):
            self._notes.tell(gap=f"{passes} passes of node.steps() on {socket.gethostname()}")

    def _new_gap(self) -> str:
        """Names the hosts that have skipped their batches, each only once. Empty: there is none."""
        notes = self._notes.hear().notes if self._loops else {}
        gaps = {id: note["gap"] for id, note in notes.items()
                if "gap" in note and id not in self._named_gaps}
        self._named_gaps |= gaps.keys()
        named = ", ".join(f"node {id} has made no mix during {gap}" for id, gap in gaps.items())
        return named and (f"{named}; they count for the progress of {self.progress}, but have not "
                          "changed x, so the model lacks these steps. A host without batches must "
                          "leave the loop, and a local step must change x in place")

    def _count_pass(self) -> None:
        if not self._has_called:
            self._gaps.add_pass()
        self._end_gap()
        self._counts_passes |= not self._has_mixed
        self._has_mixed = False
        if self._counts_passes and self._free.alive:
            library.starling_count_step(self._node, self._mix_weight)

    def report(self, /, **numbers: Any) -> None:
        """Spreads numbers, such as loss=0.3, to `reports` of all nodes. It waits for nobody.

        Errors  Ended, Refused
        """
        self._check(_library.OK)
        for name, value in _checked(_job.numbers_in, numbers).items():
            self._check(library.starling_report(self._node, name, value))

    def neighbor_values(self, x: Any, *, to: Any = None, tag: Any = None,
                        wait: bool = True) -> dict[int, Any]:
        """Sends x to the neighbors, and returns what they have sent, as {id: values}.

        All nodes must make the same neighbor calls. Otherwise the run ends, and Refused lists the
        calls of all. A call waits only for the nodes that send to it, and is no step of the run.

        x       a number, an array of any shape, or {id: such a value} for each target. The values
                may be infinite.
        to      the neighbors that get x; None: all, or on a directed graph its targets
        tag     a text or a whole number that tells equal calls apart
        wait    False: returns the newest value of each neighbor that has sent one with this tag;
                see `ages`. Such a call waits for nobody, and need not be made by all.
        Errors  Ended, Lost, Refused
        """
        return _neighbors.fetch(self, x, to, tag, wait)

    def neighbor_mix(self, x: Any, weights: Any = None, *, to: Any = None, tag: Any = None,
                     keep_lost: bool = False) -> Any:
        """One gossip step: returns sum_j weights[j] x_j over this node and its neighbors.

        The result is a new array, or a float for a number. Shape and type must be equal on all
        nodes. The weights apply as they are, and may differ in each call.

        weights    {id: weight} with an entry for this node, or its row of W, or all of W. None:
                   the W of `graph`; on a schedule, each such call takes the next `round`.
        to         the neighbors that get x; None: those that W names, else as for neighbor_values()
        keep_lost  the weight of a lost neighbor stays with this node
        Errors     Ended. Refused if a node with a weight is no neighbor, or sends nothing. Lost if
                   such a node is lost, or if a loss has cut the W of `graph` in two; the call has
                   then taken place.
        """
        return _neighbors.mix(self, x, weights, to, tag, keep_lost)

    def neighbor_push(self, x: Any, shares: Any, *, tag: Any = None,
                      keep_lost: bool = False) -> Any:
        """One step of push-sum: gives shares[j] x to node j, and returns the sum of what it gets.

        A node need not know who sends to it. If the shares of each node sum to 1, the sum over all
        nodes does not change.

        shares  {id: share} with the share that this node keeps, or its column of W
        Errors  as for neighbor_mix()
        """
        return _neighbors.push(self, x, shares, tag, keep_lost)

    @property
    def ages(self) -> dict[int, float]:
        """After a call with wait=False: the seconds since each neighbor has sent its value."""
        return _neighbors.ages(self) if self._free.alive else {}

    @property
    def calls(self) -> int:
        """The number of the next call. It counts neighbor calls that wait, means and finish(),
        also those before this program joined."""
        return self._position().calls

    @property
    def round(self) -> int:
        """The round of `graph` that the next neighbor_mix() without weights takes."""
        return self._position().round

    @property
    def changed_at(self) -> int:
        """The present members take part in all calls from this number on; 0: they always have.

        It is equal on all nodes, and each knows it before that call.
        """
        return self._position().changed_at

    def _position(self) -> _library.Position:
        self._may_be_misplaced = False
        return library.starling_call_position(self._node) if self._free.alive else self._last[7]

    def _require_x(self) -> None:
        """Raises Refused if this node was opened without a vector."""

    def offer_state(self) -> None:
        """Gives state() to a process that waits to join. Every mix does this, too."""
        self._give_state()

    def _give_state(self) -> None:
        """Also during a call."""
        if self._state and self in _open_nodes and library.starling_state_wanted(self._node):
            self._offer(self._state())

    def _offer(self, state: Any) -> None:
        data = bytes(state)
        self._check(library.starling_offer_state(self._node, data, len(data)))

    @property
    def joined_state(self) -> Optional[bytes]:
        """What state() of a neighbor has returned, if this process has joined a running cluster."""
        state = self._lent_state()
        return None if state is None else bytes(state)

    def _lent_state(self) -> Optional[memoryview]:
        self._check(_library.OK)
        size = ctypes.c_size_t()
        address = library.starling_joined_state(self._node, size)
        if address is None:
            return None
        return memoryview((ctypes.c_char * size.value).from_address(address)).cast("B")

    def _part(self, x: Any, begin: Optional[int], writable: bool) -> Vector:
        self._require_x()
        if begin is None:
            self._gaps.watch(x)
            return _vector(x, self._kind, writable)
        if not (isinstance(begin, numbers.Integral) and 0 <= begin < self._kind[0]):
            raise Refused(f"begin = {begin!r}: expected an index below {self._kind[0]}")
        vector = _vector(x, None, writable)
        if vector.kind[1] != self._kind[1]:
            raise Refused(f"x has {vector.kind[1]}, but this node began with {self._kind[1]}")
        return vector

    def _set_changes(self, gain: float, statistics: int) -> None:
        """As starling_set_changes()."""
        self._check(_library.OK)
        self._check(library.starling_set_changes(self._node, gain, statistics))
        self._gain, self._statistics = gain, statistics

    def _weight_by_speed(self) -> float:
        """Counts a step."""
        self._has_stepped_by_speed = True
        return self._speed.count_step(time.monotonic(), lambda: self.members)

    def _use_weight(self, weight: float) -> float:
        """Before a call that carries a change of the model."""
        gain = weight.gain if isinstance(weight, Measured) else 0.0
        if gain != self._gain:
            self._set_changes(gain, self._statistics)
        if not isinstance(weight, Measured):
            self._speed.withdraw()
        return float(weight)

    def _start_mix(self, address: int, owner: object, size: int, weight: Any,
                   begin: Optional[int]) -> None:
        weight = self._use_weight(self._weight_by_speed() if _is_speed(weight) else weight)
        if weight == 1 and size == self._kind[0] and not begin:
            self._start(library.starling_start, owner, address)
        else:
            self._start(library.starling_start_part, owner, address, int(begin or 0), size, weight)
        self._has_mixed, self._mix_weight = True, weight

    def close(self, *, leave=False, end=False):
        """Ends the run on all nodes. With `leave`, the others continue without this node.

        Where mixes do not wait for slow programs, this waits until all have closed. With `end`, the
        run ends at once in every mode. After SIGTERM, this node leaves, unless `end` is given.

        Returns  the exit code: 0 for success, 1 if an exception has left the `with` block, and 130
                 if the run was waiting for a node
        Errors   Refused if the neighbor calls of the nodes differ, or a host has skipped its
                 batches, and no earlier call has said so
        """
        if leave and end:
            raise Refused("close(leave=True, end=True): choose one of them")
        return self._close(lambda: leave or _signals.has_sigterm(), end)

    def _close(self, leaves: Callable[[], bool], end: bool) -> int:
        if self._free.alive:
            self._patience_at_end = None  # a signal handler may close the node during finish()
            self._before_end()
            self._tell_gap()
            while (library.starling_end(self._node, _PAUSE) if end
                   else library.starling_close(self._node, leaves(), _PAUSE)) == _library.BUSY:
                self._while_waiting()
            self._pass_on_advice(at_once=True)
            gap = "" if leaves() or end else self._new_gap()
            text = library.starling_error(self._node).decode()
            self._release(library.starling_exit_code(self._node))
            if self._exit_code == _library.REFUSED and text not in ("", self._last_error):
                raise Refused(text)
            if gap:
                raise Refused(gap)
        return self._exit_code

    def _release(self, exit_code: int, **stats: str) -> None:
        """Frees the node and keeps what the program may still ask for."""
        self._last = (self.id, self.size, self.members, self.step, self.stats() | stats,
                      library.starling_progress(self._node), self.reports, self._position())
        self._exit_code = exit_code
        self._destroy()

    def _before_end(self) -> None:
        """Afterwards no other thread uses the node."""

    def _destroy(self) -> None:
        self._before_end()
        if self._free.detach():  # a call of the finalizer would do nothing while Python exits
            library.starling_free(self._node)
        _open_nodes.discard(self)

    def _abort(self) -> None:
        """Ends this node at once, or after SIGTERM leaves. The others continue without it."""
        if self in _open_nodes and _signals.has_sigterm():
            with contextlib.suppress(Exception):  # it would hide the error that has led here
                Node.close(self, leave=True)
            self._exit_code = 1
        if self in _open_nodes:
            self._release(1, status="failed")
        elif self._free.alive:  # after a fork, asking for figures could wait for a lock forever
            self._last = (None, None, [], None, {"status": "failed"}, 0, {}, _library.Position())
            self._exit_code = 1
            self._destroy()

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if kind is None or issubclass(kind, Ended):
            self.close()
        elif isinstance(error, SystemExit) and not error.code and _may_be_told_to_leave(self):
            self.close(leave=True)
        elif not _signals.has_sigterm():
            self._abort()
        else:
            with contextlib.suppress(Exception):  # it would hide the error of the program
                self.close(leave=True)
            self._abort()
            self._exit_code = 1

    @property
    def id(self):
        """The number of this node. In an open job, it may change when parts of the job meet."""
        return library.starling_id(self._node) if self._free.alive else self._last[0]

    @property
    def size(self):
        """The number of configured nodes; in an open job, that of its present members."""
        return library.starling_size(self._node) if self._free.alive else self._last[1]

    @property
    def members(self):
        """The nodes that take part now."""
        if not self._free.alive:
            return self._last[2]
        return _library.ids(library.starling_members, self._node, self.size)

    @property
    def neighbors(self):
        """The nodes to which this one has a link now, in either direction, in ascending order."""
        if not self._free.alive:
            return []
        return _library.ids(library.starling_neighbors, self._node, self.size)

    @property
    def graph(self):
        """The Graph with which the run has begun. Without a rule or weights in the settings, its W
        is that of "metropolis"."""
        if self._graph is None:
            if any(map(settings(*self._configuration, id=0).get, ("local.listen", "local.join"))):
                raise Refused("an open job has no fixed graph; see node.neighbors, and give "
                              "neighbor_mix() weights of your own")
            self._graph = Graph._configured(*self._configuration)
        return self._graph

    @property
    def step(self):
        """The step of the run: the number of mixes, also of those before this program joined."""
        return library.starling_step(self._node) if self._free.alive else self._last[3]

    @property
    def progress(self) -> int:
        """The steps that all hosts have made, also those that are gone. It never waits."""
        return library.starling_progress(self._node) if self._free.alive else self._last[5]

    @property
    def reports(self) -> dict[int, dict[str, float]]:
        """The latest numbers that each node has given to report(), and their "age" in seconds."""
        return _job.reports_of(self._node) if self._free.alive else self._last[6]

    @property
    def seed(self) -> int:
        """A seed for the order of the data. It differs in each process, and after a restart."""
        return self._seed

    def stats(self):
        """The latest figures: the keys of metrics.jsonl, `status`, and perhaps `advice`."""
        if not self._free.alive:
            return self._last[4]
        return _job.json_of(library.starling_stats, self._node)

    def reload(self):
        """Reads addresses and keys of the other nodes again."""
        self._check(_library.OK)
        library.starling_reload(self._node)

    def _check(self, status):
        if not self._free.alive:
            raise Ended("the program has closed this node")
        if status != _library.OK:
            self._last_error = library.starling_error(self._node).decode()
            raise _ERRORS.get(status, RuntimeError)(self._last_error)

    def _start(self, function, owner, *arguments):
        self._check(_library.OK)
        self._check(function(self._node, *arguments))
        self._in_flight = owner  # the node reads these values until the mix is complete
        self._has_called, self._calls_neighbors = True, False

    def _wait(self, vector, may_miss=False):
        self._check(_library.OK)
        self._give_state()
        # Between two calls, Python handles Ctrl-C.
        wait = library.starling_wait
        while (status := wait(self._node, vector.address, _PAUSE)) == _library.BUSY:
            self._while_waiting()
            self._check(_library.OK)  # a signal handler may have closed the node
            if self._has_stepped_by_speed:
                self._speed.note_wait(self.progress, self.size)
        self._in_flight = None
        if may_miss and status == _library.MISSED:
            return False
        self._check(status)
        self._pass_on_advice()
        return True

    def _while_waiting(self) -> None:
        self._require_time()
        self._give_state()
        self._pass_on_advice()

    def _pass_on_advice(self, at_once: bool = False) -> None:
        """Says each text once. As a warning, it could end a program with -W error."""
        if time.monotonic() < self._advice_due and not at_once:
            return
        self._advice_due = time.monotonic() + _ADVICE_EVERY
        before, self._passed_on = self._passed_on, self.stats()
        new = [text for text in self._passed_on.get("notices", ())
               if text not in before.get("notices", ())]
        for key in ("advice", "long_wait", *(() if self._follows_clock() else ("lone_training",))):
            if (text := self._passed_on.get(key)) not in (None, before.get(key)):
                new.append(self._explained(key, text))
        for text in new:
            pass_on(text)

    def _follows_clock(self) -> bool:
        return self._loops

    def _explained(self, key: str, text: str) -> str:
        return text


_open_nodes = weakref.WeakSet()
_LEAVES_EARLY = ("this host has received SIGTERM, and leaves before the others have finished; its "
                 "model is not the final one of the job")


def _may_be_told_to_leave(node: Node) -> bool:
    """A program with a handler may also learn of its notice in a way that Python cannot see."""
    return _signals.has_sigterm() or (not node._has_finished
                                      and callable(signal.getsignal(signal.SIGTERM)))


def _free_node(node: int) -> None:
    """The program has dropped an open node, for example by a return from its function."""
    if _signals.has_sigterm():
        library.starling_close(node, True, -1)
    library.starling_free(node)


@atexit.register
def _close_at_exit():
    """A program that ends well closes its nodes. After an uncaught exception or sys.exit(1), and
    after SIGTERM, the others continue without them."""
    for node in list(_open_nodes):
        if _signals.has_sigterm():
            try:
                node.close(leave=True)
            finally:
                node._abort()
        elif hasattr(sys, "last_type"):
            node._abort()
        elif node._leaves_at_exit or _may_be_told_to_leave(node):
            Node.close(node, leave=True)
        elif node._in_flight is None and _library.close_at_exit(node._node):
            node._free.detach()
        else:
            node.close()


os.register_at_fork(after_in_child=_open_nodes.clear)


def _toml(value):
    return str(value).lower() if isinstance(value, bool) else str(value)


def _options(config: Any, values: Mapping[str, object], node_id: Optional[int],
             **more: object) -> _library.Options:
    if node_id is not None and not 0 <= node_id < 2**32:
        raise Refused(f"id = {node_id}: expected a number from 0 on")
    texts = [f"{key}={_toml(value)}".encode() for key, value in values.items()]
    return _library.Options(
        struct_size=ctypes.sizeof(_library.Options),
        config=None if config is None else os.fsencode(config),
        set=(ctypes.c_char_p * (len(texts) + 1))(*texts, None),
        id=None if node_id is None else ctypes.pointer(ctypes.c_uint32(node_id)),
        **more,
    )


def _place_options(sites: Any, listen: Any = None, join: Any = None,
                   token_file: Any = None) -> dict[str, Optional[bytes]]:
    if not (listen is None or isinstance(listen, str)):
        raise Refused(f'listen is a {type(listen).__name__}; expected the text "HOST:PORT"')
    if join is not None and not isinstance(join, str):
        addresses = list(join) if isinstance(join, Iterable) else [join]
        if not all(isinstance(address, str) for address in addresses):
            raise Refused('join: expected the text "HOST:PORT", or a list of such texts')
        if not addresses and not listen:
            raise Refused("join is empty; give the address of a member, or listen= to begin a job")
        join = ",".join(addresses)
    given = {"sites": sites, "listen": listen, "join": join, "token_file": token_file}
    return {name: None if text is None else os.fsencode(text) for name, text in given.items()}


def _start_options(start: Union[str, int]) -> dict[str, int]:
    if start in ("equal", "mean"):
        return {"start": _library.START_MEAN if start == "mean" else _library.START_EQUAL}
    if isinstance(start, numbers.Integral) and not isinstance(start, bool) and 0 <= start < 2**32:
        return {"start": _library.START_NODE, "start_node": int(start)}
    raise Refused(f'start = {start!r}: expected "equal", "mean" or the id of a node')


def settings(config: Any, set: Mapping[str, object] = {}, *, id: Optional[int] = None,
             sites: Any = None, listen: Optional[str] = None, join: Any = None,
             token_file: Any = None) -> dict[str, Any]:
    """Returns the value of each key, as text, that a Node with these arguments would have.

    The entry "in_place" says whether that node would mix x where it is.

    Errors  Refused
    """
    place = _place_options(sites, listen, join, token_file)
    return _settings_of(_options(config, set, id, type=4, **place))


def _settings_of(options: _library.Options, ask: Any = library.starling_settings) -> dict[str, Any]:
    text = ctypes.create_string_buffer(ask(options, None, 0) + 1)
    ask(options, text, len(text))
    found: dict[str, Any] = json.loads(text.value)
    if "error" in found:
        raise Refused(found["error"])
    return found


class Minimum(NamedTuple):
    """The result of minimize().

    x       the minimum
    value   the mean of all functions at x, plus the term of shared.objective.l1. In large runs of
            gossip, each function is taken at the x of its own node.
    status  "converged" at a confirmed optimum of all functions. Otherwise "unconfirmed",
            "incomplete" (it lacks the function of a node), "budget" or "stopped"
    stats   as from Node.stats()
    """

    x: object
    value: float
    status: str
    stats: dict

    @property
    def fun(self) -> float:
        """`value`, by its name in SciPy."""
        return self.value

    @property
    def success(self) -> bool:
        """Whether x is the confirmed optimum, with the functions of all nodes."""
        return self.status == "converged"

    @property
    def nit(self) -> int:
        """The number of steps."""
        return int(self.stats["step"])


def minimize(fun, x0, config=None, *, jac=True, bounds=None, smoothness=None, convexity=0.0,
             id=None, meet=None, out=None, set={}, graph=None, sites=None):
    """Minimizes the mean of one function per node, exactly, over the network.

    fun         fun(x) -> (f(x), gradient) of this node, on numpy arrays
    x0          the start value, equal on all nodes
    jac         True, or jac(x) -> gradient; then fun returns only f(x)
    bounds      as in SciPy: a pair (min, max) for each value, with None for no bound; one pair for
                all values; or scipy.optimize.Bounds. Equal on all nodes. In the mode "contacts",
                the bounds and x0 may differ.
    smoothness  None: L-BFGS. A number: gossip, for a function with
                |grad f(x) - grad f(y)| <= smoothness |x - y|. Its target is
                shared.stop.gradient_norm, by default 1e-8 (float32: 1e-4).
    convexity   with smoothness: mu >= 0, f(x) - mu/2 |x|^2 is convex. With 0, the steps have a
                fixed size; above 0, they are accelerated
    Others      as for Node

    Raises RuntimeError if the run diverges, or if the gradient does not belong to the function.
    """
    import numpy

    if jac is not True and not callable(jac):
        raise Refused(f"jac = {jac!r}: expected True, or a function that returns the gradient")
    smoothness = _smoothness_of(smoothness)
    x = numpy.array(x0, order="C")
    if x.dtype != numpy.float32:
        x = x.astype(numpy.float64)
    more = {"smoothness": smoothness, "convexity": convexity, **_place_options(sites)}
    if box := _bounds.read(bounds, x):
        x.clip(*box, out=x)
        more |= {"lower": box[0].ctypes.data, "upper": box[1].ctypes.data}
    run = _FunctionNode(config, x, id, meet, out, set, graph, **more)
    with run:
        run.evaluate(fun if jac is True else lambda at: (fun(at.copy()), jac(at)), x)
        stats = run.stats()
    return Minimum(x, stats["objective"], stats["status"], stats)


def _smoothness_of(given: Optional[float]) -> float:
    if not (given is None or given > 0):
        raise Refused(f"smoothness = {given}: expected a number above 0")
    return float("inf") if given is None else float(given)


class _FunctionNode(Node):
    def __init__(self, config, x, *place, **more):
        self._x = _vector(x)
        self._open(config, self._x, *place, **more)

    def evaluate(self, fun, x):
        """Evaluates fun wherever the node needs it. At the end, x is the minimum."""
        import numpy

        while True:
            both = fun(x.copy())
            if numpy.isscalar(both):
                raise Refused("fun returned one number; return (value, gradient), or pass jac=")
            value, gradient = both
            gradient = numpy.ascontiguousarray(gradient, x.dtype)
            if gradient.shape != x.shape:
                raise Refused(f"the gradient has shape {gradient.shape}, but x has {x.shape}")
            held = _vector(gradient, self._kind, writable=False)
            self._check(library.starling_answer(self._node, float(value), held.address))
            self._in_flight = held
            try:
                self._wait(self._x)
            except Ended:
                return
            except (Lost, RuntimeError):  # with these two, x is still a result
                if self.stats()["status"] not in ("incomplete", "unconfirmed"):
                    raise
                return


# These modules need the names above.
from . import _bounds, _graph_settings, _graph_watch, _neighbors  # noqa: E402
from ._graph import Graph  # noqa: E402
from ._local_cluster import LocalNode, NodeFailed, run  # noqa: E402
from ._site.result import Fit  # noqa: E402
from ._site.site import Site  # noqa: E402

Graph.__module__ = LocalNode.__module__ = NodeFailed.__module__ = __name__
Fit.__module__ = Site.__module__ = __name__
