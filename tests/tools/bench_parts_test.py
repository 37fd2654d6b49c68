#!/usr/bin/env python3
"""What the benchmarks share: the runner of jobs, the emulated network, and the headline's table."""

import os
import pathlib
import select
import shutil
import signal
import socket
import sys
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tools"), str(ROOT / "tools/bench")]

import headline_table  # noqa: E402 (after the path)
import jobs  # noqa: E402
from launcher.project import RunError  # noqa: E402
from network import emulated, loopback  # noqa: E402
from troubles import Training  # noqa: E402

HANG = 120  # seconds


def sleep_for_ever(_host):
    time.sleep(10 * HANG)


class Runner(unittest.TestCase):
    def test_results_come_in_the_order_of_the_hosts_also_if_no_pipe_would_hold_them(self):
        results = jobs.run(lambda host: [host.id] * 100_000, loopback(3), HANG)
        self.assertEqual(results, [[id] * 100_000 for id in range(3)])

    def test_the_first_error_ends_all_hosts_and_names_its_cause(self):
        def work(host):
            sys.stderr = open(os.devnull, "w")
            return 1 / 0 if host.id == 1 else sleep_for_ever(host)

        with self.assertRaisesRegex(RunError, "host 1 has failed: ZeroDivisionError: division"):
            with jobs.Job(work, loopback(3)) as job:
                job.results(HANG)
        self.assertEqual([job.exit_code(id) for id in range(3)], [-9, 1, -9])

    def test_a_frozen_host_ends_with_the_deadline(self):
        with self.assertRaisesRegex(RunError, "host 0 has not ended in time"):
            with jobs.Job(sleep_for_ever, loopback(1)) as job:
                job.signal(0, signal.SIGSTOP)
                job.results(0.01)
        self.assertEqual(job.exit_code(0), -9)

    def test_a_killed_host_can_start_again(self):
        work = [sleep_for_ever]
        with jobs.Job(lambda host: work[-1](host), loopback(1)) as job:
            job.signal(0, signal.SIGKILL)
            job.wait([0], HANG)
            self.assertEqual(job.error(0), "exit code -9")
            work.append(lambda host: "again")
            job.start(0)
            self.assertEqual(job.results(HANG), ["again"])

    def test_no_host_outlives_a_killed_benchmark(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)

        def work(host):
            os.write(writer, b"!")
            sleep_for_ever(host)

        with jobs.Job(lambda _: jobs.run(work, loopback(1)), loopback(1)):
            os.close(writer)
            self.assertEqual(os.read(reader, 1), b"!")
        self.assertTrue(select.select([reader], [], [], HANG)[0], "a host still holds the pipe")


def transfer(sender, receiver, size):
    """The seconds from the first byte sent to the last one received."""
    with receiver.visit(), socket.create_server((receiver.address, 0)) as listener, sender.visit():
        with socket.create_connection(listener.getsockname(), HANG) as link:
            with listener.accept()[0] as end:
                began = time.monotonic()
                with jobs.Job(lambda _: link.sendall(bytes(size)), loopback(1)):
                    assert len(end.recv(size, socket.MSG_WAITALL)) == size
                return time.monotonic() - began


class Network(unittest.TestCase):
    """A busy machine only adds time, so these cases check least times."""

    def setUp(self):
        if os.geteuid() != 0 or not shutil.which("tc"):
            self.skipTest("an emulated network needs root and tc (Debian: iproute2)")
        try:
            with emulated([1], 1):
                pass
        except OSError as error:
            self.skipTest(f"there are no network namespaces or TUN devices: {error}")

    def test_without_a_delay_the_uplink_sets_the_time_and_counts_the_bytes(self):
        with emulated([2e6, 1e9]) as hosts:
            burst = 256 << 10
            self.assertGreater(transfer(*hosts, burst + 400_000), 0.19)
            (_, sent), (received, _) = jobs.run(lambda host: host.traffic(), hosts, HANG)
        self.assertGreater(min(sent, received), burst + 400_000)

    def test_with_a_delay_the_narrower_line_sets_the_time_in_both_directions(self):
        with emulated([2e5, 1e9], 0.001) as hosts:
            self.assertGreater(transfer(*hosts, 30_000), 0.15)
            self.assertGreater(transfer(*hosts[::-1], 30_000), 0.15)

    def test_each_pair_can_have_its_own_delay(self):
        def delay(sender, receiver):
            return 0.2 if (sender, receiver) == (2, 0) else 0.001

        with emulated([1e9] * 3, delay) as hosts:
            self.assertGreater(transfer(hosts[2], hosts[0], 1), 0.2)


def rows(text):
    return [[cell.strip() for cell in line.strip("|").split("|")]
            for line in text.splitlines() if line.startswith("|") and "---" not in line]


def training(seconds, periods=1000, reached=True, failed=False, pause=0.1):
    return Training([(0, 2.3), (seconds, 0.25)], reached, failed, periods, pause)


def figures(line):
    """Starling's cost, that of the other side, and their ratio."""
    cells, = rows(line.text())
    assert len(cells) == len(rows(headline_table.HEAD)[0])
    return cells[2], *cells[4:]


class Headline(unittest.TestCase):
    def test_a_line_has_both_costs_and_their_ratio(self):
        for ours, theirs, expected in ((1, 4, ("1.00", "4.00", "0.25")),
                                       (6000, 200, ("6,000", "200", "30")),
                                       (5, 600, ("5.00", "600", "0.0083"))):
            self.assertEqual(figures(headline_table.Line("a", "s", ours, "b", theirs)), expected)

    def test_an_all_reduce_at_its_limit_gives_a_bound_and_its_calm_run_gives_the_steps(self):
        lines = headline_table.troubles(
            16, (training(10), training(15, 1400)), (training(25), training(150, 300, False)),
            (training(50, 6000), training(30, 1500)))
        self.assertEqual([*map(figures, lines)], [
            ("10.0", "25.0", "0.40"), ("15.0", "over 150", "under 0.10"),
            ("1,400", "1,000", "1.4"), ("6,000", "1,500", "4.0")])

    def test_gossip_at_its_limit_wins_nothing(self):
        late = training(150, 500, reached=False)
        lines = headline_table.troubles(16, (training(100), late), (training(10), late),
                                        (late, training(30)))
        self.assertEqual([line.ratio() for line in lines[1:]],
                         ["unknown", "over 0.50", "over 0.50"])

    def test_a_calm_run_at_its_limit_gives_no_row(self):
        done, late = training(10), training(150, reached=False)
        with self.assertRaises(RunError):
            headline_table.troubles(16, (done, done), (late, late), (done, done))

    def test_a_death_gives_a_line_only_if_starling_alone_finishes(self):
        failed = training(4, reached=False, failed=True, pause=0.5)
        self.assertEqual(figures(headline_table.death(8, training(20, pause=3), failed)),
                         ("3.00", "0.500", "6.0"))
        for both in failed, training(20):
            with self.assertRaises(RunError):
                headline_table.death(8, both, both)


if __name__ == "__main__":
    unittest.main()
