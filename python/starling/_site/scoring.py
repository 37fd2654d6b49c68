"""The test figures of the rows of all sites. consensus/descent/scoring.h finds them."""

import ctypes
import json
import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np

from .._library import library
from .calls import answer_of


def test_figures(add: Callable[[Any], Any], limits: tuple[int, int], kind: str,
                 keys: Mapping[str, float], classes: Sequence[str],
                 **arrays: Any) -> dict[str, Any]:
    """add: the sums over the sites. limits: of rows and cells. arrays: scores, label and weight."""
    kept = {name: np.ascontiguousarray(values, np.float64) for name, values in arrays.items()}
    handle = library.starling_site_new()
    try:
        next_sum = answer_of(handle, "score", [values.ctypes.data for values in kept.values()],
                             arrays=list(kept), rows=len(kept["label"]), kind=kind, keys=keys,
                             classes=classes, least_rows=limits[0], least_cell=limits[1])
        while "words" in next_sum:
            words = (ctypes.c_uint64 * next_sum["words"])()
            answer_of(handle, "words", [ctypes.addressof(words)])
            words[:] = [total % 2**64 for total in add(list(words))]
            next_sum = answer_of(handle, "totals", [ctypes.addressof(words)])
    finally:
        library.starling_site_free(handle)
    return dict(json.loads(next_sum["figures"], object_hook=lambda found: {
        key: math.nan if value is None else value for key, value in found.items()}))
