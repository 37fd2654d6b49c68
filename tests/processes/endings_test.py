#!/usr/bin/env python3
"""A program or its framework changes the model itself: by a checkpoint, an average or a thaw."""

import copy
import itertools
import logging
import os
import random
import time
import types
import unittest
import warnings
from unittest import mock

import torch_environment

torch_environment.enter()

import starling.torch  # noqa: E402 (in the Python that has torch)
import torch  # noqa: E402
from attach_open_test import Hosts, tell  # noqa: E402
from frameworks_test import LIGHTNING, require, wait_for  # noqa: E402
from harness import run  # noqa: E402
from starling._speeds import Measured  # noqa: E402
from starling._torch.loop.shared_epochs import SharedEpochs  # noqa: E402
from starling._torch.mixing import slices  # noqa: E402
from torch.utils.data import BatchSampler, DataLoader  # noqa: E402
from torch_jobs import network, refusal, sgd, train, values  # noqa: E402


def listen():
    said, handler = [], logging.Handler()
    handler.emit = lambda record: said.append(record.getMessage())
    logging.getLogger("starling").addHandler(handler)
    return said


def meet(node, stage, me):
    tell(f"{stage}-{me}")
    wait_for(node, lambda: os.path.exists(f"{stage}-{1 - me}"))


class Jumps(Hosts):
    """Two hosts have the gain 1.1, and each step adds 0.01 to each value."""

    def pair(self, work, has_slices):
        def host(me):
            if has_slices:
                slices.LARGE, slices._MOST_SHARE, slices._BYTES_THAT_ALWAYS_FIT = 0, 4, 0
            model = torch.nn.ParameterList([torch.zeros(1 << 12)])
            optimizer, weight = sgd(model, 0.01), Measured(1.0)
            weight.gain = 1.1

            def steps(count):
                for _ in range(count):
                    model[0].grad = -torch.ones(1 << 12)
                    optimizer.step()
                    time.sleep(0.002)

            with self.attach(("first", "second")[me], model, optimizer, weight="speed") as node:
                node._api.weight_by_speed = lambda: weight
                meet(node, "there", me)
                work(me, model[0], steps, node)
            return model[0].detach()

        self.setUp()
        return self.run_all(2, host)

    def test_steps_get_the_gain_but_a_jump_between_them_does_not(self):
        def work(me, values, steps, _):
            steps(300)
            if me:
                getattr(values, way).add_(100) if way == "data" else values.detach().add_(100)
            steps(300)

        for way, has_slices in itertools.product(("data", "detach"), (False, True)):
            for result in self.pair(work, has_slices):  # with a gain on the jump: 61.6
                self.assertTrue(56.2 < result.min() <= result.max() < 56.7, (way, result))

    def test_close_keeps_a_checkpoint_that_all_have_loaded(self):
        def work(me, values, steps, _):
            steps(100 if me else 5)
            values.data.copy_(saved)

        saved = torch.randn(1 << 12)
        for has_slices in False, True:
            self.assert_close(self.pair(work, has_slices), [saved, saved], 0)


class Mistakes(Hosts):
    def test_an_interrupted_cell_is_told_how_to_run_again(self):
        def work():
            first = self.attach("first", model := network(), sgd(model))
            text = refusal(self.attach, "first", model, sgd(model))
            first.close(leave=True)
            with self.attach("first", model, optimizer := sgd(model)):
                train(model, optimizer, 0, range(3))
            return text

        self.assertIn("close(leave=True)", self.start(work)())

    def test_the_status_does_not_call_a_gossiping_member_outside(self):
        def work(me):
            def status():
                train(model, optimizer, 0, [0])
                return run("starling", "status", f"disk-{name}-{os.getpid()}").stdout

            name, model = ("first", "second")[me], network()
            with self.attach(name, model, optimizer := sgd(model)) as node:
                meet(node, "there", me)
                if me:
                    wait_for(node, lambda: "membership: running without a view" in status())
                meet(node, "seen", me)

        self.run_all(2, work)


