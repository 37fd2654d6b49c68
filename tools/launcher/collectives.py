"""The exact mean by all-reduce or by a server, message by message.

Each function yields rounds, and a round is a list of messages that travel at the same time. All
nodes begin with n pieces of a vector, and end with the sum over all nodes.
"""

import collections
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Message:
    sender: int
    receiver: int
    pieces: tuple[int, ...]
    adds: bool  # the receiver adds the values to its own; otherwise they replace its own


Rounds = Iterator[list[Message]]


def ring(n: int) -> Rounds:
    """Every node passes one piece on: in n - 1 rounds the sums grow, then they go around."""
    for adds, first in ((True, 0), (False, 1)):
        for t in range(n - 1):
            yield [Message(i, (i + 1) % n, ((i + first - t) % n,), adds) for i in range(n)]


def tree(n: int) -> Rounds:
    """Vectors meet in pairs until node 0 has the sum, which takes the same way back."""
    whole, distances = tuple(range(n)), [1 << k for k in range((n - 1).bit_length())]
    for b in distances:
        yield [Message(i, i - b, whole, True) for i in range(b, n, 2 * b)]
    for b in reversed(distances):
        yield [Message(i - b, i, whole, False) for i in range(b, n, 2 * b)]


def butterfly(n: int) -> Rounds:
    """Recursive doubling: partners at distance 1, 2, 4, ... exchange their sums.

    Nodes beyond the largest power of two hand their vector to a partner and wait for the result.
    """
    whole, size = tuple(range(n)), 1 << (n.bit_length() - 1)
    if n > size:
        yield [Message(i, i - size, whole, True) for i in range(size, n)]
    for k in range(size.bit_length() - 1):
        yield [Message(i, i ^ (1 << k), whole, True) for i in range(size)]
    if n > size:
        yield [Message(i - size, i, whole, False) for i in range(size, n)]


def hierarchy(n: int) -> Rounds:
    """Groups of about sqrt(n) nodes add up at their first node. These nodes exchange the sums."""
    whole, size = tuple(range(n)), math.isqrt(n)
    firsts, others = range(0, n, size), [i for i in range(n) if i % size]
    yield from filter(None, (
        [Message(i, i - i % size, whole, True) for i in others],
        [Message(i, j, whole, True) for i in firsts for j in firsts if i != j],
        [Message(i - i % size, i, whole, False) for i in others],
    ))


def server(n: int) -> Rounds:
    """Node n is a server without data: it receives all vectors and returns the sum."""
    whole = tuple(range(n))
    yield [Message(i, n, whole, True) for i in range(n)]
    yield [Message(n, i, whole, False) for i in range(n)]


COLLECTIVES: dict[str, Callable[[int], Rounds]] = {
    "all_reduce_ring": ring,
    "all_reduce_tree": tree,
    "all_reduce_butterfly": butterfly,
    "all_reduce_hierarchy": hierarchy,
    "parameter_server": server,
}


@dataclass
class Cost:
    """Of one exact mean. Amounts are in vectors."""

    rounds: int = 0
    messages: int = 0
    sent: float = 0  # by all nodes
    busiest: float = 0  # the sum over the rounds of what the busiest node sends or receives


def cost(collective: Callable[[int], Rounds], n: int) -> Cost:
    total = Cost()
    for messages in collective(n):
        load: collections.Counter = collections.Counter()
        for message in messages:
            share = len(message.pieces) / n
            load["from", message.sender] += share
            load["to", message.receiver] += share
            total.sent += share
        total.rounds += 1
        total.messages += len(messages)
        total.busiest += max(load.values())
    return total
