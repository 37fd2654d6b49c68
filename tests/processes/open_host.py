"""A host of an open job: open_host.py ENTRY KEYWORDS

In each step, it adds 1 to its entry of the model. It writes JSON lines to stdout, and finishes
after SIGUSR1. KEYWORDS are those of starling.Node, as JSON.
"""

import hashlib
import json
import logging
import signal
import sys
import time

import numpy as np
import starling

SIZE, ENTRIES, STEP_S, TELLS_EVERY = 20_000, 128, 0.02, 5
ENTRY, KEYWORDS = int(sys.argv[1]), json.loads(sys.argv[2])
asked_to_finish = []
signal.signal(signal.SIGUSR1, lambda *_: asked_to_finish.append(True))
logging.basicConfig()


def tell(node, step, x, **more):
    figures = {"step": step, "progress": node.progress, "id": node.id, "members": node.members,
               "control_bytes": node.stats().get("control_bytes_sent", 0),
               "entries": x[:ENTRIES].round(4).tolist()}
    print(json.dumps(figures | more), flush=True)


def main():
    x, step = np.zeros(SIZE), 0
    with starling.Node(None, x, **KEYWORDS) as node:
        while not asked_to_finish:
            time.sleep(STEP_S)
            x[ENTRY] += 1
            node.mix(x)
            step += 1
            if step % TELLS_EVERY == 1:
                tell(node, step, x)
        node.finish(x)
        tell(node, step, x, model=hashlib.sha256(x.tobytes()).hexdigest(),
             largest_other=abs(x[ENTRIES:]).max())


main()
