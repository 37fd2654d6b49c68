#!/usr/bin/env python3
"""starling.torch with torchrun, FSDP2, Accelerate, Trainer, PEFT and Lightning."""

import importlib
import importlib.util
import json
import logging
import os
import re
import socket
import subprocess
import sys
import time
import unittest
import warnings

import torch_environment

torch_environment.enter()

import starling.torch  # noqa: E402 (in the Python that has torch)
import torch  # noqa: E402
from harness import ROOT, patience, skip, until  # noqa: E402
from torch_jobs import (Job, Replicas, attach, loss_of, network, place, sgd, train,  # noqa: E402
                        values)


def require(*modules: str) -> None:
    """Imports them before the forks."""
    for module in modules:
        if importlib.util.find_spec(module.partition(".")[0]) is None:
            in_conda = sys.executable != torch_environment.DEBIAN  # Debian has no such packages
            skip(f"{sys.executable} has no {module}" + f" (conda-forge: {module})" * in_conda)
        importlib.import_module(module)


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def as_worker(rank: int, size: int, port: int) -> None:
    """The variables of torchrun, for a worker that is alone on its host."""
    os.environ.update(RANK=str(rank), WORLD_SIZE=str(size), LOCAL_RANK="0", LOCAL_WORLD_SIZE="1",
                      MASTER_ADDR="127.0.0.1", MASTER_PORT=str(port), TORCHELASTIC_RUN_ID="none")


LOOPBACK = {"local.bind": "tcp://127.0.0.1:*", "local.grace": 30, "local.start_limit": 180}


class Torchrun(Job):
    def test_the_first_example_of_the_page_runs_inside_srun_without_any_file(self):
        page = (ROOT / "docs/pytorch.md").read_text("utf-8")
        script = re.search(r"^```python\n(.*?)^```", page, re.DOTALL | re.MULTILINE)[1]
        (self.folder / "train.py").write_text(script + """
import json
with open(f"result-{node.id}", "w") as file:
    json.dump([node.size, model.weight.tolist()[0]], file)
""", "utf-8")
        command = ["timeout", str(patience(60)), sys.executable, "-m", "torch.distributed.run",
                   "--nproc_per_node=2", "--master_addr=127.0.0.1", f"--master_port={free_port()}",
                   "--redirects=1", "--tee=1", "train.py"]  # Debian's torchrun fails without
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True,
                              env=os.environ | {"SLURM_PROCID": "0", "SLURM_NTASKS": "1"})
        self.assertEqual(done.returncode, 0, done.stderr)
        results = [json.loads((self.folder / f"result-{i}").read_bytes()) for i in range(2)]
        self.assertEqual(results[0], results[1])
        self.assertEqual(results[0][0], 2)
        for weight in results[0][1]:
            self.assertAlmostEqual(weight, 1, delta=1e-3)

    def test_workers_without_a_common_folder_meet_twice_through_the_store(self):
        def work(me, port):
            as_worker(me, 4, port)
            os.mkdir(f"host-{me}")
            os.chdir(f"host-{me}")
            model = network()
            optimizer = sgd(model)
            for steps in (range(4), range(4, 7)):  # the second time, the store has old addresses
                with starling.torch.attach(model, optimizer, every=2, set=LOOPBACK) as node:
                    train(model, optimizer, me, steps)
            return node.id, values(model)

        for me, (node, state) in enumerate(self.run_all(4, work, free_port())):
            self.assertEqual(node, me)
            self.assert_close(state, Replicas(network(), 4).run(7, 2), 1e-6)

    def test_a_torchrun_for_each_host_keeps_the_id_of_the_host(self):
        def work(worker, ports):
            host, rank = divmod(worker, 2)
            as_worker(rank, 2, ports[host])
            os.environ.update(LOCAL_RANK=str(rank), LOCAL_WORLD_SIZE="2", GROUP_RANK="0",
                              GROUP_WORLD_SIZE="1", STARLING_ID=str(host))
            starling.torch.hide_other_hosts()
            torch.distributed.init_process_group("gloo")
            model = torch.nn.parallel.DistributedDataParallel(network())
            with starling.torch.attach(model, sgd(model), **place(None, 2)) as node:
                return node.id, node.mean(float(worker))

        with socket.socket() as other:  # so that the two ports differ
            other.bind(("127.0.0.1", 0))
            ports = other.getsockname()[1], free_port()
        self.assertEqual(self.run_all(4, work, ports), [(0, 1.5)] * 2 + [(1, 1.5)] * 2)