class Batches(unittest.TestCase):
    def test_any_share_of_the_epochs_gives_only_sizes_of_one_process_and_loses_little(self):
        for seed in range(500):
            draw = random.Random(seed)
            size, batch, drops = draw.randint(1, 40), draw.randint(1, 9), draw.random() < 0.3
            shares = [draw.sample(range(size), draw.choice([size, draw.randint(0, size)]))
                      for _ in range(4)]
            left, owner = list(shares), BatchSampler(range(size), batch, drops)
            usual = {len(one) for one in owner}
            epochs = SharedEpochs(types.SimpleNamespace(
                one_epoch=lambda: iter(left.pop(0)), is_over=lambda: not left), size)
            epochs.replace_sampler_of(owner)
            seen = []
            for _ in shares:
                batches = iter(owner)
                for k, one in enumerate(batches, 1):
                    seen.append(one)
                    if seed % 2 and epochs.ends_after(k):  # Lightning then asks for no further one
                        break
            self.assertEqual(left, [], seed)
            self.assertLessEqual({len(one) for one in seen}, usual, seed)
            given, got = sum(shares, []), sum(seen, [])
            if not drops:
                self.assertLess(abs(len(got) - len(given)), batch, seed)
                self.assertEqual(got[:len(given)], given[:len(got)], seed)


class Frameworks(Hosts):
    """The second host comes when the first one has made LATE of its steps."""

    LATE = 25

    def pace(self, me, node):
        if me:
            tell("joined")
        elif node.optimizer_steps == self.LATE:
            tell("may join")
            wait_for(node, lambda: os.path.exists("joined"))
        time.sleep(0.005)

    def place(self, me):
        if me:
            self.heard("may join")
        return {"join" if me else "listen": self.address, "out": f"run-{me}",
                "set": {"local.start_limit": 180}}


class Lightning(Frameworks):
    def setUp(self):
        super().setUp()
        require(*LIGHTNING)

    def fit(self, me, callbacks, path=None, epochs=6):
        """callbacks(own) gives those that follow StarlingCallback. An epoch has 10 steps."""
        from lightning import pytorch as lightning
        pace = self.pace

        class Module(lightning.LightningModule):
            def __init__(self):
                super().__init__()
                self.backbone, self.head = network(), torch.nn.Linear(3, 1)

            def training_step(self, batch):
                pace(me, job.node)
                return (self.head(self.backbone(batch)) - 1).square().mean()

            def configure_optimizers(self):
                return sgd(self.head)

        logging.getLogger("lightning.pytorch").setLevel(logging.ERROR)
        warnings.filterwarnings("ignore", module="lightning")
        job, said = starling.lightning.StarlingCallback(**self.place(me)), listen()
        keeper = lightning.callbacks.ModelCheckpoint(f"saved-{me}", save_last=True)
        trainer = lightning.Trainer(
            max_epochs=epochs, callbacks=[job, *callbacks(lightning.callbacks), keeper],
            accelerator="cpu", logger=False, enable_progress_bar=False, enable_model_summary=False)
        trainer.fit(module := Module(), DataLoader(torch.randn(40, 6), 4), ckpt_path=path)
        saved = torch.load(f"saved-{me}/last.ckpt", weights_only=False)["state_dict"]
        return types.SimpleNamespace(model=values(module), saved=saved, said=" ".join(said),
                                     groups=len(trainer.optimizers[0].param_groups))

    def test_an_average_that_follows_the_callback_is_common_and_in_the_last_checkpoint(self):
        for callbacks in (lambda own: [own.EMAWeightAveraging(decay=0.9)],
                          lambda own: [own.StochasticWeightAveraging(0.01, 2)]):
            self.setUp()
            first, second = self.run_all(2, self.fit, callbacks)
            self.assert_one_model([first.model, second.model, first.saved, second.saved])
            self.assertNotIn("may now differ", first.said + second.said)

    def test_pruning_keeps_its_zeros(self):
        first, second = self.run_all(2, self.fit, lambda own: [own.ModelPruning(
            "random_unstructured", amount=2, use_lottery_ticket_hypothesis=False)])
        self.assert_one_model([first.model, second.model])
        self.assertEqual(sum(int((one == 0).sum()) for one in first.model.values()), 2 * 6)

    def test_a_later_change_by_the_program_is_named(self):
        def callbacks(own):
            return [own.LambdaCallback(on_train_end=lambda _, one: one.head.bias.data.normal_())]

        for host in self.run_all(2, self.fit, callbacks):
            self.assertIn("list StarlingCallback after", host.said)

    def test_a_backbone_thaws_also_on_a_host_that_has_missed_that_epoch(self):
        first, second = self.run_all(2, self.fit, lambda own: [own.BackboneFinetuning(1)])
        self.assert_one_model([first.model, second.model])
        self.assertEqual((first.groups, second.groups), (2, 2))
        self.assertFalse(torch.equal(first.model["backbone.0.bias"], network()[0].bias))

    def test_a_checkpoint_whose_state_lacks_the_backbone_keeps_its_progress(self):
        def callbacks(own):
            return [own.BackboneFinetuning(4),
                    own.ModelCheckpoint("early", save_top_k=-1, every_n_epochs=2)]

        def as_version_6():
            with mock.patch.object(starling.lightning.others, "may_unfreeze", lambda _: []):
                self.LATE = -1
                self.fit(0, callbacks, epochs=3)
            saved = torch.load("early/epoch=1-step=20.ckpt", weights_only=False)
            saved["callbacks"]["StarlingCallback"]["progress"] = 700
            torch.save(saved, "old.ckpt")

        def resumed():
            self.pace = lambda _, node: seen.append(node.progress)
            return self.fit(0, callbacks, "old.ckpt").said, seen[0]

        seen = []
        self.start(as_version_6)()
        self.assertEqual(self.start(resumed)(), ("", 700))


