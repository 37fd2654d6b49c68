"""Connects the Trainer of Hugging Face Transformers to a cluster (docs/pytorch.md).

    Trainer(model, ..., callbacks=[starling.transformers.StarlingCallback(total=9000)])
"""

import pathlib
import traceback
import types
from typing import Any

import torch
from transformers import Trainer, TrainerCallback

from . import Refused
from ._callback import CallbackRun, checked_total
from ._torch.log import say
from ._torch.loop.data_order import reseed


def _checkpoint_of(args: Any, state: Any) -> pathlib.Path:
    return pathlib.Path(args.output_dir, f"checkpoint-{state.global_step}")


def _file_in(checkpoint: pathlib.Path, node: int | str) -> pathlib.Path:
    return checkpoint / f"starling-{node}.pt"


def _saved_state(args: Any, state: Any, node: int | None) -> Any:
    """Trainer does not tell a callback from which folder it has resumed."""
    given = args.resume_from_checkpoint
    for folder in (given, _checkpoint_of(args, state)):
        if state.global_step > 0 and isinstance(folder, (str, pathlib.Path)):
            name = _file_in(pathlib.Path(), "*" if node is None else node).name
            if files := list(pathlib.Path(folder).glob(name)):
                newest = max(files, key=lambda file: file.stat().st_mtime)
                return torch.load(newest, map_location="cpu", weights_only=True, mmap=True)
    return None


class _Losses:
    """Trainer divides its sums of losses by counts of steps, which a join has moved to `first`.

    No call of a callback reaches these sums, so this uses private members of the calling Trainer.
    """

    def __init__(self, first: int) -> None:
        callers = (frame.f_locals.get("self") for frame, _ in traceback.walk_stack(None))
        self._trainer: Any = next((one for one in callers if isinstance(one, Trainer)),
                                  types.SimpleNamespace(_total_loss_scalar=0.0))  # another loop
        self._trainer._globalstep_last_logged = self._first = first
        self._added = 0.0
        if hasattr(self._trainer, "_initial_global_step"):  # a newer Trainer counts from there
            self._trainer._initial_global_step, self._first = first, 0

    def fill(self, steps: int) -> None:
        """For `train_loss`, the steps of other hosts get the mean loss of this one."""
        trainer = self._trainer
        own = trainer._total_loss_scalar - self._added + float(getattr(trainer, "_tr_loss", 0))
        added = own * self._first / max(steps - self._first, 1)
        trainer._total_loss_scalar += added - self._added
        self._added = added


class StarlingCallback(TrainerCallback):
    """Calls attach() with these arguments when the training begins, and close() when it ends.

    `start` is 0 by default: all processes begin with the model of node 0, as with DDP, unless
    another one has a later checkpoint.

    total   the training ends when all hosts together have made so many steps; give Trainer the same
            number as max_steps
    reseed  True: each process gets its own seed in the global generators and in the samplers.
            False: all seeds stay. None: as True with `total` or in an open job. Otherwise only the
            shuffling samplers of PyTorch and the frameworks get one, and a warning says so.
    share_epochs  all hosts together read each sample once per epoch, as with node.sampler().
            `total` is by default the number of steps that Trainer has planned.
    node    the result of attach(), once the training has begun. It has is_chief, passed() and
            stop(), which ends the training on all hosts.

    Each checkpoint gets a file with node.state_dict(). Each process reports the loss whenever
    Trainer logs it. With `total`, the scheduler follows the progress of the job.
    """

    def __init__(self, config: Any = None, *, total: float | None = None,
                 reseed: bool | None = None, share_epochs: bool = False, **options: Any) -> None:
        self._shares_epochs = share_epochs
        self._config, self._total, self._reseed = config, checked_total(total), reseed
        self._options: dict[str, Any] = {"start": 0, **options}
        self._shares_folder = False
        self._run: CallbackRun | None = None  # during the training
        self._losses: _Losses | None = None  # if global_step has moved
        self.node: Any = None

    def on_init_end(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        args.ignore_data_skip |= self._shares_epochs  # or Trainer claims batches to skip them

    def on_train_begin(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if self._shares_epochs and state.global_step and not args.ignore_data_skip:
            raise Refused("share_epochs needs ignore_data_skip=True in TrainingArguments to resume")
        run = CallbackRun("Trainer", args.world_size, parts["model"], parts["optimizer"],
                          self._config, self._options, steps=state.global_step, total=self._total,
                          limit=state.max_steps, saved=lambda node: _saved_state(args, state, node),
                          reseed=self._reseed, shares_epochs=self._shares_epochs)
        self._run, self.node = run, run.node
        has_moved = state.global_step != self.node.optimizer_steps
        self._losses = _Losses(self.node.optimizer_steps) if has_moved else None
        state.global_step = self.node.optimizer_steps
        if run.order.reseeds:  # Trainer may still restore the global generators from its checkpoint
            reseed(run.order.seed)
        run.change_order([parts["train_dataloader"]], has_own_generator=run.has_moved)
        run.order.begin_epoch(state.global_step)

    def on_step_begin(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        assert self._run
        self._run.follow(parts["lr_scheduler"])

    def on_step_end(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if self._run and self._run.is_done():  # as Trainer does at max_steps
            control.should_training_stop = True
            control.should_save |= args.save_strategy == "steps"
            control.should_evaluate |= args.eval_strategy == "steps" \
                and args.eval_delay <= state.global_step

    def on_epoch_end(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if self._losses:  # this is the last call before Trainer computes train_loss
            self._losses.fill(state.global_step)

    def on_log(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if self._run and isinstance(loss := (parts.get("logs") or {}).get("loss"), float):
            self._run.report(loss)

    def on_save(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        if self._run and (saved := self._run.state()):
            file = _file_in(_checkpoint_of(args, state), self.node.id)
            file.parent.mkdir(parents=True, exist_ok=True)
            torch.save(saved, file.with_suffix(".new"))
            file.with_suffix(".new").replace(file)
            if not self._shares_folder and len(list(file.parent.glob("starling-*.pt"))) > 1:
                self._shares_folder = True
                say("several replicas write their checkpoints to one output_dir, and overwrite "
                    "each other's optimizer; give each a folder of its own")

    def on_train_end(self, args: Any, state: Any, control: Any, **parts: Any) -> None:
        self._run = self._losses = None
        self.node.close()
