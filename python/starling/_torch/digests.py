"""The checksum of a tensor, without reading a frozen base of many gigabytes again."""

import zlib

from .tensors import Slot, bytes_of, local

_SAMPLED_VALUES = 1 << 14


class KnownDigest:
    """PyTorch counts the changes of a tensor, except those through `.data`. Programs use that for
    the EMA of a teacher, which changes all values. So a sample of them must be equal, too."""

    def __init__(self, slot: Slot) -> None:
        self._slot = slot
        self._digest = 0
        self._signs: tuple[int, int] | None = None

    def _signs_now(self) -> tuple[int, int] | None:
        """None: this tensor may change at any time."""
        source = self._slot.source()
        if not self._slot.is_parameter or source.requires_grad:
            return None
        values = local(source).reshape(-1)
        sample = values[::len(values) // _SAMPLED_VALUES | 1]  # odd, so that it meets each column
        return source._version, zlib.crc32(bytes_of(sample).numpy())

    def anew(self) -> int:
        """Reads all values."""
        self._digest, self._signs = self._slot.digest(), self._signs_now()
        return self._digest

    def now(self) -> int:
        return self._digest if self._signs and self._signs == self._signs_now() else self.anew()
