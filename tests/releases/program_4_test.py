#!/usr/bin/env python3
"""Checks that a build resumes the checkpoint of an open job, and knows its token again."""

import json
import socket
import struct
import sys
from pathlib import Path

from release_check import ENV, check, run, same

TOKEN = "stl1_0123456789abcdef0123456789abcdef0123456789abcdeff0fd273b"


def continues_and_finds_the_stored_fingerprint():
    data = Path("run/node-0/checkpoints/step-20.safetensors").read_bytes()
    header = json.loads(data[8:8 + int.from_bytes(data[:8], "little")])
    version, *_, token, root, inherited, others = struct.unpack(
        ">9Q", bytes.fromhex(header["__metadata__"]["scalars"]))
    same([version, root, inherited, others], [4, token, 0, 0], "the file")
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        ENV["STARLING_TOKEN"] = TOKEN
        output = run(sys.executable, "count.py", holder.getsockname()[1], 30)
    same(json.loads(output), dict(progress=20, x=[20.0], token=str(token)), "start")


if __name__ == "__main__":
    sys.exit(check("program-4", [("open", continues_and_finds_the_stored_fingerprint)]))
