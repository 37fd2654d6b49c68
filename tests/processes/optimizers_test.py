#!/usr/bin/env python3
"""Every optimizer that PyTorch or Trainer offers, with each of its boolean options."""

import contextlib
import inspect
import random
import unittest
import warnings

import torch_environment

torch_environment.enter()

import torch  # noqa: E402 (in the Python that has torch)
from harness import label, scratch  # noqa: E402
from torch_jobs import Job, attach, values  # noqa: E402

STEPS, SAMPLE = 120, 2
ALONE = {"shared.topology.kind": "path"}
PAIRWISE = {"shared.synchrony.mode": "pairwise"}


def of_pytorch():
    for name, kind in inspect.getmembers(torch.optim, inspect.isclass):
        if issubclass(kind, torch.optim.Optimizer) and kind is not torch.optim.Optimizer:
            yield name, kind, {"lr": 0.01}
            for key, parameter in inspect.signature(kind).parameters.items():
                if isinstance(parameter.default, bool) or key in ("foreach", "fused"):
                    more = {"momentum": 0.9} if key == "nesterov" else {}
                    yield f"{name}, {key}", kind, {"lr": 0.01, key: not parameter.default, **more}


def of_trainer(folder):
    try:
        import transformers
        from transformers.training_args import OptimizerNames
    except ImportError:
        return
    for name in OptimizerNames:
        with contextlib.suppress(Exception):  # it needs a GPU, another package, or more arguments
            arguments = transformers.TrainingArguments(str(folder), optim=name, use_cpu=True,
                                                       learning_rate=0.01, report_to=[])
            yield f"Trainer, {name.value}", *transformers.Trainer.get_optimizer_cls_and_kwargs(
                arguments)


class Model(torch.nn.Module):
    """It has only matrices, as Muon demands."""

    def __init__(self, is_sparse):
        super().__init__()
        torch.manual_seed(1)
        self.table = torch.nn.Embedding(8, 4, sparse=is_sparse)
        self.layer = torch.nn.Identity() if is_sparse else torch.nn.Linear(4, 4, bias=False)

    def forward(self, host, seed):
        """The gradients of host 1 are ten times as large, and it wants other outputs."""
        draw = torch.Generator().manual_seed(seed)
        rows = torch.randint(8, (16,), generator=draw)
        target = (rows[:, None] - 4 * host) / 4 + 0.1 * torch.randn(16, 4, generator=draw)
        return (1 + 9 * host) * (self.layer(self.table(rows)) - target).square().mean()


def trained(case, host, around=lambda *_: contextlib.nullcontext()):
    """Returns the model, and its loss on the data of both hosts."""
    def closure():
        optimizer.zero_grad()
        loss = model(host, 2 * step + host)
        (-loss if options.get("maximize") else loss).backward()
        return loss

    _, kind, options = case
    model = Model(kind is torch.optim.SparseAdam)
    optimizer = kind(model.parameters(), **options)
    with around(model, optimizer):
        for step in range(STEPS // (10 if kind is torch.optim.LBFGS else 1)):
            if kind is torch.optim.LBFGS:
                optimizer.step(closure)
            else:
                closure()
                optimizer.step()
    return values(model), sum(model(one, 10**6).item() for one in range(2))


class Optimizers(Job):
    def check(self, cases):
        def plain(case):
            warnings.simplefilter("ignore")
            try:
                return trained(case, 0)[0]
            except Exception:  # plain PyTorch refuses it on this machine
                return None

        def alone(case):
            return trained(case, 0, lambda *both: attach(0, 1, *both, ALONE))[0]

        def pair(me, case, keys, shares):
            return trained(case, me, lambda *both: attach(me, 2, *both, keys, share_moments=shares))

        checked = 0
        for case in cases:
            with self.subTest(case[0]):
                self.setUp()
                if (expected := self.start(plain, case)()) is None:
                    continue
                checked += 1
                self.assert_close(self.start(alone, case)(), expected, 0)
                if case[1] is torch.optim.LBFGS:  # see test_lbfgs_is_named
                    continue
                losses = []
                for keys, shares in ({}, True), ({}, False), (PAIRWISE, True):
                    self.setUp()
                    models, (loss, _) = zip(*self.run_all(2, pair, case, keys, shares))
                    self.assert_one_model(models)
                    self.assertLess(loss, 100)
                    losses.append(loss)
                self.assertLess(losses[0], 1.02 * losses[1])
        self.assertGreater(checked, len(cases) / 2)

    def test_a_sample(self):
        cases = list(of_pytorch())
        self.check(random.Random(1).sample(cases, SAMPLE)
                   + [case for case in cases if case[0] in ("RMSprop, centered", "AdamW")])

    @label("slow")
    def test_all(self):
        self.check([*of_pytorch(), *of_trainer(scratch(self))])


class WithSecondModel(torch.optim.Optimizer):
    """As a schedule-free Adam, it moves z, and the model follows."""

    def __init__(self, parameters):
        super().__init__(parameters, {"betas": (0.9, 0.9), "eps": 1e-8})

    @torch.no_grad()
    def step(self):
        for one in self.param_groups[0]["params"]:
            state = self.state[one] = self.state[one] or {"z": one.clone(), "exp_avg_sq": 0 * one}
            state["exp_avg_sq"].lerp_(one.grad.square(), 0.1)
            one.lerp_(state["z"].sub_(0.01 * one.grad), 0.5)


class StatesOfOtherKinds(Job):
    def test_a_second_model_is_named_and_its_state_stays_untouched(self):
        def work(me):
            model = torch.nn.ParameterList([torch.ones(3)])
            optimizer = WithSecondModel(model.parameters())
            with self.assertLogs("starling") as logs, attach(me, 2, model, optimizer):
                for _ in range(100):
                    model[0].grad = torch.full((3,), 1.0 + me)
                    optimizer.step()
            self.assertRegex(str(logs.output), "second model.*optimizer.eval")
            return optimizer.state[model[0]]["exp_avg_sq"].mean().item()

        torch.testing.assert_close(self.run_all(2, work), [1.0, 4.0], rtol=1e-3, atol=0)

    def test_lbfgs_is_named(self):
        def work():
            model = Model(False)
            with self.assertLogs("starling") as logs:
                attach(0, 1, model, torch.optim.LBFGS(model.parameters()), ALONE).close()
            return str(logs.output)

        self.assertIn("may diverge with several hosts", self.start(work)())

    def test_a_moment_that_a_host_lacks_has_no_weight(self):
        """Host 1 trains the first tensor with SGD. All squares of gradients are 1, or 9 there."""
        def work(me, keys):
            model = torch.nn.ParameterList(torch.zeros(2000) for _ in range(2))
            adam = torch.optim.Adam(list(model)[me:], 1e-4, (0.9, 0.99))
            optimizers = [torch.optim.SGD(list(model)[:1], 0)] * me + [adam]
            with attach(me, 2, model, optimizers, keys) as node:
                for step in range(300):
                    for one in model:
                        one.grad = torch.full_like(one, 1 + 2 * me)
                    for optimizer in optimizers:
                        optimizer.step()
                    node.mean(0)
            return [adam.state[one]["exp_avg_sq"].mean().item() / (1 - 0.99**300)
                    for one in list(model)[me:]]

        for keys in {}, PAIRWISE:
            self.setUp()
            (only_here, shared), _ = self.run_all(2, work, keys)
            self.assertAlmostEqual(only_here, 1, delta=0.03)
            self.assertGreater(shared, 2)


if __name__ == "__main__":
    unittest.main()
