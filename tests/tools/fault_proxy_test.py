#!/usr/bin/env python3
"""tools/fault-proxy: each fault between two sockets of this process, and the command line."""

import contextlib
import json
import pathlib
import random
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))

from launcher import fault_rules  # noqa: E402
from launcher.addresses import TcpAddresses  # noqa: E402
from launcher.fault_edges import Proxy  # noqa: E402
from launcher.fault_proxy import read_addresses  # noqa: E402
from launcher.fault_relay import HANDSHAKE  # noqa: E402

WAIT = 20.0  # seconds; only a deadline, no test measures it


class Between(unittest.TestCase):
    """Node 0 connects to node 1 through the proxy."""

    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.server = self.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.server.settimeout(WAIT)

    def proxy(self, text: str, seed: int = 1) -> Proxy:
        proxy = Proxy(fault_rules.Script(fault_rules.parse(text).rules, seed))
        ports = TcpAddresses(1)
        (listener,) = ports.take()
        self.port = listener.getsockname()
        proxy.add(0, 1, listener, (socket.AF_INET, self.server.getsockname()))
        thread = threading.Thread(target=proxy.run, daemon=True)
        self.began = time.monotonic()
        thread.start()

        def end():
            proxy.stop()
            thread.join(WAIT)
            proxy.close()

        self.stack.callback(end)
        return proxy

    def connect(self) -> tuple[socket.socket, socket.socket]:
        opened = self.stack.enter_context(socket.create_connection(self.port, WAIT))
        accepted, _ = self.server.accept()
        accepted.settimeout(WAIT)
        return opened, self.stack.enter_context(accepted)

    @staticmethod
    def send(link: socket.socket, data: bytes) -> threading.Thread:
        """Sends from a thread, because the proxy holds only a limited number of bytes."""

        def work():
            with contextlib.suppress(OSError):
                link.sendall(data)

        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        return thread

    @staticmethod
    def receive(link: socket.socket, length: int) -> bytes:
        """Up to `length` bytes, fewer if the connection ends."""
        data = b""
        while len(data) < length:
            more = link.recv(min(1 << 16, length - len(data)))
            if not more:
                break
            data += more
        return data

    def test_without_faults_every_byte_and_the_end_pass_in_both_directions(self):
        proxy = self.proxy("")
        near, far = self.connect()
        text = random.Random(1).randbytes(3_000_000)
        for source, sink in ((near, far), (far, near)):
            sender = self.send(source, text)
            self.assertEqual(self.receive(sink, len(text)), text)
            sender.join(WAIT)
        near.shutdown(socket.SHUT_WR)
        self.assertEqual(far.recv(1), b"")
        far.sendall(b"still there")
        self.assertEqual(self.receive(near, 11), b"still there")
        deadline = time.monotonic() + WAIT
        while proxy.report()["total"]["bytes"] < 6_000_011:  # it sends, then counts
            self.assertLess(time.monotonic(), deadline)

    def test_delayed_bytes_arrive_late_and_in_order(self):
        self.proxy("all delay 20..60ms")
        near, far = self.connect()
        text = random.Random(2).randbytes(200_000)
        began = time.monotonic()
        for at in range(0, len(text), 1000):
            near.sendall(text[at : at + 1000])
        self.assertEqual(self.receive(far, 1), text[:1])
        self.assertGreaterEqual(time.monotonic() - began, 0.019)
        self.assertEqual(self.receive(far, len(text) - 1), text[1:])

    def test_the_proxy_does_not_exceed_a_rate(self):
        self.proxy("edge 0>1 rate 4MB/s")
        near, far = self.connect()
        text = random.Random(3).randbytes(1_000_000)
        began = time.monotonic()
        self.send(near, text)
        self.assertEqual(self.receive(far, len(text)), text)
        self.assertGreater(time.monotonic() - began, 0.2)

    def cut(self, faults: str) -> Proxy:
        proxy = self.proxy(faults)
        near, far = self.connect()
        self.send(near, bytes(100_000))
        with self.assertRaises(ConnectionResetError):
            while self.receive(far, 1 << 16):
                pass
        total = proxy.report()["total"]
        self.assertEqual((total["cuts"], total["ended"]), (1, 1))
        return proxy

    def expect_refusal(self) -> None:
        with self.assertRaises(ConnectionRefusedError):
            while True:  # the kernel resets connections that the proxy has not accepted yet
                with contextlib.suppress(ConnectionResetError):
                    socket.create_connection(self.port, WAIT).close()

    def test_a_cut_resets_connections_and_refuses_new_ones(self):
        self.cut("after 30kB all cut 3600")
        self.expect_refusal()

    def test_after_a_cut_the_same_port_accepts_again(self):
        self.cut("after 30kB all cut 0.05")
        deadline = time.monotonic() + WAIT
        self.server.settimeout(1)  # a connection that was not accepted yet never arrives
        connected = False
        while not connected:
            self.assertLess(time.monotonic(), deadline)
            with contextlib.suppress(ConnectionError, TimeoutError):
                near, far = self.connect()
                connected = True
        near.sendall(b"again")
        self.assertEqual(self.receive(far, 5), b"again")

    def test_a_cut_with_fin_closes_and_does_not_reset(self):
        self.proxy("after 10B all cut 0.01 fin")
        near, far = self.connect()
        near.sendall(bytes(HANDSHAKE))
        self.receive(far, HANDSHAKE)
        near.sendall(bytes(10))
        self.receive(far, 10)
        self.assertEqual(far.recv(1), b"")
        self.assertEqual(near.recv(1), b"")

    def test_a_fault_by_bytes_strikes_every_connection_at_a_byte_that_depends_on_the_seed(self):
        def ends(seed: int) -> list[int]:
            proxy, carried = self.proxy("every 4kB all reset", seed), []
            for resets in range(1, 7):
                near, far = self.connect()
                with self.assertRaises(ConnectionError):
                    for _ in range(1000):  # one piece at a time, so that no timing matters
                        near.sendall(bytes(100))
                        far.recv(100, socket.MSG_WAITALL)
                self.assertEqual(proxy.report()["total"]["resets"], resets)
                carried.append(proxy.report()["total"]["bytes"])
            return carried

        first = ends(1)
        self.assertEqual(ends(1), first)
        self.assertNotEqual(ends(2), first)

    def flipped(self, seed: int) -> tuple[list[int], int]:
        """The positions of flipped bits, and the number that the proxy reports."""
        proxy = self.proxy("edge 0>1 flip 10kB", seed)
        near, far = self.connect()
        self.send(near, bytes(500_000))
        bits = int.from_bytes(self.receive(far, 500_000), "little")
        return ones(bits), proxy.report()["total"]["flips"]

    def test_flips_are_counted_come_after_the_handshake_and_depend_on_the_seed(self):
        places, counted = self.flipped(1)
        self.assertEqual(len(places), counted)
        self.assertTrue(25 < counted < 90, counted)  # 49 expected
        self.assertGreaterEqual(min(places), 8 * HANDSHAKE)
        self.assertEqual(self.flipped(1)[0], places)
        self.assertNotEqual(self.flipped(2)[0], places)

    def test_a_half_open_direction_loses_nothing_and_the_other_direction_works(self):
        self.proxy("edge 0>1 half-open 0.4")
        near, far = self.connect()
        near.sendall(b"late")
        far.sendall(b"at once")
        self.assertEqual(self.receive(near, 7), b"at once")
        self.assertEqual(self.receive(far, 4), b"late")
        self.assertGreaterEqual(time.monotonic() - self.began, 0.4)

    def test_an_edge_that_refuses_keeps_its_open_connections(self):
        self.proxy("after 10kB all refuse 3600")
        near, far = self.connect()
        near.sendall(bytes(20_000))
        self.receive(far, 20_000)
        self.expect_refusal()
        far.sendall(b"still there")
        self.assertEqual(self.receive(near, 11), b"still there")

    def test_a_replay_sends_the_first_pieces_again_each_after_an_answer(self):
        proxy = self.proxy("after 10B all replay")
        near, far = self.connect()
        pieces = [b"hello", bytes(HANDSHAKE - 5), b"enough for the rule"]
        for word in pieces:
            near.sendall(word)
            self.assertEqual(self.receive(far, len(word)), word)
        again, _ = self.server.accept()
        again.settimeout(WAIT)
        self.stack.enter_context(again)
        self.assertEqual(self.receive(again, 5), b"hello")
        again.settimeout(0.05)
        with self.assertRaises(TimeoutError):
            again.recv(1)  # the next piece waits for an answer
        again.settimeout(WAIT)
        again.sendall(b"welcome")
        self.assertEqual(self.receive(again, HANDSHAKE - 5), pieces[1])
        self.assertEqual(proxy.report()["total"]["replays"], 1)

    def test_a_connection_to_a_missing_node_is_counted_and_reset(self):
        proxy = self.proxy("")
        self.server.close()
        with self.assertRaises(ConnectionResetError):
            self.stack.enter_context(socket.create_connection(self.port, WAIT)).recv(1)
        self.assertEqual(proxy.report()["total"]["unreachable"], 1)


