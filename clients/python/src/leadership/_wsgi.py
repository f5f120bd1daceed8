"""One admitted WSGI request."""

import contextlib
import socket
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._stall import CHECK_EVERY, Admission, Stall


def header(environ: WSGIEnvironment, name: str) -> str:
    """Return a header of a request. The server joins repeated values with commas."""
    return str(environ.get("HTTP_" + name.upper().replace("-", "_"), ""))


def serve(app: WSGIApplication, environ: WSGIEnvironment, start_response: StartResponse, admission: Admission) -> Iterable[bytes]:
    """Run the application, and close the admission when the server closes the response."""
    client = _Client(environ, admission)

    def start(*args: Any, **keywords: Any) -> Callable[[bytes], object]:
        write = start_response(*args, **keywords)
        return lambda chunk: write(client.sending(chunk))

    try:
        threading.Thread(target=client.watch, name="leadership guard", daemon=True).start()
        if "wsgi.input" in environ:
            environ["wsgi.input"] = _Input(environ, client)
        return _Response(app(environ, start), client, admission)
    except BaseException:
        client.forget()
        admission.close()
        raise


class _Client:
    """Shuts down the connection of a former leader, because nothing else interrupts a thread that waits for it."""

    def __init__(self, environ: WSGIEnvironment, admission: Admission) -> None:
        body = getattr(environ.get("wsgi.input"), "rfile", environ.get("wsgi.input"))  # gevent and eventlet wrap the file
        self._connection: Any = environ.get("gunicorn.socket") or environ.get("werkzeug.socket") or body
        self._stall, self._forgotten, self._lock = Stall(admission), threading.Event(), threading.RLock()
        self.reading = self.responding = self._cut = False

    def watch(self) -> None:
        while not self._cut and not self._forgotten.wait(CHECK_EVERY):
            self._cut = self._stall.too_long(reading=self.reading, responding=self.responding)
        with self._lock, contextlib.suppress(AttributeError, OSError, ValueError):  # it is closed, or the server hides it
            if not self._forgotten.is_set():
                # The copy leaves the TLS state of the server's socket alone.
                with socket.fromfd(self._connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as connection:
                    connection.shutdown(socket.SHUT_RDWR)

    def forget(self) -> None:
        with self._lock:  # the connection may serve another request next
            self._forgotten.set()

    def sending(self, chunk: bytes) -> bytes:
        """Pass a part of the response on. The server sends nothing before the first, so the client cannot stall until then."""
        self.check()
        self.responding = True
        return chunk

    def check(self) -> None:
        if self._cut:
            raise ConnectionAbortedError("the guard has ended this request, because a newer leader has arrived")


class _Input:
    """The request body. It raises an error where gunicorn would return a truncated body as if it were complete."""

    def __init__(self, environ: WSGIEnvironment, client: _Client) -> None:
        length = str(environ.get("CONTENT_LENGTH", ""))
        self._stream, self._client = environ["wsgi.input"], client
        self._missing = int(length) if length.isdecimal() else 0

    def _take(self, read: Callable[..., bytes], size: int | None, end: bytes | tuple[()] = ()) -> bytes:
        self._client.reading = True
        try:
            data = part = read() if size is None else read(size)
            while self._missing > len(data) and len(data) != size and not data.endswith(end):
                if not part:
                    raise ConnectionAbortedError(f"the request body ended {self._missing - len(data)} bytes early")
                data += (part := read(size - len(data) if size and size > 0 else self._missing - len(data)))
        finally:
            self._client.reading = False
        self._client.check()
        self._missing -= len(data)
        return data

    def read(self, size: int | None = None) -> bytes:
        return self._take(self._stream.read, size)

    def readinto(self, buffer: bytearray | memoryview) -> int:
        data = self.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def readline(self, size: int | None = None) -> bytes:
        return self._take(self._stream.readline, size, b"\n")

    def readlines(self, hint: int = -1) -> list[bytes]:
        return list(self)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.readline, b"")

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class _Response:
    """Keeps the admission until the server closes the body, because an application can still act while it is iterated."""

    def __init__(self, body: Iterable[bytes], client: _Client, admission: Admission) -> None:
        self._body, self._client, self._admission = body, client, admission

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._body:
            yield self._client.sending(chunk)

    def close(self) -> None:
        self._client.forget()
        body, self._body = self._body, ()
        with contextlib.closing(self._admission):
            if hasattr(body, "close"):
                body.close()

    def __del__(self) -> None:
        """Close a response that middleware has dropped. At exit, the watcher may have been stopped while it held a lock."""
        if not sys.is_finalizing():
            self.close()
