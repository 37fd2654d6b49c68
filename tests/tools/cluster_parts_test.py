#!/usr/bin/env python3
"""Parts of tools/cluster that a whole run does not show: limits, ports and display."""

import io
import pathlib
import socket
import sys
import tempfile
import types
import unittest
import unittest.mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))

from launcher import processes, slow_nodes  # noqa: E402
from launcher.addresses import TcpAddresses  # noqa: E402
from launcher.arguments import parse  # noqa: E402
from launcher.cluster import cpu_options  # noqa: E402
from launcher.display import WAITING, Display  # noqa: E402
from launcher.nodes import Nodes, fates, names, worst_code  # noqa: E402
from launcher.project import UsageError  # noqa: E402
from launcher.run_folder import without_address_book  # noqa: E402
from launcher.watch import Limits, Watch  # noqa: E402

FAILS = "import sys; sys.exit('disk full')"
FAILS_SLOWLY = """
import sys, time
print('disk full', file=sys.stderr, flush=True)
time.sleep(1)
sys.exit(1)
"""
HANGS = """
import signal
signal.signal(signal.SIGTERM, signal.SIG_IGN)
print('{"step": %d}', flush=True)
while True:
    signal.pause()
"""


class Terminal(io.StringIO):
    def isatty(self):
        return True


def watch(programs, limits):
    """Runs small programs as nodes under these limits. Returns (nodes, reason, what was shown)."""
    shown = io.StringIO()
    display = Display(None, stream=shown, quiet=True)
    nodes = Nodes(display.say)
    try:
        with Watch(nodes, display, limits) as watching:
            for i, text in enumerate(programs):
                nodes.start(i, [sys.executable, "-c", text], None)
            watching.run()
    finally:
        nodes.close()
    return nodes.all, watching.reason, shown.getvalue()


class Partitions(unittest.TestCase):
    CONFIG = str(ROOT / "configs/quickstart.toml")

    def partition(self, text):
        return parse(["--config", self.CONFIG, "--partition", text]).partition

    def test_the_larger_group_refuses_the_other_or_else_the_group_with_the_lowest_node_does(self):
        larger = self.partition("0-1|2,4-5@3..9")
        self.assertEqual(larger.options(4), ["--apart", "0,1@3..9"])
        self.assertEqual(larger.options(0), [])
        equal = self.partition("2-3|0,1@3..9")
        self.assertEqual(equal.options(1), ["--apart", "2,3@3..9"])
        self.assertEqual(equal.options(7), [])

    def test_text_that_is_not_a_partition_is_refused(self):
        for text in ("0-3", "0-3|4", "0|0-2@1..2", "|1@1..2", "0|1@5..5", "0|x@1..2", "1-0|2@1..2"):
            with self.assertRaisesRegex(UsageError, "^--partition: .* is not A"):
                self.partition(text)


class LimitsHold(unittest.TestCase):
    def test_a_failure_before_the_start_ends_even_nodes_that_ignore_sigterm(self):
        with tempfile.TemporaryDirectory() as folder:
            hangs = HANGS.replace("print", f"open('{folder}/ready', 'w'); print") % 0
            waits = f"import os\nwhile not os.path.exists('{folder}/ready'): pass\n"
            limits = Limits(before_start=0.1, no_progress=600, to_end=0.1)
            nodes, reason, shown = watch([waits + FAILS, hangs], limits)
        self.assertEqual([node.poll() for node in nodes], [1, 137])
        self.assertEqual(worst_code(nodes), 1)
        expected = [
            "node 0: exit 1 (failed): disk full",
            "node 1: ended: another node failed before the first step",
        ]
        self.assertEqual(fates(nodes, reason), expected)
        self.assertIn(expected[1], shown)

    def test_the_last_message_of_a_node_is_printed_once_whenever_the_node_ends(self):
        for program in (FAILS, FAILS_SLOWLY):
            nodes, _, shown = watch([program], Limits())
            self.assertEqual(fates(nodes), ["node 0: exit 1 (failed): disk full"])
            self.assertEqual(shown.count("disk full"), 1, shown)
            self.assertIn("node 0: exit 1 (failed)", shown)

    def test_after_a_failure_a_node_without_progress_is_ended(self):
        nodes, reason, _ = watch(
            [HANGS % 7, "import time; time.sleep(0.5); " + FAILS],
            Limits(before_start=600, no_progress=0.1, to_end=0.1),
        )
        self.assertEqual(nodes[0].poll(), 137)
        self.assertIn("no progress", reason)

    def test_after_a_failure_a_node_may_still_evaluate_its_result(self):
        ready = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "ready")
        evaluates = ("import time; print('{\"evaluates\": true}', flush=True); "
                     f"open('{ready}', 'w'); time.sleep(0.5)")
        fails = f"import os\nwhile not os.path.exists('{ready}'): pass\n{FAILS}"
        nodes, reason, _ = watch([evaluates, fails], Limits(before_start=0, no_progress=0))
        self.assertEqual(([node.poll() for node in nodes], reason), ([0, 1], ""))

    def test_without_a_failure_no_limit_applies(self):
        nodes, reason, shown = watch(
            ["pass", "import time; time.sleep(0.3)"],
            Limits(before_start=0, no_progress=0, to_end=0),
        )
        self.assertEqual(([node.poll() for node in nodes], reason, shown), ([0, 0], "", ""))


