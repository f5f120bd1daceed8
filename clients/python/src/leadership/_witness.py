"""Lets the host's witness report the exit of this process, so that a successor need not wait (docs/build/failover.md)."""

import _socket
import contextlib
import hashlib
import logging
import os
import secrets
import socket

from . import _native

DEFAULT_SOCKET = "/run/omnirelay/witness.sock"

log = logging.getLogger("leadership")
_keys: dict[int, str] = {}


def exit_key() -> str:
    """Return the secret with which a witness, or the child of direct mode, ends the sessions of this process."""
    return _keys.setdefault(os.getpid(), secrets.token_hex(32))


class Witness:
    def __init__(self, path: str) -> None:
        self._path, self._key, self._lock = path, exit_key(), _native.new_lock()
        self._descriptor: int | None = None  # not a socket object, which Python would close before the process has ended
        self._warned = False
        used = path != "off" and hasattr(socket, "AF_UNIX")
        self.labels = {"exit-digest": hashlib.sha256(self._key.encode()).hexdigest()} if used else {}

    def connect(self) -> None:
        """Connect, or connect again if the witness has restarted. It never blocks."""
        if not self.labels:
            return
        with self._lock, contextlib.suppress(OSError):
            descriptor, self._descriptor = self._descriptor, None
            with contextlib.closing(_socket.socket(socket.AF_UNIX, fileno=descriptor)) as connection:  # never a patched one
                connection.setblocking(False)
                if descriptor is None:
                    connection.connect(self._path)
                    connection.sendall(f"watch {self._key} {os.getpid()}\n".encode())
                self._read(connection)
                self._descriptor = connection.detach()

    def _read(self, connection: _socket.socket) -> None:
        with contextlib.suppress(BlockingIOError):
            answer = connection.recv(1024)
            if not answer:
                raise ConnectionResetError
            if answer.startswith(b"error") and not self._warned:
                self._warned = True
                _native.deliver(log.warning, "the witness refused this process: %s", answer.decode(errors="replace").strip())


# A forked child gets its own key. It keeps its parent's socket open, because it may be doing a part of the parent's work,
# and the witness must not report the parent's exit before that work has ended.
_witnesses: dict[tuple[int, str], Witness] = {}


def witness_at(path: str) -> Witness:
    return _witnesses.get(key := (os.getpid(), path)) or _witnesses.setdefault(key, Witness(path))
