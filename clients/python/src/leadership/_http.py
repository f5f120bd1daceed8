"""Writes requests and reads responses. http.client parses headers as an email, which would be the largest cost of a request."""

import http.client
import io
import re
import socket
from collections.abc import Callable
from typing import cast

from ._tls import CHUNK, Reader

# The head of a success whose only header about the framing or the connection is one Content-Length.
_OTHER_HEADERS = rb"(?:(?!content-length:|transfer-encoding:|connection:)[\w-]+:[^\r\n]*\r\n)*"
_PLAIN_HEAD = re.compile(
    rb"(?-i:HTTP)/1\.1 200 OK\r\n%bcontent-length: (\d{1,9})\r\n%b\r\n" % (_OTHER_HEADERS, _OTHER_HEADERS), re.I
)


class _Success(io.BytesIO):
    """A response with a plain head."""

    status, will_close, head = 200, False, b""

    def getheader(self, name: str) -> str | None:
        found = re.search(rb"\r\n%b:([^\r\n]*)" % re.escape(name.encode()), self.head, re.I)
        return found[1].decode("latin-1").strip() if found else None


Response = http.client.HTTPResponse | _Success


def encode(address: tuple[str, int], path: str, headers: dict[str, str], content: bytes | None) -> bytes:
    """Return a POST of JSON, or a GET if there is no content."""
    host, port = address
    host = f"[{host.partition('%')[0]}]" if ":" in host else host if host.isascii() else host.encode("idna").decode()
    head = f"{'POST' if content else 'GET'} {path} HTTP/1.1\r\nHost: {host if port in (0, 443) else f'{host}:{port}'}\r\n"
    for name, value in headers.items():
        head += f"{name}: {value}\r\n"
    if content:
        head += f"Content-Type: application/json\r\nContent-Length: {len(content)}\r\n"
    return f"{head}Accept-Encoding: identity\r\n\r\n".encode() + (content or b"")


def decode(received: bytes, *, is_all: bool) -> Response | None:
    """Return the response once all of it is there."""
    if success := _plain_success(received):
        return success
    if not is_all and b"\r\n\r\n" not in received:
        return None
    response = _parse(source := io.BytesIO(received))
    if response.chunked:
        is_whole = received.endswith(b"\r\n\r\n") and b"\r\n0\r\n" in received
    else:
        is_whole = response.length is not None and len(received) - source.tell() >= response.length
    return response if is_whole or is_all else None


def receive(recv: Callable[[int], bytes]) -> Response:
    """Wait for the head of a response. Reading its body may wait again."""
    if success := _plain_success(received := recv(CHUNK)):
        return success
    first = io.BytesIO(received)
    return _parse(io.BufferedReader(Reader(lambda size: first.read(size) or recv(size))))


def _plain_success(received: bytes) -> _Success | None:
    if not (head := _PLAIN_HEAD.match(received)) or len(received) - head.end() != int(head[1]):
        return None
    success = _Success(received[head.end() :])
    success.head = head[0]
    return success


class _Source:
    """As much of a socket as an HTTPResponse uses."""

    def __init__(self, file: io.BufferedIOBase) -> None:
        self._file = file

    def makefile(self, mode: str) -> io.BufferedIOBase:
        return self._file


def _parse(file: io.BufferedIOBase) -> http.client.HTTPResponse:
    response = http.client.HTTPResponse(cast(socket.socket, _Source(file)))
    response.begin()
    return response
