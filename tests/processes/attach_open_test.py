#!/usr/bin/env python3
"""starling.torch.attach() in an open job: hosts arrive one by one, with or without a file."""

import os
import pathlib
import re
import signal
import socket
import time
import unittest
from unittest import mock

import torch_environment

torch_environment.enter()

import gpu_host  # noqa: E402 (in the Python that has torch)
import starling.torch  # noqa: E402
import torch  # noqa: E402
from harness import ROOT, run, until  # noqa: E402
from starling._torch.tensors.flat import Slot  # noqa: E402
from torch_jobs import Job, network, refusal, train, values  # noqa: E402

gpu_host.install()

EXACT = {"shared.synchrony.mode": "bsp"}
FAR = 1_000_000  # steps that no test makes


def adam_steps(optimizer) -> int:
    return int(max((entries["step"] for entries in optimizer.state.values()), default=0))


def trained(steps: int):
    """A model that no new host has, and its optimizer."""
    model = network(seed=7)
    optimizer = torch.optim.Adam(model.parameters(), lr=1e-3)
    train(model, optimizer, 0, range(steps))
    return model, optimizer


def tell(name: str, text: object = "") -> None:
    pathlib.Path(name + ".new").write_text(str(text), "utf-8")
    os.replace(name + ".new", name)


def train_until(model, optimizer, condition) -> None:
    while not condition():
        train(model, optimizer, 0, [0])
        time.sleep(0.005)


class Hosts(Job):
    def setUp(self):
        super().setUp()
        token = run("starling", "token").stdout.strip()
        self.enterContext(mock.patch.dict(os.environ, STARLING_TOKEN=token))
        holder = self.enterContext(socket.socket())  # keeps the port from other tests
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{holder.getsockname()[1]}"

    def attach(self, name: str, model, optimizer, keys={}, **options):
        """The host "first" listens, and the others join it."""
        door = {"listen" if name == "first" else "join": self.address}
        return starling.torch.attach(model, optimizer, out=f"disk-{name}-{os.getpid()}", **door,
                                     set={"local.start_limit": 180, **keys}, **options)

    def heard(self, name: str) -> str:
        until((self.folder / name).exists, 60, name)
        return (self.folder / name).read_text("utf-8")


