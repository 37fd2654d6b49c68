#!/usr/bin/env python3
"""Memory and files do not grow with the steps. --day: as many steps as a day has at 25 a second."""

import pathlib
import re
import signal
import sys
import unittest

from harness import Cluster, heart

DAY = "--day" in sys.argv
STEPS = 86_400 * 25 if DAY else 60_000


def memory_kb(node) -> tuple:
    """All resident memory, and the allocated part. The kernel may drop the rest at any time."""
    memory = pathlib.Path(f"/proc/{node.pid}/smaps_rollup").read_text("utf-8")
    sizes = dict(re.findall(r"^(\w+):\s+(\d+)", memory, re.MULTILINE))
    return int(sizes["Rss"]), int(sizes["Anonymous"]) + int(sizes["Swap"])


class LongRun(unittest.TestCase):
    def test_memory_is_flat_and_files_are_bounded(self):
        more = {"shared.synchrony.mode": "ssp", "shared.membership.checkpoint_every": 5000}
        cluster = Cluster(self, heart(2, "complete", **more)).start()
        sizes = []
        for step in (20_000, STEPS):
            cluster.reach(step, 3000)
            sizes.append([memory_kb(node) for node in cluster.nodes.values()])
        cluster.nodes[0].signal(signal.SIGINT)
        cluster.finish()
        files = sum(path.stat().st_size for path in cluster.node_folder(0).rglob("*"))
        print(f"kB after 20,000 and {STEPS:,} steps: {sizes}; files of node 0: {files:,} bytes")
        for (resident, early), (_, late) in zip(*sizes):
            self.assertLess(late - early, 0.01 * resident)
        self.assertLess(files, 8 << 20)


if __name__ == "__main__":
    unittest.main(argv=[word for word in sys.argv if word != "--day"])
