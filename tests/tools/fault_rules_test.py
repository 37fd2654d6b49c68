#!/usr/bin/env python3
"""tools/fault-proxy: the language of faults, their times, and the address fault_proxy."""

import pathlib
import re
import subprocess
import sys
import unittest
import unittest.mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))

from launcher import fault_proxy, fault_rules  # noqa: E402
from launcher.addresses import TcpAddresses  # noqa: E402
from launcher.fault_edges import Edge  # noqa: E402
from launcher.project import UsageError  # noqa: E402


class Language(unittest.TestCase):
    def test_a_rule_has_a_time_a_place_and_a_fault(self):
        rule = fault_rules.parse_rule("at 2 edge 0-3 cut 0.3 fin")
        self.assertEqual((rule.when, rule.amount, rule.kind), ("at", 2.0, "cut"))
        self.assertEqual((rule.low, rule.high, rule.polite), (0.3, 0.3, True))
        self.assertEqual(rule.directions(0, 3), [(0, 3), (3, 0)])
        self.assertEqual(rule.directions(0, 2), [])
        rule = fault_rules.parse_rule("every 50kB all cut 100..300ms")
        self.assertEqual((rule.amount, rule.in_bytes), (50e3, True))
        self.assertEqual((rule.low, rule.high), (0.1, 0.3))
        rule = fault_rules.parse_rule("after 1MiB edge 3>0 half-open 5")
        self.assertEqual((rule.when, rule.amount), ("after", 2.0**20))
        self.assertEqual(rule.directions(0, 3), [(3, 0)])
        rule = fault_rules.parse_rule("node 2 rate 200kB/s")
        self.assertEqual((rule.when, rule.amount, rule.low), ("at", 0.0, 200e3))
        self.assertEqual((rule.directions(1, 2), rule.directions(0, 1)), ([(1, 2), (2, 1)], []))

    def test_a_script_may_have_lines_comments_and_a_seed(self):
        read = fault_rules.parse("# nothing\nall delay 1ms; seed 7\n  node 1 reset  # now; or\n")
        self.assertEqual((len(read.rules), read.seed), (2, 7))

    def test_the_error_for_a_wrong_rule_quotes_the_rule(self):
        for line, named in {
            "all cut": "needs a time",
            "all cut 3..1": "ends before",
            "all cut 3h": "'3h'",
            "all flip": "needs a number of bytes",
            "all flip 3": "'3'",
            "all explode": "'explode'",
            "edge 3-3 reset": "'edge 3-3'",
            "edge 3 reset": "'edge 3'",
            "neighbor 3 reset": "'neighbor 3'",
            "at soon all reset": "'soon'",
            "after 3s all reset": "'3s'",
            "every 0 all reset": "above 0",
            "every 1s all delay 1ms": "at or after",
            "edge 0>3 cut 1": "both directions",
            "all reset now": "'now'",
            "at": "''",
        }.items():
            with self.subTest(line), self.assertRaises(UsageError) as raised:
                fault_rules.parse(line)
            self.assertIn(named, str(raised.exception))
            self.assertIn(f"'{line}'", str(raised.exception))
            self.assertNotIn("\n", str(raised.exception))
        with self.assertRaisesRegex(UsageError, "'node 8 reset': the nodes are 0..7"):
            fault_rules.check_nodes(fault_rules.parse("node 8 reset"), 8)

    def test_every_example_in_the_documents_and_in_help_is_valid(self):
        page = (ROOT / "docs/reference/failures.md").read_text("utf-8")
        shown = re.findall(r"^```faults\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
        self.assertTrue(shown)
        help_text = subprocess.run(
            [ROOT / "tools/fault-proxy", "--help"], capture_output=True, text=True, check=True
        ).stdout
        lines = [re.split(r"\s{3,}", line.strip())[0] for line in help_text.splitlines()]
        shown += [line for line in lines if re.match(r"(every|at|after|all|seed) .*\d", line)]
        rules = [rule for text in shown for rule in fault_rules.parse(text).rules]
        self.assertGreater(len(rules), 8)
        kinds = {rule.kind for rule in rules}
        self.assertEqual(kinds, {*fault_rules.EVENTS, *fault_rules.SETTINGS})


class Hours:
    """A fake proxy whose clock jumps from one timer to the next."""

    def __init__(self, began: float):
        self.began, self.timers = began, []

    def after_begin(self, wait, call):
        self.call_at(self.began + wait, call)

    def call_at(self, when, call):
        self.timers.append((when, call))

    def run(self, until: float):
        for _ in range(10_000):
            when, call = min(self.timers, key=lambda timer: timer[0], default=(until, None))
            if when >= until:
                return
            self.timers.remove((when, call))
            call(when)
        raise AssertionError("more than 10,000 timers")


class Times(unittest.TestCase):
    def struck(self, text: str, seconds: float) -> list[float]:
        """When a rule applies to an edge that always works."""
        hours, times = Hours(1000.0), []
        edge = Edge(hours, 0, 1, seed=3)
        edge.works = lambda: True
        edge.apply = lambda rule, chance, now: times.append(now - hours.began)
        edge.add_rule(0, fault_rules.parse_rule(text))
        hours.run(hours.began + seconds)
        return times

    def test_a_fault_every_second_strikes_at_that_rate_for_an_hour(self):
        times = self.struck("every 1s all cut 0..0.3", 3600)
        for begin in range(0, 3600, 600):
            count = sum(begin <= time < begin + 600 for time in times)
            self.assertLess(abs(count - 600), 5 * 600**0.5, f"from {begin} s on")

    def test_a_fault_at_a_time_strikes_once(self):
        self.assertEqual(self.struck("at 7 edge 0-1 reset", 100), [7.0])


class Books(unittest.TestCase):
    def test_only_the_addresses_of_other_nodes_change_in_a_configuration(self):
        text = (
            '[shared]\nname = "tcp://127.0.0.1:70"\n'
            '[[node]]\nid = 0\nlisten = "tcp://127.0.0.1:7000"\npublic_key = "k"\n'
            "[[node]]\nid = 1\nlisten = 'tcp://127.0.0.1:7001'\n"
        )
        book = fault_proxy.read_addresses(text, "a.toml")
        self.assertEqual(book, {0: "tcp://127.0.0.1:7000", 1: "tcp://127.0.0.1:7001"})
        through = fault_proxy.book_for(0, text, book, {1: "tcp://127.0.0.1:9"})
        self.assertEqual(through, text.replace("'tcp://127.0.0.1:7001'", '"tcp://127.0.0.1:9"'))

    def test_the_proxy_does_not_take_the_port_of_a_node(self):
        found = TcpAddresses(3)
        own = found.addresses[0]
        with unittest.mock.patch.object(fault_proxy, "TcpAddresses", lambda count: found):
            ports = fault_proxy.open_ports(2, {0: own})
        self.assertNotIn(int(own.rpartition(":")[2]), [port.getsockname()[1] for port in ports])
        self.assertEqual(len(ports), 2)
        for port in ports:
            port.close()

    def test_a_file_without_tcp_addresses_is_refused(self):
        for text in ("[shared]\n", "[[node]]\nid = 0\n", "=", '[[node]]\nid=0\nlisten="ipc://a"\n'):
            with self.subTest(text), self.assertRaises(UsageError):
                fault_proxy.read_addresses(text, "a.toml")


if __name__ == "__main__":
    unittest.main()
