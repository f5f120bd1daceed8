"""Lets the host's witness report the exit of this process, so that a successor need not wait (docs/build/witness.md)."""

import contextlib
import hashlib
import os
import secrets
import socket
import threading

from ._nodes import log

DEFAULT_SOCKET = "/run/omnirelay/witness.sock"


class Witness:
    def __init__(self, path: str) -> None:
        self._path, self._key, self._lock = path, secrets.token_hex(32), threading.Lock()
        self._descriptor: int | None = None  # not a socket object, which Python would close before the process has ended
        self._warned = False
        used = path != "off" and hasattr(socket, "AF_UNIX")
        self.labels = {"exit-digest": hashlib.sha256(self._key.encode()).hexdigest()} if used else {}

    def connect(self) -> None:
        """Connect, or connect again if the witness has restarted. It never blocks."""
        if not self.labels:
            return
        with self._lock:
            try:
                self._greet()
            except OSError:
                if self._descriptor is not None:
                    os.close(self._descriptor)
                self._descriptor = None

    def _greet(self) -> None:
        if self._descriptor is None:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.setblocking(False)
                connection.connect(self._path)
                connection.sendall(f"watch {self._key} {os.getpid()}\n".encode())
                self._descriptor = connection.detach()
        with contextlib.suppress(BlockingIOError):
            answer = os.read(self._descriptor, 1024)
            if not answer:
                raise ConnectionResetError
            if answer.startswith(b"error") and not self._warned:
                self._warned = True
                log.warning("the witness refused this process: %s", answer.decode(errors="replace").strip())


# A forked child gets its own key. It keeps its parent's socket open, because it may be doing a part of the parent's work,
# and the witness must not report the parent's exit before that work has ended.
_witnesses: dict[tuple[int, str], Witness] = {}


def witness_at(path: str) -> Witness:
    return _witnesses.setdefault((os.getpid(), path), Witness(path))
