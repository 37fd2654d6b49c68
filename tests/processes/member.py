"""Speaks as a member of a cluster, with its key: sends any control frame to other nodes."""

import ctypes
import json
import struct
import time

zmq = ctypes.CDLL("libzmq.so.5")
for name in ("zmq_ctx_new", "zmq_socket"):
    getattr(zmq, name).restype = ctypes.c_void_p
_hashes = ctypes.CDLL("libxxhash.so.0")
_hashes.XXH3_64bits.restype = _hashes.XXH3_64bits_withSeed.restype = ctypes.c_uint64
DEALER, LINGER, PUBLIC, SECRET, SERVER, TIMEOUT = 5, 17, 48, 49, 50, 27

HELLO, WELCOME, REFUSE, STATE, ASK, DONE, PROBE = 1, 2, 3, 6, 7, 9, 10
VERSION = 8


def xxh3(text: bytes, seed: int | None = None) -> int:
    size = ctypes.c_size_t(len(text))
    if seed is None:
        return _hashes.XXH3_64bits(text, size)
    return _hashes.XXH3_64bits_withSeed(text, size, ctypes.c_uint64(seed))


def frame(kind: int, body: dict | bytes, sender: int, view=0, session=0, version=VERSION) -> bytes:
    text = body if isinstance(body, bytes) else json.dumps(body).encode()
    head = struct.pack("<4sBBBBQII", b"STLN", version, kind, 0, 0, view, session, sender)
    head += struct.pack("<IHHIIIIII", 0, 0, 0, 0, len(text), 0, 0, 0, 0)
    check = xxh3(b"", xxh3(head + struct.pack("<Q", xxh3(text))))
    return head + struct.pack("<Q", check) + text


class Call:
    """One connection to a node. keys: (public, secret, key of that node), or None."""

    def __init__(self, case, address: str, sender: int, keys=None):
        self.sender, self.view, self.session = sender, 0, 0
        context = ctypes.c_void_p(zmq.zmq_ctx_new())
        self._socket = ctypes.c_void_p(zmq.zmq_socket(context, DEALER))
        self._set(LINGER, struct.pack("i", 0))
        self._set(TIMEOUT, struct.pack("i", 100))
        for option, key in zip((PUBLIC, SECRET, SERVER), keys or ()):
            self._set(option, key.encode() + b"\0")
        assert zmq.zmq_connect(self._socket, address.encode()) == 0, address
        case.addCleanup(zmq.zmq_ctx_term, context)
        case.addCleanup(self.close)

    def close(self) -> None:
        if self._socket:
            zmq.zmq_close(self._socket)
        self._socket = None

    def _set(self, option: int, value: bytes) -> None:
        size = ctypes.c_size_t(len(value))
        assert zmq.zmq_setsockopt(self._socket, option, value, size) == 0, option

    def send(self, kind: int, body: dict | bytes, wait=True, version=VERSION) -> None:
        text = frame(kind, body, self.sender, self.view, self.session, version)
        sent = zmq.zmq_send(self._socket, text, ctypes.c_size_t(len(text)), 0 if wait else 1)
        assert sent >= 0 or not wait

    def hear(self, *kinds: int) -> dict:
        """The body of the next frame of one of these kinds, or {} after a second."""
        buffer = ctypes.create_string_buffer(1 << 20)
        deadline = time.monotonic() + 1
        while time.monotonic() < deadline:
            size = zmq.zmq_recv(self._socket, buffer, ctypes.c_size_t(len(buffer)), 0)
            if size >= 64 and buffer.raw[5] in kinds:
                self.view = struct.unpack("<Q", buffer.raw[8:16])[0]
                return json.loads(buffer.raw[64:size])
        return {}

    def ask(self) -> None:
        """The question of --check."""
        body = {"id": self.sender, "number": 1, "answer": False, "running": False, "clock_s": 0.0}
        self.send(PROBE, body | {"shared": {}, "filler": ""}, wait=False)

    def probe(self) -> dict:
        self.ask()
        return self.hear(PROBE)

    def hello(self, shared: dict, **more) -> dict:
        """Asks for a session. The answer is a WELCOME, a REFUSE, or {}."""
        nonce = time.monotonic_ns()
        body = {"id": self.sender, "instance": "ab" * 16, "nonce": nonce, "window": 1,
                "counter": 1, "view": 0, "begun": True, "heals": False, "shared": shared,
                "expected": [], "done": 0}
        self.send(HELLO, body | more)
        answer = self.hear(WELCOME, REFUSE)
        if "nonce" in answer:
            both = struct.pack("<QQ", *sorted((nonce, answer["nonce"])))
            self.session = xxh3(both) & 0xFFFFFFFF | 1
        return answer