class OpenJob(Hosts):
    def host(self, name: str, hosts: int, keys={}):
        """Tells when it has trained among so many hosts, in a job of some age."""
        model = network(seed=os.getpid())
        optimizer = torch.optim.Adam(model.parameters(), lr=1e-3)
        with self.attach(name, model, optimizer, keys, start=0) as node:
            node.load_state_dict(None)
            arrival = values(model), adam_steps(optimizer)
            train_until(model, optimizer, lambda: node.size >= hosts and node.progress > 20)
            tell(name, os.getpid())
            train_until(model, optimizer, lambda: os.path.exists("enough"))
        return values(model), arrival, node.progress

    def finish(self, hosts) -> list:
        (self.folder / "enough").touch()
        results = [host() for host in hosts]
        self.assert_one_model([result[0] for result in results])
        return results

    def test_the_lines_of_the_readme_train_one_model(self):
        readme = (ROOT / "README.md").read_text("utf-8")
        lines, = re.findall(r"(?ms)^```python\n(import starling.torch.*?)^```", readme)

        def host(door):
            model = network(seed=os.getpid())
            optimizer = torch.optim.Adam(model.parameters(), lr=1e-3)
            names = {"model": model, "optimizer": optimizer}

            def train_one_batch():
                if names["node"].size == 2:
                    tell(door)
                train_until(model, optimizer,
                            lambda: os.path.exists("join") or names["node"].size == 2)
                train(model, optimizer, 0, [0])

            names["train_one_batch"] = train_one_batch
            exec(lines.replace('join="10.0.0.5:7000"', f"{door}={self.address!r}"), names)
            return values(model), names["node"].progress

        results = self.finish([self.start(host, door) for door in ("listen", "join")])
        self.assertGreaterEqual(min(progress for _, progress in results), 2000)

    def test_a_newcomer_gets_model_and_optimizer_in_both_ways(self):
        def resting_first(keys):
            model, optimizer = trained(5)
            with self.attach("first", model, optimizer, keys) as node:
                train(model, optimizer, 0, range(30))
                before = values(model)
                optimizer.param_groups[0]["lr"] = 0
                tell("first")
                train_until(model, optimizer, lambda: os.path.exists("enough"))
                self.assertRaisesRegex(starling.Refused, "no fixed graph", lambda: node.graph)
            return values(model), before

        for keys in {}, EXACT:
            with self.subTest(keys):
                self.setUp()
                first = self.start(resting_first, keys)
                self.heard("first")
                second = self.start(self.host, "second", 2, keys)
                self.heard("second")
                (_, before), (_, (arrived, steps), _) = self.finish([first, second])
                self.assert_close(arrived, before, 1e-6)
                self.assertGreaterEqual(steps, 35)

    def test_the_first_host_is_killed_and_returns_with_its_old_command(self):
        names = ("first", "second", "third")
        hosts = [self.start(self.host, name, 3) for name in names]
        pid, *_ = (int(self.heard(name)) for name in names)
        os.kill(pid, signal.SIGKILL)
        self.assertIsNone(hosts[0]())
        (self.folder / "first").unlink()
        hosts[0] = self.start(self.host, "first", 3)
        self.heard("first")
        self.assertEqual(len({progress for *_, progress in self.finish(hosts)}), 1)

    def test_a_replacement_begins_at_the_steps_of_the_others_and_joins_their_means(self):
        def measuring(name, value):
            model = network()
            optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
            with self.attach(name, model, optimizer) as node:
                arrival = node.optimizer_steps
                while not os.path.exists("enough"):
                    train(model, optimizer, 0, [0])
                    time.sleep(0.005)
                    if node.optimizer_steps % 5 == 0:
                        tell(f"{name} has {node.mean(value):g}", node.optimizer_steps)
                        tell(f"{name} runs", os.getpid())
            return values(model), arrival

        first, second = self.start(measuring, "first", 0), self.start(measuring, "second", 2)
        self.heard("second has 1")
        os.kill(int(self.heard("second runs")), signal.SIGKILL)
        second()
        later = int(self.heard("second has 1")) + 100
        until(lambda: int(self.heard("first has 0")) > later + 10, 60, "steps alone")
        third = self.start(measuring, "third", 4)
        self.heard("third has 2")
        self.heard("first has 2")
        self.assertGreater(self.finish([first, third])[1][1], later)

    def test_the_ranks_of_a_host_share_its_node(self):
        def on_both(holds):
            torch.distributed.all_reduce(count := torch.tensor(int(holds)))
            return count == 2

        def rank(name, number):
            torch.distributed.init_process_group("gloo", f"file://{os.getcwd()}/group-{name}",
                                                 rank=number, world_size=2)
            model = torch.nn.parallel.DistributedDataParallel(network())
            optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
            with self.attach(name, model, optimizer) as node:
                node.load_state_dict(None)
                train_until(model, optimizer, lambda: on_both(node.size == 2))
            return values(model), node.id

        ranks = [self.start(rank, name, k) for name in ("first", "second") for k in range(2)]
        self.assertEqual([node for _, node in self.finish(ranks)], [0, 0, 1, 1])

    def blank_first(self):
        """Its model changes only by gossip."""
        model = network()
        optimizer = torch.optim.Adam(model.parameters(), lr=0)
        with self.attach("first", model, optimizer) as node:
            train_until(model, optimizer, lambda: node.progress > 20)
            tell("first")
            train_until(model, optimizer, lambda: node.progress >= FAR or os.path.exists("enough"))
            tell("followed")
            train_until(model, optimizer, lambda: os.path.exists("enough"))
        return values(model),

    def with_file(self, progress: int | None, steps: int | None):
        """progress: of the file of its node, if it has one."""
        model, optimizer = trained(5)
        own, state = values(model), None
        optimizer.param_groups[0]["lr"] = 0
        if progress is not None:
            with starling.torch.attach(model, optimizer, listen="127.0.0.1:" + self.free_port(),
                                       out="earlier") as node:
                state = node.state_dict() | {"progress": progress, "steps": 5}
        with self.attach("second", model, optimizer, steps=steps) as node:
            node.load_state_dict(state)
            self.assertGreaterEqual(node.progress, progress or steps)
            arrival = values(model), adam_steps(optimizer)
            tell("second")
            train_until(model, optimizer, lambda: os.path.exists("enough"))
        return values(model), own, arrival

    @staticmethod
    def free_port() -> str:
        with socket.create_server(("127.0.0.1", 0)) as server:
            return str(server.getsockname()[1])

    def test_the_job_comes_to_a_host_whose_file_is_ahead(self):
        for progress, steps in (FAR, None), (FAR, 5), (None, FAR):
            with self.subTest(progress=progress, steps=steps):
                self.setUp()
                first = self.start(self.blank_first)
                self.heard("first")
                second = self.start(self.with_file, progress, steps)
                self.heard("followed")
                _, (final, own, (_, optimizer_steps)) = self.finish([first, second])
                self.assert_close(final, own, 5e-3)  # the job's steps count as a share of FAR
                self.assertEqual(optimizer_steps, 5)

    def test_a_file_that_is_behind_changes_nothing(self):
        first = self.start(self.blank_first)
        self.heard("first")
        second = self.start(self.with_file, 10, 5)
        self.heard("second")
        _, (final, _, (_, optimizer_steps)) = self.finish([first, second])
        self.assert_close(final, values(network()), 1e-6)
        self.assertGreater(optimizer_steps, 20)

    def keeps_file(self, name: str):
        model = network()
        optimizer = torch.optim.Adam(model.parameters(), lr=1e-3)
        with self.attach(name, model, optimizer) as node:
            train_until(model, optimizer, lambda: node.size == 2 and node.progress > 20)
            torch.save(node.state_dict(), name + ".pt")
            tell(name)
            train_until(model, optimizer, lambda: os.path.exists("enough"))
        return values(model),

    def returns_with_file(self, keys) -> list[bool]:
        model = network()
        optimizer = torch.optim.Adam(model.parameters(), lr=1e-3)
        node = self.attach("first", model, optimizer, {"local.hold_limit": 1, **keys})
        node.load_state_dict(torch.load("first.pt"))
        torch.save(node.state_dict(), "first.pt")
        was_chief = node.is_chief
        try:
            node.close()
        except starling.Lost as error:
            self.assertIn("a job with further hosts", str(error))
        return [was_chief, node.is_chief]

    def test_a_host_that_returns_after_the_end_is_no_chief_unless_it_may_drop_the_others(self):
        hosts = [self.start(self.keeps_file, name) for name in ("first", "second")]
        self.heard("first")
        self.heard("second")
        self.finish(hosts)
        for keys in {}, {}, {"shared.membership.on_death": "drop"}:
            self.assertEqual(self.start(self.returns_with_file, keys)(), [bool(keys)] * 2)

    def test_a_file_of_another_token_changes_nothing(self):
        def foreign():
            model, optimizer = trained(5)
            optimizer.param_groups[0]["lr"] = 0
            with mock.patch.dict(os.environ, STARLING_TOKEN=run("starling", "token").stdout), \
                    starling.torch.attach(model, optimizer, out="earlier",
                                          listen="127.0.0.1:" + self.free_port()) as node:
                state = node.state_dict() | {"progress": FAR}
            with self.attach("second", model, optimizer) as node:
                node.load_state_dict(state)
                tell("second")
                train_until(model, optimizer, lambda: os.path.exists("enough"))
            return values(model), node.progress

        first = self.start(self.blank_first)
        self.heard("first")
        second = self.start(foreign)
        self.heard("second")
        _, (final, progress) = self.finish([first, second])
        self.assert_close(final, values(network()), 1e-6)
        self.assertLess(progress, FAR)

    def test_other_frozen_parameters_are_refused_in_spite_of_more_steps(self):
        def with_base(name, value, steps):
            model = torch.nn.Linear(2, 2)
            torch.nn.init.constant_(model.weight.requires_grad_(False), value)
            optimizer = torch.optim.SGD([model.bias], lr=0)
            with self.attach(name, model, optimizer, start=0, steps=steps) as node:
                tell(name)
                until(lambda: node.offer_state() or os.path.exists("enough"), 60, "the end")
            return model.weight.unique().tolist()

        first = self.start(with_base, "first", 1, 0)
        self.heard("first")
        self.assertIn("other values", self.start(refusal, with_base, "second", 3, FAR)())
        (self.folder / "enough").touch()
        self.assertEqual(first(), [1])

    def test_a_stop_leaves_one_model_in_both_ways(self):
        def until_stop(name, keys):
            model = torch.nn.Linear(2, 2)
            optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
            with self.assertRaises(starling.Ended), \
                    self.attach(name, model, optimizer, keys, start=0, every=3) as node:
                while True:
                    model.bias.grad = torch.full((2,), float(len(name)))
                    optimizer.step()
                    if node.size == 2 and node.optimizer_steps > 20:
                        tell(name, os.getpid())
                    time.sleep(0.005)
            return values(model),

        for keys in {}, EXACT:
            with self.subTest(keys):
                self.setUp()
                hosts = [self.start(until_stop, name, keys) for name in ("first", "second")]
                self.heard("second")
                run("starling", "stop", self.folder / f"disk-first-{self.heard('first')}")
                self.finish(hosts)

    def test_a_host_that_leaves_hands_over_its_steps_since_the_last_mix(self):
        def member(name):
            model = torch.nn.Linear(1, 1)
            torch.nn.init.zeros_(model.bias)
            optimizer = torch.optim.SGD(model.parameters(), lr=1)
            with self.attach(name, model, optimizer, start=0, every=100, weight=1) as node:
                if name == "first":
                    tell(name)
                    until(lambda: node.offer_state() or os.path.exists("enough"), 60, "the end")
                else:
                    for _ in range(8):
                        model.bias.grad = torch.ones(1)
                        optimizer.step()
                    node.close(leave=True)
            return model.bias.item()

        first = self.start(member, "first")
        self.heard("first")
        self.start(member, "second")()
        (self.folder / "enough").touch()
        self.assertEqual(first(), -4)  # the mean of the two hosts

    def test_a_host_that_leaves_hands_over_the_parts_that_were_not_due(self):
        def member(name):
            model = torch.nn.Linear(1, 1)
            for parameter in model.parameters():
                torch.nn.init.zeros_(parameter)
                parameter.grad = torch.ones_like(parameter)
            optimizer = torch.optim.SGD(model.parameters(), lr=1)
            with self.attach(name, model, optimizer, start=0, every=2, fragments=2,
                             weight=1) as node:
                if name == "first":
                    tell(name)
                    until(lambda: node.offer_state() or os.path.exists("enough"), 60, "the end")
                else:
                    optimizer.step()  # its mix has only the weight
                    node.close(leave=True)
            return model.weight.item(), model.bias.item()

        first = self.start(member, "first")
        self.heard("first")
        self.start(member, "second")()
        (self.folder / "enough").touch()
        self.assertEqual(first(), (-0.5, -0.5))

    def test_a_member_reads_its_frozen_base_for_a_newcomer_only_after_a_change(self):
        def member(name, change):
            model = torch.nn.Linear(500, 500)
            base = torch.nn.init.ones_(model.weight.requires_grad_(False))
            optimizer = torch.optim.SGD([model.bias], lr=0)
            with self.attach(name, model, optimizer, start=0) as node, \
                    mock.patch.object(Slot, "digest", autospec=True,
                                      side_effect=Slot.digest) as digest:
                if name == "first":
                    change(base)
                    tell(name)
                    until(lambda: node.offer_state() or os.path.exists("enough"), 60, "the end")
                node.close(leave=True)
            return base.sum().item(), digest.called

        for change, total in ((lambda base: None, 250_000),
                              (lambda base: base[3, 7].add_(1), 250_001),
                              (lambda base: base.data.mul_(2), 500_000)):
            with self.subTest(total):
                self.setUp()
                first = self.start(member, "first", change)
                self.heard("first")
                self.assertEqual(self.start(member, "second", None)()[0], total)
                (self.folder / "enough").touch()
                self.assertEqual(first(), (total, total != 250_000))


if __name__ == "__main__":
    unittest.main()
