"""Programs that mix in place: in_place_programs.py PROGRAM ID FOLDER

in_place_test.py starts one of them per node. Each writes JSON lines to stdout.
"""

import array
import json
import pathlib
import shutil
import sys
import time

import starling

PROGRAM, ME, FOLDER = sys.argv[1], int(sys.argv[2]), pathlib.Path(sys.argv[3])
if PROGRAM != "endless":  # which starts often, and twice as fast without NumPy
    import numpy as np


def tell(**figures):
    print(json.dumps(figures), flush=True)


def node_of(x, name="run", **more):
    return starling.Node(FOLDER / "run.toml", x, id=ME, meet=FOLDER / f"meet-{name}",
                         out=FOLDER / name, **more)


def refusal(call):
    try:
        call()
    except starling.Refused as error:
        return str(error)
    return None


def values_of(node, size=100_003):
    return np.random.default_rng(node).normal(size=size).astype(np.float32)


def wait_for(name):
    while not (FOLDER / name).exists():
        time.sleep(0.01)


def means():
    """Each result goes to a file; the test has the oracle."""
    results = {}
    x = np.zeros_like(values_of(ME))
    with node_of(x) as node:
        results["plain"] = values_of(ME)
        node.mix(results["plain"])
        sent = node.stats()["bytes_sent"] / x.nbytes
        results["weighted"] = values_of(ME)
        node.mix(results["weighted"], weight=ME)
        results["part"] = values_of(ME)[7:1007]
        node.start(results["part"], begin=7, copy=False).wait(results["part"])
        results["half"] = node.mean(values_of(ME, 999).astype(np.float16))
        tell(sent=sent, metric=node.mean(10.0 * ME, weight=1 + ME), step=node.step,
             sizes=refusal(lambda: node.mean(np.zeros(2 + (ME == 3)))),
             no_weight=refusal(lambda: node.mean(1.0, weight=0)),
             negative=refusal(lambda: node.mix(x, weight=-1)),
             parts=refusal(lambda: node.mix(x[:2], begin=2 * (ME == 1))),
             outside=refusal(lambda: node.mix(x, begin=1)))
        unweighted = values_of(ME)
        node.mix(unweighted, weight=0)
        assert (unweighted == values_of(ME)).all(), "without any weight, x stays"
        results["finish"] = values_of(ME)
        node.finish(results["finish"])
    for start in ("mean", 2):
        results[f"start {start}"] = values_of(ME)
        node = node_of(results[f"start {start}"], f"start-{start}", start=start)
        node.mean(0)  # now all have their start values
        node.close(leave=True)
    np.savez(FOLDER / f"results-{ME}.npz", **results)


def memory():
    def resident(key):
        return 1024 * int(pathlib.Path("/proc/self/status").read_text().split(key)[1].split()[0])

    x = np.ones(12_000_000, np.float32)
    before = resident("VmRSS:")
    with node_of(x) as node:
        x += ME
        node.mix(x)
    tell(models=(resident("VmHWM:") - before) / x.nbytes, x=float(x[-1]))


def uneven():
    x = np.zeros(10)
    node = node_of(x)
    for _ in range(5 * (1, 3, 2, 4)[ME]):
        x += 1
        node.mix(x)
    tell(x=x[0], members=node.members, code=node.close(leave=True))


def epochs():
    """The programs with short epochs wait in a mean while the others mix."""
    x = np.zeros(10)
    with node_of(x) as node:
        for _ in range(2):
            for _ in range((5, 15, 10, 20)[ME]):
                x += 1
                node.mix(x)
            node.mean(ME)
        node.finish(x)
    tell(x=x[0])


def exits():
    """Program 0 ends without close(), with the status in the file, or by an exception."""
    global node  # it lives until the interpreter ends
    x = np.zeros(10)
    node = node_of(x)
    try:
        for step in range(20):
            if ME == 0 and step == 3:
                sys.exit(int((FOLDER / "status").read_text()))
            node.mix(x)
    except starling.Ended:
        pass
    tell(step=node.step, members=node.members)


def pause():
    """Program 3 pauses until the others have made ten more mixes. Each step adds 1 to its entry."""
    x = np.zeros(4)
    with node_of(x) as node:
        for step in range(25):
            x[ME] += 1
            if ME == 3 and step == 5:
                last = node.step + 10
                (FOLDER / "paused").touch()
                while node.step < last:
                    time.sleep(0.01)
            if ME != 3 and step == 5:
                wait_for("paused")
            node.mix(x)
        node.finish(x)
    tell(x=list(x))


