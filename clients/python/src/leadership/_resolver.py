"""Connections that use the last known addresses of a host while its name server is slow or fails."""

import _socket
import os
import socket
from typing import Any, TypeVar

from . import _clock, _native

S = TypeVar("S", bound=_socket.socket)

_LOOKUP_WITHIN = 0.1  # seconds
_POLL_EVERY = 0.001  # seconds

_lookups: dict[tuple[int, str], object] = {}  # in progress, by process and host
_addresses: dict[str, list[tuple[int, tuple[Any, ...]]]] = {}  # the family and the socket address


def look_up(host: str, wait: float = 0) -> None:
    """Start a lookup in the background, unless one is in progress, and wait for it for a limited time."""
    key, end = (os.getpid(), host), _clock.now() + wait

    def ask() -> None:
        try:
            resolve = socket.getaddrinfo if issubclass(socket.socket, _socket.socket) else _socket.getaddrinfo
            _addresses[host] = [(found[0], found[4]) for found in resolve(host, None, 0, socket.SOCK_STREAM)]
        except OSError as error:
            if error.errno == socket.EAI_NONAME:  # a name server that only fails says nothing about the name
                _addresses.pop(host, None)
        finally:
            del _lookups[key]

    if (lookup := _lookups.setdefault(key, ask)) is ask:
        try:
            _native.start(ask)
        except RuntimeError:  # Python starts no threads while it exits, but the session still has to be closed
            del _lookups[key]
    while _lookups.get(key) is lookup and _clock.now() < end:
        _native.sleep(_POLL_EVERY)


def connect(host: str, port: int, timeout: float, kind: type[S]) -> S:
    look_up(host, min(_LOOKUP_WITHIN, timeout / 10) if host in _addresses else timeout)
    failure = OSError(f"cannot resolve {host}: the name does not exist, or the name server has not answered")
    for family, (address, _, *rest) in _addresses.get(host, ()):
        try:
            return _open(kind(family), (address, port, *rest), timeout)
        except OSError as error:
            failure = error
    raise failure


def _open(plain: S, address: tuple[Any, ...], timeout: float) -> S:
    try:
        plain.settimeout(timeout)
        plain.connect(address)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    except BaseException:
        plain.close()
        raise
    return plain
