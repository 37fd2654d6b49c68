"""A host of an open job that is steered by files: ending_host.py ENTRY SIZE KEYWORDS

In each step, it adds 1 to its entry of the model, and prints a JSON line. It looks for these files,
in its own folder and in the one above:

    finish  it calls finish(), and prints the result
    hang    it makes no call while this file exists
    exit    native code calls exit(3); with the file slow-exit, another library then takes a moment
"""

import array
import contextlib
import ctypes
import hashlib
import json
import logging
import os
import signal
import sys
import time

STEP_S, ENTRIES = 0.05, 8
libc = ctypes.CDLL(None)


def has(name):
    return os.path.exists(name) or os.path.exists(f"../{name}")


def tell(node, x, **more):
    figures = {"step": node.step, "progress": node.progress, "members": node.members,
               "entries": list(x[:ENTRIES])}
    print(json.dumps(figures | more), flush=True)


def main(entry, size, keywords):
    if has("slow-exit"):  # before the library is loaded, so that it runs after its destructors
        getattr(libc, "__cxa_atexit")(libc.usleep, ctypes.c_void_p(500_000), None)
    import starling

    logging.basicConfig()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    x = array.array("d", [0] * size)
    node = starling.Node(None, x, out="run", **keywords)
    tell(node, x, start=node.progress)
    with contextlib.suppress(starling.Ended):
        while not has("finish"):
            time.sleep(STEP_S)
            if has("exit"):
                libc.exit(3)
            if not (has("hang") or has("finish")):
                x[entry % ENTRIES] += 1
                node.mix(x)
                tell(node, x)
    while has("hang"):
        time.sleep(STEP_S)
    began = time.time()
    node.finish(x)
    tell(node, x, model=hashlib.sha256(x).hexdigest(), last_mean=node.stats().get("last_mean"),
         began=began, ended=time.time())
    sys.exit(node.close())


main(int(sys.argv[1]), int(sys.argv[2]), json.loads(sys.argv[3]))
