"""What attach() chooses unless the user does. docs/internals/benchmarks.md measures it."""

from collections.abc import Mapping
from typing import NamedTuple


class Defaults(NamedTuple):
    every: int = 1
    fragments: int = 1
    overlap: bool = False
    keys: Mapping[str, object] = {}


_SLOW_AND_WAITING = Defaults(4, 2, True, {"shared.compression.codec": "sparse",
                                          "shared.compression.keep": 0.05,
                                          "shared.compression.bits": 1})
# close() sends whole models. On a narrow line, TCP may then starve one connection for a minute. Its
# edge would count as dead, and the mean would begin again each time. So links that have been this
# slow get more grace. That delays no mix, because pairwise gossip does not wait for a silent host.
_SLOW_AND_PAIRWISE = Defaults(keys={"shared.compression.codec": "lattice", "local.grace_max": 300})


def defaults_for(slow_links: bool, is_pairwise: bool) -> Defaults:
    if not slow_links:
        return Defaults()
    return _SLOW_AND_PAIRWISE if is_pairwise else _SLOW_AND_WAITING
