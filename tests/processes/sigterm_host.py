"""A host that sends SIGTERM to itself: sigterm_host.py ENTRY HANDLER WAY_OUT CALL KEYWORDS

In each step, it adds 1 to its entry of the model, and prints a JSON line. It looks for these files,
in its own folder and in the one above:

    notice   it sends the signal, and then takes its way out
    close    it calls close(), and sends the signal a moment later
    finish   it ends its loop, and calls finish()
    patient  after the signal, finish() waits for as long as a test may take; otherwise for a moment
"""

import array
import asyncio
import contextlib
import faulthandler
import json
import logging
import os
import signal
import sys
import threading
import time

HANDLERS = ("before import", "before open", "after open", "chained", "asyncio", "thread")
WAYS_OUT = ("with", "close", "finish", "return", "script", "exit 0", "exit 1", "exception",
            "with, exit 0", "with, exception", "handler exits", "with, handler exits")
ENTRIES, LARGE_CHANGE = 3, 3e6
noticed = threading.Event()


def has(name):
    return os.path.exists(name) or os.path.exists(f"../{name}")


class Host:
    def __init__(self, entry, handler, way_out, call, keywords):
        self.entry, self.handler, self.way_out, self.call = int(entry), handler, way_out, call
        self.keywords, self.x = json.loads(keywords), array.array("d", [0] * ENTRIES)

    def tell(self, node, **more):
        print(json.dumps({"step": node.step, "members": node.members, "entries": list(self.x),
                          **more}), flush=True)

    def on_signal(self, number=signal.SIGTERM, frame=None):
        assert number == signal.SIGTERM
        noticed.set()
        if "handler exits" in self.way_out:
            sys.exit(0)

    def install(self, *handlers):
        if self.handler in handlers:
            assert signal.signal(signal.SIGTERM, self.on_signal) == signal.SIG_DFL

    def open(self):
        self.install("before import")
        if self.handler == "before import":
            faulthandler.register(signal.SIGTERM, chain=True)
        import starling

        self.install("before open", "chained")
        node = starling.Node(None, self.x, out="run", **self.keywords)
        self.install("after open")
        if self.handler == "chained":  # as Lightning does
            earlier = signal.getsignal(signal.SIGTERM)
            assert earlier == self.on_signal
            assert signal.signal(signal.SIGTERM, lambda *given: earlier(*given)) == earlier
        return node

    def step(self, node, change):
        self.x[self.entry] += change
        if self.call == "mix":
            node.mix(self.x)
        else:
            node.neighbor_values(1.0)
        self.tell(node)

    def finish(self, node):
        if not has("usual"):
            sys.modules["starling"]._WAIT_AT_END = 100 if has("patient") else 0.01
        began = time.monotonic()
        try:
            node.finish(self.x)
        except sys.modules["starling"].Ended as error:
            print(error, file=sys.stderr)
        self.tell(node, last_mean=node.stats().get("last_mean"), waited=time.monotonic() - began)

    def train(self, node):
        for _ in node.steps(1e9):
            if has("finish"):
                return self.finish(node)
            if has("close"):
                threading.Timer(0.5, os.kill, (os.getpid(), signal.SIGTERM)).start()
                return node.close()
            time.sleep(0.01)
            is_last = has("notice") and not noticed.is_set()
            self.step(node, LARGE_CHANGE if is_last else 1)
            if is_last:
                os.kill(os.getpid(), signal.SIGTERM)
                while not noticed.wait(0.01):
                    pass
                if self.way_out != "trains on":
                    return self.take_way_out(node)

    def take_way_out(self, node):
        way_out = self.way_out.removeprefix("with, ")
        if way_out.startswith("exit"):
            sys.exit(int(way_out[-1]))
        if way_out == "exception":
            raise RuntimeError("told to go")
        if way_out == "finish":
            self.finish(node)
        if way_out in ("close", "end"):
            node.close(end=way_out == "end")

    def run(self):
        node = self.open()
        if self.way_out != "return":
            self.node = node  # it stays open until Python exits
        with node if self.way_out.startswith("with") else contextlib.nullcontext():
            self.train(node)

    async def run_in_thread(self):
        if self.handler == "asyncio":
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, self.on_signal)
        await asyncio.to_thread(self.run)

    def main(self):
        logging.basicConfig()
        if self.handler not in ("asyncio", "thread"):
            return self.run()
        import starling  # noqa: F401 (in the main thread, as at the top of a program)

        self.install("thread")
        asyncio.run(self.run_in_thread())


if __name__ == "__main__":
    host = Host(*sys.argv[1:])
    host.main()
