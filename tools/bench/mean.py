"""The mean of a float32 vector over processes, beside Gloo and OpenMPI: `starling-bench mean`.

Each side makes one mean to warm up, and then several after a barrier each. A time is the median of
the slowest process. The sides take turns in each pass, and the table has the median of the passes.
The processor time is that of the busiest process. Other work on the machine changes it less.

Writes  a Markdown table to stdout.
Exits   with 1 if a mean is wrong.
"""

import argparse
import ctypes
import ctypes.util
import itertools
import os
import statistics
import time

import jobs
from command import header, parser_of
from launcher.project import RunError

SIDES = {"gloo": "Gloo", "mpi": "OpenMPI", "plain": "Starling", "header": "header checksum",
         "keys": "with keys", "bfloat16": "keys, bfloat16", "chebyshev": "Chebyshev",
         "one-peer": "one peer, in step", "pairwise": "pairwise", "long-chunks": "chunks of 1 MiB"}
# Without these names, OpenMPI would use shared memory instead of TCP.
MPIRUN = ("mpirun --allow-run-as-root --oversubscribe --bind-to none --mca pml ob1 --mca btl "
          "tcp,self --mca btl_tcp_if_include lo --mca oob_tcp_if_include lo -np").split()
Figures = dict[str, float]


def cipher_seconds(size: float) -> float:
    """Processor time to encrypt and decrypt this many bytes with AES-256-GCM, in the cache."""
    crypto = ctypes.CDLL(ctypes.util.find_library("crypto"))
    crypto.EVP_CIPHER_CTX_new.restype = crypto.EVP_aes_256_gcm.restype = ctypes.c_void_p
    context, aes = map(ctypes.c_void_p, (crypto.EVP_CIPHER_CTX_new(), crypto.EVP_aes_256_gcm()))
    record, written = ctypes.create_string_buffer(128 << 10), ctypes.byref(ctypes.c_int())
    began = time.process_time()
    for _, encrypts in itertools.product(range(200), (1, 0)):
        if not (crypto.EVP_CipherInit_ex(context, aes, None, bytes(32), bytes(12), encrypts)
                and crypto.EVP_CipherUpdate(context, record, written, record, len(record))):
            raise RunError("OpenSSL has no AES-256-GCM")
    crypto.EVP_CIPHER_CTX_free(context)
    return (time.process_time() - began) / 200 * size / len(record)


def measure(given: argparse.Namespace, side: str, nodes: int) -> list[Figures]:
    """For each size, the largest figures of all processes."""
    each = jobs.call("mean_job", given.bin, vars(given) | {"side": side, "nodes": nodes}, 900,
                     [*MPIRUN, nodes] if side == "mpi" else [])
    return [{key: max(figures[key] for figures in size) for key in size[0]} for size in zip(*each)]


def compare(given: argparse.Namespace, nodes: int) -> None:
    passes = [{side: measure(given, side, nodes) for side in given.sides}
              for _ in range(given.passes)]
    for (k, values), side in itertools.product(enumerate(given.values), given.sides):
        own, first = ([one[name][k] for one in passes] for name in (side, given.sides[0]))
        median = {key: statistics.median(figures[key] for figures in own) for key in own[0]}
        ratios = [statistics.median(a[key] / b[key] for a, b in zip(own, first))
                  for key in ("seconds", "processor")]
        cipher = cipher_seconds(nodes * median["sent"] * 4 * values) / len(os.sched_getaffinity(0))
        cells = [nodes, f"{values:,}", SIDES[side], f"{1e3 * median['seconds']:.4g}",
                 *(f"{ratio:.2f}" for ratio in ratios),
                 f"{1e3 * cipher:.4g}" if side in ("keys", "bfloat16") else "",
                 f"{median['memory']:.2f}" if values >= 1e7 else "",
                 f"{median['sent']:.2f}" if median["sent"] else ""]
        print("|", " | ".join(map(str, cells)), "|", flush=True)


def run(words: list[str]) -> int:
    parser = parser_of("mean", "The mean of a vector, beside Gloo and OpenMPI.")
    add = parser.add_argument
    add("--nodes", metavar="N", type=int, nargs="+", default=[4, 8], help="default: 4 8")
    add("--values", metavar="D", type=float, nargs="+", default=[1e3, 1e4, 1e5, 1e6, 2.5e7],
        help="default: 1e3 1e4 1e5 1e6 2.5e7")
    add("--sides", metavar="SIDE", choices=SIDES, nargs="+",
        default=["gloo", "mpi", "plain", "keys"],
        help=f"of {' '.join(SIDES)}; ratios refer to the first (default: gloo mpi plain keys)")
    add("--graph", metavar="KIND", default="ring", help="of Starling (default: ring)")
    add("--mbits", metavar="N", type=float, default=0,
        help="gives each process an uplink of this rate; needs root (default: loopback)")
    add("--passes", metavar="N", type=int, default=3, help="default: 3")
    given = parser.parse_args(words)
    if given.mbits and "mpi" in given.sides:
        parser.error("OpenMPI runs only on loopback; name other --sides")
    print(f"{header()}\n\n| processes | values | side | ms | ratio | ratio of processor time |"
          " cipher on all cores, ms | extra memory, models | sent, models |\n"
          "|---:|---:|---|---:|---:|---:|---:|---:|---:|")
    given.values = sorted({int(values) for values in given.values})
    for nodes in given.nodes:
        compare(given, nodes)
    return 0