def ones(bits: int) -> list[int]:
    """The positions of the ones, from the lowest."""
    places = []
    while bits:
        low = bits & -bits
        places.append(low.bit_length() - 1)
        bits ^= low
    return places


class CommandLine(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = pathlib.Path(scratch.name)
        self.config = self.folder / "a.toml"
        self.config.write_text(
            "".join(
                f'[[node]]\nid = {i}\nlisten = "tcp://127.0.0.1:{7000 + i}"\n' for i in range(3)
            ),
            "utf-8",
        )

    def command(self, *options):
        return [ROOT / "tools/fault-proxy", *options]

    def test_it_writes_a_configuration_for_each_node_and_reports_when_it_is_stopped(self):
        out = self.folder / "out"
        process = subprocess.Popen(
            self.command("--config", self.config, "--out", out, "--flap", "1", "--seed", "5"),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(process.kill)
        self.assertEqual(process.stderr.readline(), "ready\n")
        written = [
            read_addresses((out / f"node-{i}.toml").read_text("utf-8"), "") for i in range(3)
        ]
        for i, book in enumerate(written):
            self.assertEqual(book[i], f"tcp://127.0.0.1:{7000 + i}")
        others = {book[j] for i, book in enumerate(written) for j in book if i != j}
        self.assertEqual(len(others), 6)
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate(timeout=WAIT)
        self.assertEqual((process.returncode, errors), (0, ""))
        report = json.loads(output)
        self.assertEqual((report["seed"], report["total"]["connections"]), (5, 0))
        self.assertEqual(json.loads((out / "report.json").read_text("utf-8")), report)

    def test_a_wrong_call_prints_one_line_and_ends_with_code_2(self):
        good = {"--config": str(self.config), "--out": str(self.folder)}
        for options, named in (
            ({"--config": "absent.toml"}, "absent.toml"),
            ({"--faults": "node 3 reset"}, "0..2"),
            ({"--faults": "all explode"}, "explode"),
            ({"--faults": "absent"}, "absent"),
            ({"--flap": "0"}, "--flap"),
            ({"--flap": "1", "--longest": "x"}, "--longest"),
            ({"--seed": "-1"}, "--seed"),
            ({"--flaps": "1"}, "--flaps"),
        ):
            words = [word for pair in (good | options).items() for word in pair]
            done = subprocess.run(
                self.command(*words), capture_output=True, text=True, timeout=WAIT, check=False
            )
            with self.subTest(options):
                self.assertEqual(done.returncode, 2, done.stderr)
                self.assertEqual(done.stderr.count("\n"), 1, done.stderr)
                self.assertTrue(done.stderr.startswith("tools/fault-proxy: "), done.stderr)
                self.assertIn(named, done.stderr)


if __name__ == "__main__":
    unittest.main()
