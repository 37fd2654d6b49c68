"""Writes the result of a mix into a model, and loses no small change if that has only 16 bits.

A bfloat16 near 1 has the spacing 1/128. A change of 0.001 would round back to the old value, in
every mix. So values are rounded up or down at random: here up with the probability 0.128. All hosts
draw the same noise, so equal values stay equal.
"""

import ctypes
import hashlib
import struct
from typing import NamedTuple

import torch

from ..._library import library

HALF = (torch.bfloat16, torch.float16)
# So many values are rounded at once. On a CPU they must fit the cache; a GPU needs few kernels.
_PIECE_ON_HOST, _PIECE_ON_DEVICE = 1 << 16, 1 << 20
_MAGNITUDE_BITS, _LARGEST_FINITE_BITS = 0x7FFFFFFF, 0x7F7FFFFF  # of float32


def _rounded(wide: torch.Tensor, dtype: torch.dtype, noise: torch.Tensor) -> torch.Tensor:
    """One of the two neighbors of each value in `dtype`. The mean over all noise is that value.

    noise  any values of int32; it gets overwritten
    """
    if dtype is torch.bfloat16:
        # A bfloat16 is the upper half of a float32. So add noise to the lower half, and keep the
        # carry.
        bits = wide.view(torch.int32)
        room = torch.rsub(bits & _MAGNITUDE_BITS, _LARGEST_FINITE_BITS).clamp_(min=0)
        torch.minimum(noise.bitwise_right_shift_(16).add_(2**15), room, out=noise)
        return noise.add_(bits).bitwise_right_shift_(16).to(torch.int16).view(dtype)
    nearest = wide.to(dtype)
    bits, near = nearest.view(torch.int16), nearest.float()
    step = (wide.abs() > near.abs()).to(torch.int16).mul_(2).sub_(1)
    gap = (bits + step).view(dtype).float().sub_(near)
    chance = (wide - near).div_(gap)  # 0 or NaN if the value is exact, or a neighbor not finite
    bits.add_(step.mul_(chance.mul_(2.0**32) > noise.float().add_(2.0**31)))
    return nearest


def _wrapped(number: int) -> int:
    """The number after it has overflowed an int32."""
    return (number + 2**31) % 2**32 - 2**31


def is_plain(vector: torch.Tensor, *dtypes: torch.dtype) -> bool:
    """Whether the C library may read and write the memory of this vector."""
    return type(vector) is torch.Tensor and vector.device.type == "cpu" \
        and vector.dtype in dtypes and vector.is_contiguous() and not vector.is_neg()


def _write_in_c(half: torch.Tensor, values: torch.Tensor, add: int, noise: int, slope: int) -> None:
    """Several times as fast as _rounded(), with the same bits (node/rounding_library.cc)."""
    assert len(values) >= len(half)
    half[:0].zero_()  # this empty write tells autograd that the tensor changes
    library.starling_write_bfloat16(
        ctypes.c_void_p(half.data_ptr()), ctypes.c_void_p(values.data_ptr()),
        values.dtype is torch.float32, ctypes.c_size_t(len(half)), ctypes.c_float(add),
        ctypes.c_uint32(noise), ctypes.c_uint32(slope))


def write_unbiased(half: torch.Tensor, values: torch.Tensor, seed: int, begin: int, *,
                   add: int = 0, offsets: torch.Tensor | None = None) -> None:
    """Copies a vector to one of a half type, or adds it `add` times, with stochastic rounding.

    The noise is a random linear function of the position, and so independent for any two values.
    It does not depend on the device, or on how a vector is divided.

    seed     equal in all processes that need equal bits, and another one in each mix
    begin    the position of the first value
    offsets  the position of each value, from `begin` on, if they have gaps
    """
    slope, offset = struct.unpack_from("<ii", hashlib.sha256(f"{seed} {add}".encode()).digest())
    if offsets is None and is_plain(half, torch.bfloat16) \
            and is_plain(values, torch.bfloat16, torch.float32):
        return _write_in_c(half, values, add, offset + slope * begin, slope)
    most = _PIECE_ON_HOST if half.device.type == "cpu" else _PIECE_ON_DEVICE
    if offsets is None:
        ramp = half.new_empty(min(len(half), most), dtype=torch.int32)
        torch.arange(len(ramp), out=ramp, device=half.device).mul_(slope)
    for first in range(0, len(half), most):
        own = half[first:first + most]
        wide = values[first:first + len(own)].float().to(own.device)
        if add:
            wide = own.float().add_(wide, alpha=add)
        if offsets is None:
            start, noise = begin + first, ramp[:len(own)]
        else:
            start, noise = begin, offsets[first:first + most].to(own.device, torch.int32) * slope
        own.copy_(_rounded(wide, own.dtype, noise + _wrapped(offset + slope * start)))


class Update(NamedTuple):
    """How values enter a model: they replace its own, or are added `add` times.

    begin, seed  as in write_unbiased()
    fraction     with 0.25, the model moves a quarter of the way to the values
    """

    begin: int = 0
    add: int = 0
    seed: int = 0
    fraction: float = 1.0

    def at(self, offset: int) -> "Update":
        """The same update for the values from this offset on."""
        return self._replace(begin=self.begin + offset)

    def apply(self, own: torch.Tensor, values: torch.Tensor,
              offsets: torch.Tensor | None = None) -> None:
        if self.fraction != 1:
            own.mul_(1 - self.fraction).add_(values.to(own.device), alpha=self.fraction)
        elif own.dtype in HALF and (self.add or values.dtype != own.dtype):
            write_unbiased(own, values, self.seed, self.begin, add=self.add, offsets=offsets)
        elif self.add:
            own.add_(values.to(own.device), alpha=self.add)
        else:
            own.copy_(values)
