"""Connects the Trainer of Lightning to a mesh (docs/pytorch.md).

    Trainer(devices=1, callbacks=[starling.lightning.StarlingCallback(every=20)])
"""

import sys
from typing import TYPE_CHECKING, Any

from . import Refused
from .torch import attach

# Lightning has two packages, and each accepts only its own callbacks.
if not TYPE_CHECKING and "pytorch_lightning" in sys.modules and "lightning" not in sys.modules:
    from pytorch_lightning import Callback
else:
    from lightning.pytorch import Callback


class StarlingCallback(Callback):
    """Calls attach() with these arguments when the training begins, and close() when it ends.

    `start` is 0 by default: all processes begin with the model of node 0, as with DDP, unless
    another one has a later checkpoint.

    node  the result of attach(), from the beginning of the training on
    """

    def __init__(self, config: Any = None, **options: Any) -> None:
        self._config = config
        self._options: dict[str, Any] = {"start": 0, **options}
        self._last_step = float("inf")
        self.node: Any = None

    def on_train_start(self, trainer: Any, module: Any) -> None:
        if trainer.world_size > 1 and self._options.get("id") is None:
            raise Refused(f"Lightning already averages each gradient over {trainer.world_size} "
                          "processes; call starling.torch.hide_launcher() and pass devices=1")
        count = len(trainer.optimizers)  # Lightning counts the steps of all of them
        own = trainer.global_step // count  # of a checkpoint
        self.node = attach(module, trainer.optimizers, self._config, **self._options, steps=own)
        self._last_step = float("inf")
        if self.node.joined_state is None and self.node.optimizer_steps <= own:
            self.node.optimizer_steps = own
        elif trainer.max_steps > 0:
            self._last_step = trainer.max_steps // count
        elif trainer.estimated_stepping_batches > 0:
            self._last_step = trainer.estimated_stepping_batches

    def on_train_batch_end(self, trainer: Any, *_: Any) -> None:
        """A process that has joined ends with the others, although Lightning counts from 0."""
        if self.node.optimizer_steps >= self._last_step:
            trainer.should_stop = True

    def on_train_end(self, trainer: Any, module: Any) -> None:
        self.node.close()

    def on_exception(self, trainer: Any, module: Any, exception: BaseException) -> None:
        if self.node is not None:
            self.node.close(leave=True)
