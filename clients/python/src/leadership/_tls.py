"""TLS connections. Those of background threads bypass the patches of gevent and eventlet."""

import _socket
import io
import socket
import ssl
from collections.abc import Callable
from typing import Any, TypeVar, cast

from . import _fork_gate, _native, _resolver

T = TypeVar("T")

CHUNK = 1 << 16  # bytes


def connect(
    host: str, port: int, timeout: float, context: ssl.SSLContext, reached: Callable[[], None]
) -> tuple[_socket.socket, socket.socket]:
    """Return the socket that the caller must close, and the encrypted stream for http.client. Call reached before TLS begins."""
    is_patched = not issubclass(socket.socket, _socket.socket)
    kind = _socket.socket if is_patched and _native.in_background() else socket.socket
    plain = _resolver.connect(host, port, timeout, kind)
    try:
        reached()
        return plain, cast(socket.socket, _Stream(plain, context, host))
    except BaseException:
        plain.close()
        raise


class _Stream:
    """As much of an SSLSocket as http.client uses.

    The original class does not work once its module is patched. It also waits for the network in the call that uses OpenSSL,
    so a fork could not wait for the end of that use.
    """

    def __init__(self, plain: _socket.socket, context: ssl.SSLContext, host: str) -> None:
        self._plain, self._incoming, self._outgoing = plain, ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = _fork_gate.records.call(context.wrap_bio, self._incoming, self._outgoing, server_hostname=host)
        self._has_asked = False  # nothing has arrived since the latest write
        self._exchange(self._tls.do_handshake)

    def sendall(self, data: bytes) -> None:
        self._exchange(lambda: self._tls.write(data))
        self._has_asked = True

    def recv(self, size: int) -> bytes:
        if self._has_asked:  # this spares OpenSSL a call that would fail
            self._fill()
        try:
            return self._exchange(lambda: self._tls.read(size))
        except ssl.SSLEOFError:
            return b""

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(Reader(self.recv))

    def close(self) -> None:
        """Leave the socket open, because http.client calls this before it reads the last response."""

    def _exchange(self, step: Callable[[], T]) -> T:
        while True:
            try:
                return _fork_gate.records.call(step)
            except ssl.SSLWantReadError:
                pass
            finally:
                if self._outgoing.pending:
                    self._plain.sendall(self._outgoing.read())
            self._fill()

    def _fill(self) -> None:
        data, self._has_asked = self._plain.recv(CHUNK), False
        if data:
            self._incoming.write(data)
        else:
            self._incoming.write_eof()


class Reader(io.RawIOBase):
    def __init__(self, receive: Callable[[int], bytes]) -> None:
        self._receive = receive

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._receive(min(len(buffer), CHUNK))
        buffer[: len(data)] = data
        return len(data)
