"""Whose model leads. The nodes use the same function (node/cluster/leader.h)."""

import ctypes
from collections.abc import Mapping, Sequence

from ._library import library

_Claim = ctypes.c_uint64 * 5


def leader_of(claims: Mapping[int, Sequence[int]]) -> int:
    """The node with the best claim: its progress, and then up to four tie-breakers.

    A process without a model claims -1. Of equal claims, the first one leads.
    """
    words = {node: _Claim(*(number + 1 for number in claim)) for node, claim in claims.items()}
    leader, *others = claims
    for node in others:
        if library.starling_second_leads(words[leader], words[node]):
            leader = node
    return leader