class Trainer(Frameworks):
    def setUp(self):
        super().setUp()
        require("transformers.trainer", "starling.transformers")

    def trainer(self, me, job, at_end=lambda model: None, **arguments):
        import transformers
        pace = self.pace

        class Model(torch.nn.Linear):
            def forward(self, x, return_loss=True):
                loss = (super().forward(x) - 1).square().mean()
                return {"loss": loss if self.training else 1 / loss}  # the first one is the best

        class Hooks(transformers.TrainerCallback):
            def on_step_end(self, *_, **__):
                pace(me, job.node)

            def on_save(self, *_, model, **__):
                vars(model).setdefault("first_saved", copy.deepcopy(values(model)))

            def on_train_end(self, *_, model, **__):
                at_end(model)

        transformers.logging.set_verbosity_error()
        rows = [{"x": row} for row in torch.randn(40, 4) / 10]
        trainer = transformers.Trainer(Model(4, 1), transformers.TrainingArguments(
            f"saved-{me}", max_steps=60, learning_rate=0.001, use_cpu=True, report_to=[],
            disable_tqdm=True, **{"save_strategy": "no", **arguments}),
            train_dataset=rows, eval_dataset=rows, callbacks=[job, Hooks()])
        trainer.remove_callback(transformers.PrinterCallback)
        return trainer

    def job(self, me):
        return starling.transformers.StarlingCallback(**self.place(me))

    def test_the_best_checkpoint_wins_although_a_latecomer_lacks_it(self):
        def work(me):
            torch.manual_seed(1)
            trainer = self.trainer(me, self.job(me), load_best_model_at_end=True, eval_steps=10,
                                   save_steps=10, eval_strategy="steps", save_strategy="steps")
            trainer.train()
            return values(trainer.model), trainer.model.first_saved

        (first, best), (second, _) = self.run_all(2, work)
        self.assert_close([first, second], [best, best], 1e-7)

    def test_a_later_change_by_the_program_is_named(self):
        def work(me):
            said = listen()
            self.trainer(me, self.job(me), lambda model: model.bias.data.normal_()).train()
            return " ".join(said)

        for said in self.run_all(2, work):
            self.assertIn("list StarlingCallback after", said)

    def test_a_second_training_gives_a_newcomer_only_its_own_scheduler(self):
        def work(me):
            trainer = self.trainer(me, self.job(me))
            if not me:
                self.LATE = -1
                trainer.train()
                kept, self.LATE = trainer.lr_scheduler, 25  # as long as the collector has not run
            trainer.train()
            return trainer.lr_scheduler.last_epoch, me or kept.last_epoch

        self.assertEqual(self.run_all(2, work), [(60, 60), (60, 1)])


if __name__ == "__main__":
    unittest.main()
