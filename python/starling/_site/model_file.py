"""Reads model.safetensors."""

import json
import pathlib
import struct
from typing import Any

import numpy as np

from .file_names import MODEL


def read_model(folder: pathlib.Path) -> tuple[dict[str, str], dict[str, Any]]:
    """The metadata and the tensors of a linear model."""
    content = (folder / MODEL).read_bytes()
    start = 8 + struct.unpack_from("<Q", content)[0]
    header = json.loads(content[8:start])
    return header.pop("__metadata__"), {
        name: np.frombuffer(memoryview(content)[start:][slice(*entry["data_offsets"])],
                            {"F64": "<f8", "F32": "<f4"}[entry["dtype"]]).reshape(entry["shape"])
        for name, entry in header.items()}
