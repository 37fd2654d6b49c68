"""Lets hosts that come and go share the epochs of one data set, without waiting for each other.

All hosts draw the same permutation for an epoch, and cut it into blocks. A host claims a random
block that is free as far as it knows, and tells the others all claims that it has heard of. So two
sets of claims merge by a union, in any order, and no claim is lost with its host. When all blocks
are claimed, the next epoch begins.

A block is read twice if two hosts claim it before either has heard of the other. The rest of a
block is not read if its host dies. Many small blocks make both rare.
"""

import itertools
import math
import random
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import torch

from ... import Refused
from ..._job import seed_of
from ..log import say
from .data_order import samplers_in

_MOST_BLOCKS = 1024  # their bits must fit into a note


class Claims(NamedTuple):
    """The blocks that hosts have claimed in the latest epoch of a data set of this size.

    blocks  has one bit for each block
    """

    size: int
    epoch: int = 0
    blocks: int = 0

    def as_list(self) -> list[Any]:
        return [self.size, self.epoch, f"{self.blocks:x}"]

    @staticmethod
    def of_list(items: Sequence[Any]) -> "Claims":
        return Claims(items[0], items[1], int(items[2], 16))

    def joined(self, other: "Claims") -> "Claims":
        """What two hosts know together. The claims of an earlier epoch no longer count."""
        if self.epoch != other.epoch:
            return max(self, other)
        return self._replace(blocks=self.blocks | other.blocks)


def merged(known: Mapping[int, Claims], heard: Iterable[Claims]) -> dict[int, Claims]:
    """Adds what this host has heard to the claims that it knows, which are keyed by size."""
    result = dict(known)
    for claims in heard:
        result[claims.size] = claims.joined(result.get(claims.size, claims))
    return result


class EpochSampler(torch.utils.data.Sampler):
    """The indices that this process takes from the epochs of a job. See ModelNode.sampler().

    It has no length. An iteration continues where the one before has stopped.

    epoch  that of the latest index, from 0 on
    """

    def __init__(self, size: int, epochs: float, seed: int, share: tuple[int, int], own_seed: int,
                 look: Callable[[], Any], claim: Callable[[Claims], None]) -> None:
        self._size, self._epochs, self._seed = size, epochs, seed
        self._look, self._claim = look, claim
        self._random = random.Random(own_seed)  # so all ranks of a host choose the same blocks
        self._indices = self._share_of_rank(*share)
        self.epoch = look().claims.get(size, Claims(size)).epoch

    def __iter__(self) -> Iterator[int]:
        has_read = False
        for index in self._indices:  # `yield from` would let a loader close that generator
            has_read = True
            yield index
        if not has_read and not self._look().is_stopping:
            say(f"this sampler is empty, because the job has read all {self._epochs} epochs; one "
                "loop over it lasts through all of them")

    def _share_of_rank(self, rank: int, ranks: int) -> Iterator[int]:
        """The ranks of a host take its indices in turn. All must get equally many, so the last
        indices may repeat."""
        indices = self._of_host()
        while group := list(itertools.islice(indices, ranks)):
            yield group[rank % len(group)]

    def _of_host(self) -> Iterator[int]:
        size, count = self._size, min(self._size, _MOST_BLOCKS)
        claims, order, has_said = Claims(size), None, False
        while not (status := self._look()).is_stopping:
            if status.claims.keys() - {size} and not has_said:
                has_said = True
                say(f"this sampler has {size} samples, but the job also has one with "
                    f"{min(status.claims.keys() - {size})}; only hosts with equal sizes share "
                    "their epochs")
            claims = claims.joined(status.claims.get(size, claims))
            if claims.blocks == 2**count - 1:
                claims = Claims(size, claims.epoch + 1)
            if claims.epoch >= self._epochs:
                return
            block = self._random.choice([k for k in range(count) if not claims.blocks >> k & 1])
            claims = Claims(size, claims.epoch, claims.blocks | 1 << block)
            self._claim(claims)
            if order is None or claims.epoch != self.epoch:
                generator = torch.Generator().manual_seed(seed_of(self._seed, claims.epoch))
                order = torch.randperm(size, generator=generator, device="cpu")
                self.epoch = claims.epoch
            yield from order[size * block // count:size * (block + 1) // count].tolist()


class _FixedLength:
    """A framework needs epochs of a fixed length. Each takes so many indices from the endless
    sampler."""

    def __init__(self, sampler: EpochSampler, length: int) -> None:
        self._sampler, self._length = sampler, length

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[int]:
        return itertools.islice(self._sampler, self._length)


def share_epochs(node: Any, loaders: Sequence[Any], ranks: int) -> None:
    """Replaces the sampler in the loader of a framework. Errors: Refused."""
    data = torch.utils.data
    owners = [one for loader in loaders for one in samplers_in(loader)
              if isinstance(one, data.BatchSampler) and hasattr(one, "sampler")]
    old: Any = owners[0].sampler if len(owners) == 1 else None
    if isinstance(old, _FixedLength):
        return
    replicas = getattr(old, "num_replicas", 1)
    plain = (data.RandomSampler, data.SequentialSampler, data.DistributedSampler)
    if not isinstance(old, plain) or replicas > ranks \
            or len(old) < (size := len(loaders[0].dataset)) // replicas:
        raise Refused("share_epochs needs one loader with batches, whose sampler is a plain one of "
                      "PyTorch over the whole data set")
    sampler = node.sampler(size, math.inf, rank=getattr(old, "rank", 0), ranks=replicas)
    owners[0].sampler = _FixedLength(sampler, len(old))