class Shards(Job):
    def test_equal_shards_of_two_replicas_mix(self):
        if not torch.__version__ >= "2.6":
            skip(f"PyTorch {torch.__version__} has no FSDP2")
        require("torch.distributed.fsdp")

        def work(rank, port):
            as_worker(rank, 4, port)
            torch.distributed.init_process_group("gloo")
            mesh = torch.distributed.init_device_mesh("cpu", (2, 2),
                                                      mesh_dim_names=("replica", "shard"))
            model, me = network(), rank // 2
            torch.distributed.fsdp.fully_shard(model, mesh=mesh["shard"])
            optimizer = torch.optim.Adam(model.parameters(), lr=0.01)
            with starling.torch.attach(model, optimizer, every=2, set=LOOPBACK) as node:
                train(model, optimizer, me, range(5))
                with torch.no_grad():
                    model(torch.ones(6))  # FSDP2 now keeps the whole parameters
            with torch.no_grad():
                outputs = model(torch.ones(6))
            whole = {name: tensor.full_tensor() for name, tensor in model.state_dict().items()}
            return (node.id, node.size), whole, outputs

        expected = network()
        expected.load_state_dict(
            Replicas(network(), 2, lambda m: torch.optim.Adam(m.parameters(), lr=0.01)).run(5, 2))
        for rank, (node, whole, outputs) in enumerate(self.run_all(4, work, free_port())):
            self.assertEqual(node, (rank // 2, 2))
            self.assert_close(whole, values(expected), 1e-5)
            self.assert_close(outputs, expected(torch.ones(6)).detach(), 1e-5)


def fit_with_trainer(me, steps, options, after_step=lambda node: None, resume=None, **more):
    """Trains LoRA adapters, which differ at the start. Returns the model, its node, and the number
    of steps that this process has made."""
    import peft
    import transformers

    class Counter(transformers.TrainerCallback):
        steps = 0

        def on_step_end(self, *_, **__):
            self.steps += 1
            after_step(callback.node)

    transformers.logging.set_verbosity_error()
    torch.manual_seed(1)
    base = transformers.GPT2LMHeadModel(transformers.GPT2Config(
        vocab_size=2000, n_positions=8, n_embd=64, n_layer=2, n_head=2))
    torch.manual_seed(me)
    model = peft.get_peft_model(base, peft.LoraConfig(r=16, fan_in_fan_out=True))
    rows = [{"input_ids": row, "labels": row} for row in torch.randint(2000, (60, 8))]
    callback, counter = starling.transformers.StarlingCallback(**options), Counter()
    arguments = transformers.TrainingArguments(
        f"trainer-{me}", max_steps=steps, per_device_train_batch_size=2, use_cpu=True,
        learning_rate=0.01, report_to=[], disable_tqdm=True, **{"save_strategy": "no", **more})
    trainer = transformers.Trainer(model, arguments, train_dataset=rows,
                                   callbacks=[callback, counter])
    trainer.remove_callback(transformers.PrinterCallback)
    trainer.train(resume_from_checkpoint=resume)
    assert trainer.lr_scheduler.get_last_lr() == [0, 0], "the schedule ends with the last step"
    return model, callback.node, counter.steps


def fit_with_lightning(me, steps, options, after_step=lambda node: None, resume=None, save_at=None,
                       **more):
    """As fit_with_trainer(), for the network of the oracle."""
    from lightning import pytorch as lightning

    class Module(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.network = network(seed=1 + me)

        def training_step(self, batch, index):
            return loss_of(self.network, me, self.global_step)

        def on_train_batch_end(self, *_):
            after_step(callback.node)
            if self.global_step == save_at:
                trainer.save_checkpoint(f"lightning-{me}.ckpt")

        def configure_optimizers(self):
            return sgd(self)

    logging.getLogger("lightning.pytorch").setLevel(logging.ERROR)
    warnings.filterwarnings("ignore", module="lightning")
    module, callback = Module(), starling.lightning.StarlingCallback(**options)
    trainer = lightning.Trainer(accelerator="cpu", max_steps=steps, barebones=True,
                                callbacks=[callback], **{"devices": 1, **more})
    trainer.fit(module, torch.utils.data.DataLoader(range(2 * steps)), ckpt_path=resume)
    return module.network, callback.node, trainer.global_step


TRAINER = ("transformers.trainer", "transformers.models.gpt2.modeling_gpt2", "peft",
           "starling.transformers")
LIGHTNING = ("lightning.pytorch", "starling.lightning")


class Frameworks(Job):
    def test_accelerate_mixes_only_after_steps_that_it_has_made(self):
        require("accelerate")
        from accelerate import Accelerator

        def work(me):
            accelerator = Accelerator(cpu=True, gradient_accumulation_steps=2)
            model = network()
            model, optimizer = accelerator.prepare(model, sgd(model))
            with attach(me, 2, model, optimizer) as node:
                for batch in range(10):
                    with accelerator.accumulate(model):
                        accelerator.backward(loss_of(model, me, batch // 2))
                        optimizer.step()
                        optimizer.zero_grad()
                return node.step, values(model)

        for mixes, state in self.run_all(2, work):
            self.assertEqual(mixes, 5)
            self.assert_close(state, Replicas(network(), 2).run(5, 1), 1e-6)

    def test_trainer_under_torchrun_mixes_only_the_adapters_of_peft(self):
        require(*TRAINER)

        def work(me, port):
            as_worker(me, 2, port)
            starling.torch.hide_launcher()
            model, node, _ = fit_with_trainer(me, 21, {"every": 2, "set": LOOPBACK})
            trainable = 4 * sum(p.numel() for p in model.parameters() if p.requires_grad)
            return values(model), node.stats()["bytes_sent"] / 10 / trainable

        states, ratios = zip(*self.run_all(2, work, free_port()))
        self.assert_one_model(states)
        self.assertEqual([bool(tensor.any()) for name, tensor in states[0].items()
                          if "lora_B" in name], [True, True])
        self.assertLess(max(ratios), 2)

    def test_lightning_under_torchrun_begins_with_the_model_of_node_0(self):
        require(*LIGHTNING)

        def work(me, port):
            as_worker(me, 2, port)
            starling.torch.hide_launcher()
            return values(fit_with_lightning(me, 7, {"every": 3, "set": LOOPBACK})[0])

        for state in self.run_all(2, work, free_port()):
            self.assert_close(state, Replicas(network(), 2).run(7, 3), 1e-6)

    def in_two_hosts(self, fit):
        """The models of four workers of one torchrun, and the id and size of their nodes."""
        def work(rank, port):
            as_worker(rank, 4, port)
            host, local = divmod(rank, 2)
            os.environ.update(LOCAL_RANK=str(local), LOCAL_WORLD_SIZE="2", GROUP_RANK=str(host),
                              GROUP_WORLD_SIZE="2")
            assert starling.torch.hide_other_hosts() == local
            model, node, _ = fit(host)
            return values(model), (node.id, node.size, torch.distributed.get_world_size())

        states, figures = zip(*self.run_all(4, work, free_port()))
        self.assertEqual(figures, ((0, 2, 2),) * 2 + ((1, 2, 2),) * 2)
        self.assert_one_model(states)
        return states[0]

    def test_trainer_has_ddp_inside_each_host(self):
        require(*TRAINER)
        self.in_two_hosts(lambda host: fit_with_trainer(
            host, 5, {"every": 2, "set": LOOPBACK}, save_strategy="steps", save_steps=3))
        self.assertEqual(sorted(str(file.relative_to(self.folder))
                                for file in self.folder.glob("*/checkpoint-3/starling*")),
                         [f"trainer-{host}/checkpoint-3/starling-{host}.pt" for host in range(2)])

    def test_lightning_has_ddp_inside_each_host(self):
        require(*LIGHTNING)
        state = self.in_two_hosts(lambda host: fit_with_lightning(
            host, 7, {"every": 3, "set": LOOPBACK}, save_at=4, devices=2, strategy="ddp"))
        self.assert_close(state, Replicas(network(), 2).run(7, 3), 1e-6)

    def resume_diloco(self, fit, checkpoint, **saving):
        def work(me, resumes):
            options = {"every": 2, **place(me, 2, {"shared.outer.kind": "nesterov"})}
            more = {"resume": checkpoint.format(me)} if resumes else saving
            return values(fit(me, 9, options, **more)[0])

        expected = self.run_all(2, work, False)
        self.assert_close(self.run_all(2, work, True), expected, 1e-6)

    def test_a_checkpoint_of_trainer_continues_diloco_exactly(self):
        require(*TRAINER)
        self.resume_diloco(fit_with_trainer, "trainer-{}/checkpoint-5", save_strategy="steps",
                           save_steps=5)

    def test_a_checkpoint_of_lightning_continues_diloco_exactly(self):
        require(*LIGHTNING)
        self.resume_diloco(fit_with_lightning, "lightning-{}.ckpt", save_at=5)

    def return_to(self, fit):
        """Process 2 leaves after four steps, and returns while the others are at the fifth."""
        def work(me, returns):
            def after_step(node):
                if returns:
                    (self.folder / "back").touch()
                elif me == 2 and node.optimizer_steps == 4:
                    node.close(leave=True)
                    os._exit(1)
                while me < 2 and node.optimizer_steps == 5 and not (self.folder / "back").exists():
                    (self.folder / f"waits-{me}").touch()
                    node.offer_state()
                    time.sleep(0.01)

            model, _, steps = fit(me, 12, {"every": 4, **place(me, 3)}, after_step)
            return values(model), steps

        first = [self.start(work, me, False) for me in range(3)]
        self.assertIsNone(first.pop()())
        until(lambda: len(list(self.folder.glob("waits-*"))) == 2, 60, "five steps")
        states, steps = zip(self.start(work, 2, True)(), *(result() for result in first))
        self.assertEqual(steps, (7, 12, 12))
        self.assert_one_model(states)

    def test_a_process_that_returns_to_trainer_ends_with_the_others(self):
        require(*TRAINER)
        self.return_to(fit_with_trainer)

    def test_a_process_that_returns_to_lightning_ends_with_the_others(self):
        require(*LIGHTNING)
        self.return_to(fit_with_lightning)


if __name__ == "__main__":
    unittest.main()
