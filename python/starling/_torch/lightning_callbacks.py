"""Those of Lightning's own callbacks that change the model. A program may list them in any order.

They are found by the names of their classes, which covers both packages of Lightning, and versions
that lack some of them.
"""

import functools
from collections.abc import Sequence
from typing import Any

SWA = "StochasticWeightAveraging"


def of_kinds(callbacks: Sequence[Any], *names: str) -> list[Any]:
    return [one for one in callbacks if any(kind.__name__ in names for kind in type(one).__mro__)]


def may_unfreeze(trainer: Any) -> list[Any]:
    """The parameters that are frozen now, but perhaps not until the end."""
    module = trainer.lightning_module
    found: dict[int, Any] = {}
    for tuner in of_kinds(trainer.callbacks, "BaseFinetuning"):
        part = module.backbone if type(tuner).__name__ == "BackboneFinetuning" else module
        found |= {id(one): one for one in part.parameters()
                  if one.is_floating_point() and one.element_size() > 1 and not one.requires_grad}
    return list(found.values())


def begin_epoch(trainer: Any, *kinds: str) -> None:
    """For an epoch that this host skips. It may be the one that unfreezes a layer."""
    for one in of_kinds(trainer.callbacks, "BaseFinetuning", *kinds):
        one.on_train_epoch_start(trainer, trainer.lightning_module)


def begin_averages(trainer: Any) -> None:
    """A callback that averages weights has copied the model that this process has built. Without
    any update, as on a host that comes late, it would write that untrained model back."""
    for one in of_kinds(trainer.callbacks, SWA):
        one._accumulate_grad_batches = trainer.accumulate_grad_batches  # its end restores this
        if not one._init_n_averaged:
            _give_model(trainer, one._average_model)
    for one in of_kinds(trainer.callbacks, "WeightAveraging"):
        if not one._average_model.n_averaged:
            _give_model(trainer, one._average_model.module)


def end_averages(trainer: Any) -> None:
    """Later validations and checkpoints take the average, so it must be the common model, too."""
    for one in of_kinds(trainer.callbacks, "WeightAveraging"):
        _give_model(trainer, one._average_model.module)


def _give_model(trainer: Any, average: Any) -> None:
    average.load_state_dict(trainer.lightning_module.state_dict(), strict=False)


def end_early(trainer: Any, callback: Any) -> None:
    """Those that follow this callback write their last model now, before the hosts agree on it."""
    later = trainer.callbacks[trainer.callbacks.index(callback):]
    for one in of_kinds(later, "WeightAveraging", SWA, "ModelPruning"):
        one.on_train_end(trainer, trainer.lightning_module)
        one.on_train_end = functools.partial(_skip_once, one)


def score_of_model(trainer: Any, node: int) -> float | None:
    """Which hosts decide the last model. A mean of pruned ones would lose their zeros. And a host
    that has missed the last epoch of SWA has no statistics for its average."""
    if of_kinds(trainer.callbacks, "ModelPruning"):
        zeros = sum(int((one == 0).sum()) for one in trainer.lightning_module.parameters())
        return zeros + 1 / (2 + node) if zeros else None
    return 1.0 if any(one.momenta for one in of_kinds(trainer.callbacks, SWA)) else None


def _skip_once(callback: Any, *_: Any) -> None:
    del callback.on_train_end