class Ports(unittest.TestCase):
    def test_ports_are_distinct_and_free_after_release(self):
        first, second = TcpAddresses(20), TcpAddresses(20)
        ports = [int(address.rsplit(":", 1)[1]) for address in first.addresses + second.addresses]
        self.assertEqual(len(set(ports)), 40)
        with socket.socket() as probe, self.assertRaises(OSError):
            probe.bind(("127.0.0.1", ports[0]))
        first.release()
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", ports[0]))
        first.close()
        second.close()

    def test_released_ports_stay_reserved_until_the_cluster_ends(self):
        first = TcpAddresses(1)
        self.addCleanup(first.close)
        first.release()
        port = int(first.addresses[0].rsplit(":", 1)[1])
        block = port - port % TcpAddresses._BLOCK
        with unittest.mock.patch("launcher.addresses._ports", lambda: range(block, port + 1)):
            with self.assertRaisesRegex(OSError, "cannot find 1 free"):
                TcpAddresses(1)

    def test_ports_are_not_in_the_range_of_outgoing_connections(self):
        range_file = pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range")
        if not range_file.exists():
            self.skipTest("there is no /proc/sys/net here")
        low = int(range_file.read_text("ascii").split()[0])
        if low <= 12000:
            self.skipTest("outgoing connections may use almost every port here")
        held = TcpAddresses(50)
        self.assertTrue(all(int(address.rsplit(":", 1)[1]) < low for address in held.addresses))
        held.close()


class Configuration(unittest.TestCase):
    def test_the_address_book_is_removed_wherever_it_is_in_the_file(self):
        text = "[shared]\nseed = 1\n[[node]]\nid = 0\n[[ node ]]\nid = 1\n[local]\nthreads = 2\n"
        self.assertEqual(without_address_book(text), "[shared]\nseed = 1\n[local]\nthreads = 2\n")


class Shown(unittest.TestCase):
    def nodes(self):
        return watch(
            ['print(\'{"step": 5, "objective": 0.25, "waiting_for": 1}\')', "pass"], Limits()
        )[0]

    def test_a_terminal_shows_one_line_per_node_and_replaces_it(self):
        stream = Terminal()
        display = Display(10, stream=stream)
        nodes = self.nodes()
        display._shown_at = 0
        display.show(nodes)
        shown = stream.getvalue()
        self.assertEqual(len(shown.splitlines()), 3)
        self.assertRegex(shown, r"node +0  step +5  objective +0\.25 ")
        self.assertRegex(shown, r"\[#*\.*\] step 0 of at most 10")
        display.finish()
        self.assertEqual(stream.getvalue(), shown + "\x1b[3F\x1b[J")

    def test_a_terminal_counts_the_penalties_of_a_cross_validation(self):
        stream = Terminal()
        display = Display(10, stream=stream)
        display._shown_at = 0
        display.show(watch(['print(\'{"step": 0, "penalties": 7}\')'], Limits())[0])
        self.assertRegex(stream.getvalue().splitlines()[-1], r"^penalties compared: 7, \d+ s$")

    def test_a_node_that_waits_names_its_neighbor_after_a_second(self):
        report = {"step": 5, "waiting_for": 1}
        node = types.SimpleNamespace(
            id=0, progress=report, step_changed=100.0, poll=lambda: None
        )
        display = Display(10, stream=Terminal())
        self.assertNotIn("waiting", display._node_line(node, 100.0 + WAITING / 2))
        self.assertTrue(display._node_line(node, 100.0 + WAITING).endswith("waiting for node 1"))

    def test_a_file_gets_no_escape_sequence_and_no_progress_bar(self):
        stream = io.StringIO()
        display = Display(10, stream=stream)
        display._shown_at = -100
        display.show(self.nodes())
        display.finish()
        self.assertIn("step 0, objective 0.25", stream.getvalue())
        self.assertNotIn("\x1b", stream.getvalue())
        self.assertNotIn("[#", stream.getvalue())

    def test_nodes_with_the_same_message_share_one_line(self):
        stream = io.StringIO()
        display = Display(10, stream=stream)
        for node in (0, 1, 2, 5, 1):
            display.say(node, "lost node 4")
        display.say(3, "disk full")
        display.withdraw(3, "disk full")
        display.finish()
        self.assertEqual(stream.getvalue(), "nodes 0-2, 5: lost node 4\n")
        self.assertEqual(names([7]), "node 7")


