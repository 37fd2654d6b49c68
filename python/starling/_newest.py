"""A job starts again, and each process has loaded its own files: the most advanced one wins."""

from collections.abc import Callable

import torch

_CHUNK = 1 << 22  # bytes in one mean; this bounds the memory

# mean(values, weight) replaces the values by their exact mean. All processes call it together.
Mean = Callable[[torch.Tensor, float], object]


def steps_of_all(own: int, me: int, nodes: int, mean: Mean) -> list[int]:
    """By id; -1 for a node that is missing."""
    table = torch.zeros(2, nodes, dtype=torch.float64, device="cpu")
    table[0, me], table[1, me] = own, 1
    mean(table, 1.0)
    return [round(steps / share) if share else -1 for steps, share in table.T.tolist()]


def broadcast(data: bytes | None, mean: Mean) -> bytearray:
    """Gives all processes the data of the one that has some. bfloat16 holds each byte exactly."""
    weight = float(data is not None)
    size = torch.tensor([len(data or b"")], dtype=torch.float64, device="cpu")
    mean(size, weight)
    result = bytearray(int(size) if data is None else data)
    for part in torch.frombuffer(result, dtype=torch.uint8).split(_CHUNK):
        values = part.to(torch.bfloat16)
        mean(values, weight)
        part.copy_(values)
    return result