def tail():
    """Program 3 begins when the others are at their end. Each makes 9 steps after its mix."""
    x = np.zeros(4)
    with node_of(x) as node:
        if ME == 3:
            for other in range(3):
                wait_for(f"finishes-{other}")
        for step in range(1, 30):
            x[ME] += 1
            if step % 10 == 0:
                node.mix(x)
        (FOLDER / f"finishes-{ME}").touch()
        node.finish(x)
    tell(x=list(x))


def until_stopped():
    x = np.zeros(8)
    with node_of(x, "finished") as node:
        node.finish(x)
    node = node_of(x)
    try:
        while True:
            x += ME
            node.mix(x)
            tell(step=node.step)
            time.sleep(0.01)
    except starling.Ended:
        pass
    try:
        node.finish(x)
        tell(x=x[0])
    except starling.Ended:
        tell(x=None)
    node.close()


def endless():
    x = array.array("d", [0] * 1000)
    node = node_of(x, state=lambda: f"of node {ME}".encode())
    state = node.joined_state
    tell(start=x[0], step=node.step, state=state and state.decode())
    try:
        while not (FOLDER / "stop").exists():
            if (FOLDER / f"leave-{ME}").exists():
                return tell(code=node.close(leave=True))
            x[0] += 1
            node.mix(x)
            tell(step=node.step, x=x[0], ids=node.mean(ME), members=node.members, size=node.size,
                 sent=node.stats()["bytes_sent"])
            time.sleep(0.01)
    except starling.Ended:
        pass
    tell(code=node.close())


def gossip():
    """Program 3 is slow. Each step adds 1 to one entry, and the halves of x take turns."""
    for kind in (np.float64, np.float16):
        x = np.zeros(8, kind)
        with node_of(x, kind.__name__) as node:
            for step in range(40):
                half = 4 * (step % 2)
                x[half + ME] += 1
                time.sleep(0.02 if ME == 3 else 0.005)
                node.mix(x[half : half + 4], begin=half)
            metric = node.mean(ME)
            node.finish(x)
            tell(x=x.tolist(), metric=metric, transfers=node.stats().get("transfers"))


def checkpoints():
    for start in (0.0, 0.0, -500.0):
        x = np.full(11, start, (FOLDER / "type").read_text())
        try:
            with node_of(x) as node:
                told = {"start": float(x[0]), "step": node.step, "mean": node.mean(ME)}
                for _ in range(25):
                    x += 1
                    node.mix(x)
                tell(**told)
            if told["step"] == 0:
                shutil.copy(FOLDER / f"run/node-{ME}/checkpoints/step-25.safetensors",
                            FOLDER / f"saved-{ME}")
        except starling.Refused as error:
            tell(refusal=str(error))


def robust():
    """Program 0 lies, and program 3 makes fewer mixes."""
    for kind in (np.float64, np.float16):
        x = np.zeros(6, kind)
        with node_of(x, kind.__name__) as node:
            x[:] = 1000 if ME == 0 else ME
            node.mix(x)
            first = x.tolist()
            for _ in range(3 if ME == 3 else 7):
                node.mix(x[2:], begin=2)
            weight, metric = refusal(lambda: node.mix(x, weight=2)), node.mean(ME)
            x[:] = 1000 if ME == 0 else ME
            node.finish(x)
            tell(first=first, last=x.tolist(), weight=weight, metric=metric)


def coded_checkpoints():
    """One job makes 40 mixes at once, and another one in two starts."""
    for name, last in (("whole", 40), ("halves", 20), ("halves", 40)):
        x = np.zeros(500)
        with node_of(x, name) as node:
            first = node.step
            while node.step < last:
                x -= 0.05 * (ME + 1) * (x - values_of(ME, 500))
                node.mix(x)
            node.mean(0)
        tell(first=first, x=x.tolist())


def advice():
    """Program 3 is slow until all others have been told."""
    x = np.zeros(4)
    with node_of(x) as node:
        while x[0] < 0.7:
            time.sleep(0.2 if ME == 3 else 0.01)
            x[0] = "advice" in node.stats()
            node.mix(x)
        for _ in range(15):
            time.sleep(0.2)
            node.mix(x)
        tell(advice=node.stats().get("advice"))


globals()[PROGRAM]()
