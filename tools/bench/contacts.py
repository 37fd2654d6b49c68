"""Six hosts that meet only in changing pairs fit one model: `starling-bench contacts`.

They have keys and files of their own, and start one after the other. A meeting lasts five seconds,
on a line with a delay of 20 ms that loses a tenth of its packets. One host is killed, and returns
without its folder. While the first host is alone, its processor time is measured.

Writes  a Markdown table to stdout.
Exits   with 1 unless all end by themselves, with equal files at the optimum of scikit-learn.
"""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
from contextlib import ExitStack

import numpy as np
from command import header, parser_of
from launcher.addresses import address_book, make_keys
from launcher.project import RunError
from network import MBIT, emulated
from sklearn.datasets import load_breast_cancer
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import log_loss

HOSTS, PORT, MEETING, LOSS, L2, LIMIT = 6, 7700, 5, 0.1, 1e-3, 1800
KILLED, DOWN = 2, 20


def partners(meeting: int) -> list[int]:
    order = np.random.default_rng(meeting).permutation(HOSTS).tolist()
    return [order[order.index(id) ^ 1] for id in range(HOSTS)]


def write_tables(folder: pathlib.Path) -> float:
    """Sorted by class, so most hosts see only one. Returns the optimum of scikit-learn."""
    rows, labels = load_breast_cancer(return_X_y=True)
    for id, part in enumerate(np.array_split(np.argsort(labels, kind="stable"), HOSTS)):
        np.savetxt(folder / f"{id}.csv", np.c_[rows[part], labels[part]], "%.17g", ",",
                   header=",".join(f"c{j}" for j in range(rows.shape[1] + 1)), comments="")
    fit = LogisticRegression(C=1 / (L2 * len(rows)), solver="newton-cholesky", tol=1e-12)
    fit.fit(rows, labels)
    return float(log_loss(labels, fit.predict_proba(rows)) + L2 / 2 * np.sum(fit.coef_**2))


def processor_seconds(process: subprocess.Popen[bytes]) -> float:
    return sum(int(path.read_text("ascii").split()[0])
               for path in pathlib.Path(f"/proc/{process.pid}/task").glob("*/schedstat")) / 1e9


def run(words: list[str]) -> int:
    parser = parser_of("contacts", "Fits a model on six hosts that meet only in changing pairs.")
    parser.add_argument("--apart", metavar="S", type=float, default=60,
                        help="seconds between two starts (default: 60)")
    given = parser.parse_args(words)
    began, draw = time.monotonic(), np.random.default_rng(0)

    def passes(sender: int, receiver: int) -> bool:
        meeting = int((time.monotonic() - began) / MEETING)
        return partners(meeting)[sender] == receiver and draw.random() > LOSS

    with (tempfile.TemporaryDirectory() as name, ExitStack() as stack,
          emulated([10 * MBIT] * HOSTS, 0.02, 1500, passes=passes) as hosts,
          make_keys(True, given.bin / "starling-topology", HOSTS) as keys):
        folder = pathlib.Path(name)
        best = write_tables(folder)
        (folder / "run.toml").write_text(
            f'[shared]\nobjective = {{ kind = "logistic", l2 = {L2}, classes = [0, 1] }}\n'
            f'topology.nodes = {HOSTS}\nsynchrony.mode = "contacts"\n[local]\ndata = "{{id}}.csv"\n'
            + address_book([f"tcp://{host.address}:{PORT}" for host in hosts], keys.public),
            "utf-8")

        def start(id: int) -> subprocess.Popen[bytes]:
            with hosts[id].visit():
                node = stack.enter_context(subprocess.Popen(
                    [os.fspath(given.bin / "starling-node"), "--config", "run.toml",
                     "--id", str(id), "--out", "run", *map(str, keys.options(id))], cwd=folder))
            stack.callback(node.kill)
            return node

        nodes = [start(0)]
        time.sleep(given.apart / 4)
        before = processor_seconds(nodes[0])
        time.sleep(given.apart * 3 / 4)
        idle = (processor_seconds(nodes[0]) - before) / (given.apart * 3 / 4)
        for id in range(1, HOSTS):
            time.sleep(given.apart * (id > 1))
            nodes.append(start(id))
        complete = time.monotonic()
        time.sleep(2 * MEETING)
        nodes[KILLED].kill()
        nodes[KILLED].wait()
        shutil.rmtree(folder / f"run/node-{KILLED}")
        time.sleep(DOWN)
        nodes[KILLED] = start(KILLED)
        codes = [node.wait(LIMIT) for node in nodes]
        seconds = time.monotonic() - complete
        models = {path.read_bytes() for path in folder.glob("run/node-*/model.safetensors")}
        summaries = [json.loads(path.read_text("utf-8"))
                     for path in folder.glob("run/node-*/summary.json")]
    gap = max(abs(summary["objective"] - best) for summary in summaries) / best
    print(f"{header()}\n\n| from the last start to the last end, s | most records of a node |"
          " from the optimum | a node alone, share of a core |\n|---:|---:|---:|---:|\n"
          f"| {seconds:.0f} | {max(summary['steps'] for summary in summaries)} | {gap:.0e} |"
          f" {100 * idle:.2f} % |")
    if any(codes) or len(models) != 1 or gap > 1e-9:
        raise RunError(f"exit codes {codes}, {len(models)} models, {gap} from the optimum")
    return 0
