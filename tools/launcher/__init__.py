"""The Python behind tools/cluster, launch, collect, compare, quickstart and the benchmarks.

To follow one run, read cluster.py, then nodes.py and watch.py. Every child process of every script
and every process test starts in processes.py.
"""

import sys

if sys.version_info < (3, 10):
    sys.exit(f"Starling needs Python 3.10 or newer; this is Python {sys.version.split()[0]}")
