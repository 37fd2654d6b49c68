"""Connects the Trainer of Hugging Face Transformers to a mesh (docs/pytorch.md).

    Trainer(model, ..., callbacks=[starling.transformers.StarlingCallback(every=20)])
"""

from typing import Any

from transformers import TrainerCallback

from . import Refused
from .torch import attach


class StarlingCallback(TrainerCallback):
    """Calls attach() with these arguments when the training begins, and close() when it ends.

    `start` is 0 by default: all processes begin with the model of node 0, as with DDP, unless
    another one has a later checkpoint.

    node  the result of attach(), from the beginning of the training on
    """

    def __init__(self, config: Any = None, **options: Any) -> None:
        self._config = config
        self._options: dict[str, Any] = {"start": 0, **options}
        self.node: Any = None

    def on_train_begin(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if args.world_size > 1 and self._options.get("id") is None:
            raise Refused(f"Trainer already averages each gradient over {args.world_size} "
                          "processes; call starling.torch.hide_launcher() first in the program")
        self.node = attach(parts["model"], parts["optimizer"], self._config, **self._options,
                           steps=state.global_step)  # of a checkpoint
        if self.node.joined_state is None and self.node.optimizer_steps <= state.global_step:
            self.node.optimizer_steps = state.global_step
        else:
            state.global_step = self.node.optimizer_steps  # so that it ends with the others

    def on_train_end(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        self.node.close()
