"""Levels that a training has not seen. node/data/loaders/column_reader.cc has the same rule."""

from collections.abc import Sequence
from typing import Any

from .. import Refused
from .calls import log

_ENOUGH_ROWS, _MOST_SHOWN = 10, 10


def note_new_levels(column: str, example: Any, is_new: Any, levels: Sequence[Any], effect: str,
                    accept: Sequence[str]) -> None:
    """is_new: for each row. Errors: Refused if most rows have such a level."""
    rows = int(is_new.sum())
    note = (f"column {column!r} has a level that the training has not seen in {rows} "
            f"row{'s' * (rows > 1)}, such as {example!r}")
    if (2 * rows > len(is_new) >= _ENOUGH_ROWS
            and not {"new_levels", f"new_levels={column}"}.intersection(accept)):
        raise Refused(f"{note}: write the levels as in the training, which had "
                      f"{list(levels[:_MOST_SHOWN])}; if they are new, set "
                      f"accept={f'new_levels={column}'!r}")
    log.warning("starling: %s; such a level %s [new_levels]", note, effect)
