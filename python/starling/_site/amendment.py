"""Adds to the files of a node what only the formula knows: warnings, names, and what to hide.

All sites make the same changes, so their models stay equal.
"""

import json
import pathlib
import re
import struct
from collections.abc import Collection, Sequence
from typing import Any

import numpy as np

from .file_names import DESCRIPTION, MODEL
from .model_file import read_model

# A node sorts the classes. So for the time of the run, a class with a declared place gets this.
RANK, RANKS = "(#{:04}) ", re.compile(r"\(#\d{4}\) ")
_ALIGNMENT = 8
_FIGURES = ("count", "percent", "mean", "deviation", "total")


def _write_model(folder: pathlib.Path, metadata: dict[str, str], tensors: dict[str, Any]) -> None:
    header: dict[str, Any] = {"__metadata__": metadata}
    body = b""
    for name, values in tensors.items():
        header[name] = {"dtype": f"F{8 * values.itemsize}", "shape": values.shape,
                        "data_offsets": [len(body), len(body) + values.nbytes]}
        body += values.tobytes()
    text = json.dumps(header, separators=(",", ":")).encode()
    text += b" " * (-len(text) % _ALIGNMENT)
    (new := folder / f"{MODEL}.new").write_bytes(struct.pack("<Q", len(text)) + text + body)
    new.replace(folder / MODEL)


def _hide_cells(metadata: dict[str, str], fit: dict[str, Any], tensors: dict[str, Any],
                names: Collection[str]) -> None:
    """names: the columns whose means count the rows of a small cell."""
    hidden = fit.setdefault("hidden", {})
    if metadata["objective"] != "cox" and tensors.pop("fit.covariance", None) is not None:
        hidden["covariance"] = ("the covariances, which count the rows of small cells; the sites "
                                "that have such cells can allow them with local.min_level_rows = 1")
    hidden["means"] = "the means of the columns, which count the rows of small cells"
    if metadata["label"] in names:
        for key in ("events", "null_deviance", "r2"):
            fit.pop(key, None)
        hidden["outcomes"] = "the counts of the label, and the figures that give them away"
    tensors.pop("training.mean", None)
    deviation = tensors.pop("training.deviation", 1.0)
    if "training.fill" in tensors:
        fill, unit = tensors["training.fill"], np.ldexp(0.5, np.frexp(deviation)[1])
        tells = [column in names or column.rpartition("[")[0] in names
                 for column in json.loads(metadata["columns"])]
        tensors["training.fill"] = np.where(tells, np.round(fill / unit) * unit + 0.0, fill)
        hidden["fill"] = "the exact means of columns with small cells; predict uses rounded ones"
    # x has the coefficients times the deviations. Now it gets them unscaled, in the order
    # of node/data/experiment/model_tensors.cc.
    x, plain = tensors["x"], tensors["coefficients"].reshape(len(tensors["intercept"]), -1)
    plain = np.append(plain.T, tensors["intercept"])[:x.size]
    tensors["x"] = plain.astype(x.dtype).reshape(x.shape)
    for site in fit.get("by_site", ()):
        if site.get("validation", {}).get("groups"):
            site["validation"]["groups"] = []
            hidden["groups"] = "groups of the validation, whose sums would give a small cell away"


def amend(folder: pathlib.Path, warnings: Sequence[str], products: Collection[str],
          hidden: Collection[str] | None, has_ranks: bool) -> None:
    """hidden: the columns whose lines to hide; None if no site has a cell that the node missed.

    With the lines of its factors, the line of a product would give all cells of the interaction.
    """
    def plain(text: str) -> str:
        return RANKS.sub("", text) if has_ranks else text

    if warnings or hidden is not None or has_ranks:
        metadata, tensors = read_model(folder)
        fit = json.loads(metadata["fit"])
        fit["warnings"] += warnings
        if hidden is not None:
            _hide_cells(metadata, fit, tensors, {*hidden, *products})
        metadata["fit"] = json.dumps(fit)
        _write_model(folder, {key: plain(text) for key, text in metadata.items()}, tensors)
    if not (path := folder / DESCRIPTION).exists():
        return
    description = json.loads(plain(path.read_text("utf-8")))
    for table in (description[part] for part in ("all", "own") if part in description):
        table["lines"] = [line for line in table["lines"] if line["name"] not in products]
        for line in table["lines"]:
            if line["name"] in (hidden or ()) and line.get("level") != "missing values":
                for key in _FIGURES:
                    line.pop(key, None)
    path.write_text(json.dumps(description) + "\n", "utf-8")