class SlowNodes(unittest.TestCase):
    @staticmethod
    def summary(seconds, ages=()):
        ages = dict(ages)
        return {"wall_seconds": 60, "nodes_detail": [
            {"id": node, "gradient_seconds": time,
             "gradient_age": {"mean": ages.get(node, 0) / 2, "max": ages.get(node, 0)}}
            for node, time in enumerate(seconds)]}

    def test_no_advice_leads_away_from_a_second_order_method(self):
        for algorithm in "newton", "lbfgs", "gossip_newton", "gossip_lbfgs":
            summary = self.summary([5, 5, 5, 50]) | {"algorithm": algorithm}
            self.assertIsNone(slow_nodes.advice(summary, {}))

    def test_the_advice_names_the_node_the_lost_time_and_the_setting(self):
        advice = slow_nodes.advice(self.summary([5, 5, 5, 50]), {})
        for part in ("node 3 ", " 10 times", " 45 s", 'shared.synchrony.mode = "auto"'):
            self.assertIn(part, advice)

    def test_there_is_no_advice_without_a_slow_node_or_if_the_run_did_not_wait(self):
        self.assertIsNone(slow_nodes.advice(self.summary([5, 5, 5, 6]), {}))
        for mode in ("ssp", "auto"):
            config = {"shared": {"synchrony": {"mode": mode}}}
            self.assertIsNone(slow_nodes.advice(self.summary([5, 5, 5, 50]), config))
        self.assertIsNone(slow_nodes.advice({}, {}))

    def test_the_table_shows_the_oldest_gradients(self):
        summary = self.summary([5, 5, 5, 5, 5, 5, 5], {1: 2, 2: 4, 3: 16, 5: 3, 6: 0.8})
        self.assertEqual(slow_nodes.rows(summary), [(
            "late gradients",
            "node 3: 8 steps old, at most 16; node 2: 2 steps old, at most 4; "
            "node 5: 1.5 steps old, at most 3; others: 1")])
        self.assertEqual(slow_nodes.rows(self.summary([5, 5, 5])), [])
        self.assertEqual(
            slow_nodes.rows(self.summary([5, 5, 50])), [("waiting for node 2", "45 s")])


class Cpus(unittest.TestCase):
    def test_nodes_that_fill_all_cpus_evenly_get_one_each(self):
        cpus = [2, 5]
        self.assertEqual(cpu_options({}, 3, 4, cpus), ["--set", "local.cpus=5"])
        self.assertEqual(cpu_options({}, 3, 5, cpus), [], "one CPU would have three nodes")
        self.assertEqual(cpu_options({}, 0, 1, cpus), [], "a CPU would be idle")

    def test_the_users_choice_and_nodes_with_several_threads_keep_all_cpus(self):
        for local in ({"cpus": "0-7"}, {"threads": 2}):
            self.assertEqual(cpu_options({"local": local}, 0, 2, [0, 1]), [], local)


class OldKernels(unittest.TestCase):
    def test_without_pidfd_the_end_of_a_process_is_still_seen(self):
        self.enterContext(unittest.mock.patch.object(processes, "_SYS_PIDFD_OPEN", -1))  # ENOSYS
        slow, quick = processes.Process(["sleep", "1000"]), processes.Process(["true"])
        self.addCleanup(processes.end, [slow, quick], 0)
        self.assertIs(next(processes.as_they_end([slow, quick], 600)), quick)
        with self.assertRaises(TimeoutError):
            list(processes.as_they_end([slow, quick], 0.05))
        processes.end([slow], 600)
        self.assertEqual(slow.poll(), 143)  # SIGTERM


if __name__ == "__main__":
    unittest.main()
