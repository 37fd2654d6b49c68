"""Makes the epochs of a framework those of the job, for the callbacks with share_epochs.

A framework plans for one host: an epoch has so many batches, and the training so many steps. Hosts
with other batches plan other numbers, so no count of steps can tell them where the job is. The
claimed samples can (sampler.py). So the loader of each host ends when the job has read its epoch,
and a *position* converts the samples of the others into steps of this host:

    1,000 samples, a batch of 10; this host has made 20 steps, and the others have read 300 samples
    position = 20 + 300 / 10 = 50, of 100 steps per epoch

For a host that is alone, this is its count of steps, so it trains as it would without Starling.

With others, its share of an epoch ends anywhere inside a batch. A model may fail on a size that it
never sees alone, as batch normalization does on one sample. So that batch waits for the next
epoch. After the last one, repeated samples fill it.
"""

import collections
import itertools
import math
import random
from collections.abc import Iterator, Sequence
from typing import Any

import torch

from ... import Refused
from .data_order import samplers_in
from .sampler import EpochSampler


def _batch_sampler_in(loaders: Sequence[Any], ranks: int) -> Any:
    """Errors: Refused."""
    data = torch.utils.data
    owners = [one for loader in loaders for one in samplers_in(loader)
              if isinstance(one, data.BatchSampler) and hasattr(one, "sampler")
              and not hasattr(one, "batch_sampler")]  # Accelerate wraps it for several ranks
    if len(owners) == 1 and isinstance(owners[0].sampler, SharedEpochs):  # of an earlier training
        owners[0].sampler.restore_sampler()
    old: Any = owners[0].sampler if len(owners) == 1 else None
    replicas = getattr(old, "num_replicas", 1)
    wrapped = getattr(getattr(old, "dataset", None), "_sampler", old)  # by Lightning, for DDP
    plain = (data.RandomSampler, data.SequentialSampler, data.DistributedSampler)
    if not (isinstance(old, plain) and isinstance(wrapped, plain)) or replicas > ranks \
            or len(old) < len(loaders[0].dataset) // replicas:
        raise Refused("share_epochs needs one loader with batches, whose sampler is a plain one of "
                      "PyTorch over the whole data set; for another sampler or a stream, pass "
                      "`total` instead")
    return owners[0]


class SharedEpochs:
    """Takes the place of the sampler in a loader. Each iteration lasts for one epoch of the job.

    is_endless  an iteration has its full length instead, and goes on into the next epoch
    """

    def __init__(self, sampler: EpochSampler, size: int) -> None:
        self.sampler, self.size, self.is_endless = sampler, size, False
        self._owner: Any = None  # the batch sampler
        self._replaced: Any = None
        self._length = self._batch = self._least_batch = 1
        self._rest: Iterator[int] | None = None  # of the present epoch
        self._ahead: collections.deque[int] = collections.deque()
        self._given = 0  # in this iteration

    def replace_sampler_of(self, owner: Any) -> None:
        self._length, self._batch = len(owner.sampler), owner.batch_size
        self._least_batch = owner.batch_size if owner.drop_last else 1
        self._owner, self._replaced, owner.sampler = owner, owner.sampler, self

    def restore_sampler(self) -> None:
        """After the last epoch, the loader would be empty for any further use."""
        self._owner.sampler = self._replaced

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[int]:
        self._given = 0
        if self._rest is None:
            self._rest = self.sampler.one_epoch()
            if self._owner.drop_last:
                self._ahead.clear()
        while size := self._size_at(self._given):
            for _ in range(size):
                self._given += 1
                yield self._ahead.popleft()

    def _size_at(self, begin: int) -> int:
        """Of the batch that begins after so many indices of this iteration; 0: there is none."""
        self._has(begin + self._batch)  # to notice the end of the epoch
        size = min(self._batch, self._length - begin)
        return size if size >= self._least_batch and self._has(begin + size) else 0

    def _has(self, count: int) -> bool:
        """Whether this iteration can have so many indices."""
        while self._rest is not None and self._given + len(self._ahead) < count:
            before = len(self._ahead)
            self._ahead.extend(itertools.islice(self._rest, 1))
            if len(self._ahead) == before:
                is_over = self.sampler.is_over()
                self._rest = self.sampler.one_epoch() if self.is_endless and not is_over else None
                if is_over and not self._owner.drop_last:
                    self._fill_last_batch()
        return self._given + len(self._ahead) >= count

    def _fill_last_batch(self) -> None:
        count, taken = self._given + len(self._ahead), set(self._ahead)
        drawn = random.Random(sum(taken)).sample(range(self.size), min(self._batch, self.size))
        others = [index for index in drawn if index not in taken]
        self._ahead.extend(others[:max(min(-count % self._batch, self._length - count), 0)])

    def ends_after(self, batches: int) -> bool:
        """Whether this iteration has no further batch."""
        return not self._size_at(batches * self._batch)


def share_epochs(node: Any, loaders: Sequence[Any], ranks: int, epochs: float = math.inf,
                 earlier: SharedEpochs | None = None) -> SharedEpochs:
    """Replaces the sampler in the loader of a framework. Errors: Refused."""
    owner = _batch_sampler_in(loaders, ranks)
    old, size = owner.sampler, len(loaders[0].dataset)
    if earlier is None or earlier.size != size:
        earlier = SharedEpochs(node.sampler(size, epochs, rank=getattr(old, "rank", 0),
                                            ranks=getattr(old, "num_replicas", 1)), size)
    earlier.replace_sampler_of(owner)
    return earlier
