"""Writes requests and reads responses. http.client parses headers as an email, which would be the largest cost of a request."""

import http.client
import io
import re
import socket
from collections.abc import Callable
from typing import cast

from ._tls import CHUNK, Reader

# The head of a success whose only header about the framing or the connection is one Content-Length, or one for chunks.
_OTHER_HEADERS = rb"(?:(?!content-length:|transfer-encoding:|connection:)[\w-]+:[^\r\n]*\r\n)*"
_FRAMING = rb"(?:content-length: (\d{1,9})|transfer-encoding: chunked)\r\n"
_PLAIN_HEAD = re.compile(rb"(?-i:HTTP)/1\.1 200 OK\r\n%b%b%b\r\n" % (_OTHER_HEADERS, _FRAMING, _OTHER_HEADERS), re.I)


class Response(http.client.HTTPResponse):
    """Reads from a file, whose first bytes are given too. A plain head is parsed only if a header is needed."""

    def __init__(self, file: io.BufferedIOBase, first: bytes) -> None:
        super().__init__(cast(socket.socket, _Source(file)))
        if head := _PLAIN_HEAD.match(first):
            self._head, self.length = file.read(head.end()), None if head[1] is None else int(head[1])
            self.status, self.will_close, self.chunked, self.chunk_left = 200, False, head[1] is None, None
        else:
            self.begin()

    def header(self, name: str) -> str | None:
        if self.headers is None:
            self.headers = http.client.parse_headers(io.BytesIO(self._head.partition(b"\n")[2]))
        return self.headers.get(name)


class _Source:
    """As much of a socket as an HTTPResponse uses."""

    def __init__(self, file: io.BufferedIOBase) -> None:
        self._file = file

    def makefile(self, mode: str) -> io.BufferedIOBase:
        return self._file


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
    if not is_all and b"\r\n\r\n" not in received:
        return None
    response = Response(source := io.BytesIO(received), received)
    if response.chunked:
        is_whole = received.endswith(b"\r\n\r\n") and b"\r\n0\r\n" in received
    else:
        is_whole = response.length is not None and len(received) - source.tell() >= response.length
    return response if is_whole or is_all else None


def receive(recv: Callable[[int], bytes]) -> Response:
    """Wait for the head of a response. Reading its body may wait again."""
    source = io.BytesIO(first := recv(CHUNK))
    if (head := _PLAIN_HEAD.match(first)) and head[1] and len(first) - head.end() >= int(head[1]):
        return Response(source, first)
    return Response(io.BufferedReader(Reader(lambda size: source.read(size) or recv(size))), first)
