"""Programs with a node inside: embedded_programs.py PROGRAM ID FOLDER

embedding_test.py starts one of them per node. They use Starling as docs/embedding.md describes it,
and write JSON lines to stdout.
"""

import gzip
import json
import os
import pathlib
import sys
import time
import warnings

import numpy as np
import starling

DATA = pathlib.Path(__file__).resolve().parents[2] / "data"
PROGRAM, ME, FOLDER = sys.argv[1], int(sys.argv[2]), pathlib.Path(sys.argv[3])
# Some of them fork beside their node on purpose, of which Python warns from 3.12 on.
warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)


def tell(**figures):
    print(json.dumps(figures), flush=True)


def place(name="run"):
    """The keywords of a node: its id, where the nodes meet, and the run folder."""
    return {"id": ME, "meet": FOLDER / f"meet-{name}", "out": FOLDER / name}


def libsvm(name, columns):
    """The rows and labels of a data set, in plain Python."""
    opened = gzip.open if name.endswith(".gz") else open
    with opened(DATA / name, "rt") as file:
        lines = [line.split() for line in file]
    rows = np.zeros((len(lines), columns))
    for row, words in zip(rows, lines):
        for word in words[1:]:
            column, value = word.split(":")
            row[int(column) - 1] = float(value)
    return rows, np.array([float(words[0]) for words in lines])


def average():
    """Also forks during the run, as a DataLoader does."""
    x = np.zeros((10, 100))
    node = starling.Node(FOLDER / "run.toml", x, **place())
    x[:] = ME
    for step in range(8):
        if step == 4:
            child = os.fork()
            if child == 0:
                try:
                    node.mix(x)
                except starling.Refused:
                    sys.exit(7)
            tell(child=os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        node.mix(x)
    tell(least=x.min(), most=x.max(), step=node.step, members=node.members, stats=node.stats())
    tell(code=node.close())


def train():
    """Softmax regression. This program sees the digits with d mod 4 = ID only, 2 or 3 classes. It
    has a child that lives longer, as the workers of a DataLoader may do after its death."""
    rows, labels = libsvm("digits.libsvm.gz", 64)
    rows /= 16
    classes = labels.astype(int)
    mine = classes % 4 == ME
    inputs, targets = rows[mine], np.eye(10)[classes[mine]]
    x = np.zeros((64, 10))
    node = starling.Node(FOLDER / "run.toml", x, **place())

    def accuracy():
        return float(np.mean((rows @ x).argmax(1) == classes))

    if os.fork() == 0:
        while FOLDER.exists() and not (FOLDER / "stop").exists():
            time.sleep(0.05)
        os._exit(0)
    tell(start=accuracy(), step=node.step)
    calls, first = 0, node.step
    try:
        while not (FOLDER / "stop").exists():
            scores = np.exp(inputs @ x)
            x -= 0.5 * inputs.T @ (scores / scores.sum(1, keepdims=True) - targets) / len(inputs)
            node.mix(x)
            calls += 1
            tell(calls=calls, step=node.step, members=node.members)
        end = "closed"
    except (starling.Ended, starling.Lost) as error:
        end = type(error).__name__
    tell(end=end, accuracy=accuracy(), calls=calls, steps=node.step - first)
    node.close()


def minimize(*algorithms, pause=False):
    """Least squares on a quarter of the rows. The oracle has all rows.

    pause  program 0 stops at its 30th evaluation, until the file "go" exists
    """
    rows, labels = libsvm("heart_scale.libsvm", 13)
    rows = np.hstack([rows, np.ones((len(rows), 1))])
    mine, targets = rows[ME::4], labels[ME::4]
    curvature = np.linalg.eigvalsh(mine.T @ mine)
    solution = np.linalg.lstsq(rows, labels, rcond=None)[0]

    calls = 0

    def loss(x):
        nonlocal calls
        calls += 1
        if pause and ME == 0 and calls == 30:
            tell(paused=calls)
            while not (FOLDER / "go").exists():
                time.sleep(0.01)
        errors = mine @ x - targets
        return errors @ errors / 2, mine.T @ errors

    for algorithm in algorithms:
        keys = {"shared.algorithm.kind": algorithm, "shared.stop.gradient_norm": 1e-9}
        found = starling.minimize(loss, np.zeros(14), FOLDER / "run.toml", set=keys,
                                  smoothness=curvature[-1], convexity=max(curvature[0], 0.0),
                                  **place(algorithm))
        tell(algorithm=algorithm, status=found.status, error=float(abs(found.x - solution).max()))


def torch():
    """A network with batch normalization. A scheduler changes the step size before each mix."""
    import starling.torch
    import torch

    rows, labels = libsvm("digits.libsvm.gz", 64)
    inputs = torch.tensor(rows / 16, dtype=torch.float32)
    classes = torch.tensor(labels, dtype=torch.long)
    mine = classes % 4 == ME
    overlap = FOLDER.joinpath("overlap").exists()
    torch.manual_seed(1)
    model = torch.nn.Sequential(torch.nn.Linear(64, 32), torch.nn.BatchNorm1d(32, momentum=0.01),
                                torch.nn.ReLU(), torch.nn.Linear(32, 10))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    schedule = torch.optim.lr_scheduler.StepLR(optimizer, 100, 0.9)
    node = starling.torch.attach(model, optimizer, FOLDER / "run.toml", every=2, overlap=overlap,
                                 **place())
    torch.manual_seed(ME)
    for _ in range(400):
        batch = torch.randint(int(mine.sum()), (32,))
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(model(inputs[mine][batch]), classes[mine][batch])
        loss.backward()
        optimizer.step()
        schedule.step()
    rate = optimizer.param_groups[0]["lr"]
    code = node.close()
    model.eval()
    with torch.no_grad():
        accuracy = (model(inputs).argmax(1) == classes).float().mean().item()
    tell(accuracy=accuracy, rate=rate, step=node.step, code=code)


{
    "average": average,
    "train": train,
    "minimize": lambda: minimize("gradient_tracking", "mudag", "exact_diffusion"),
    "return": lambda: minimize("mudag", pause=True),
    "torch": torch,
}[PROGRAM]()
