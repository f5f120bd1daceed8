"""Connections that use the last known addresses of a host while its name server is slow or fails."""

import socket
import threading

_LOOKUP_WITHIN = 0.1  # seconds

_lookups: dict[str, threading.Thread] = {}
_addresses: dict[str, list[str]] = {}


def look_up(host: str, wait: float = 0) -> None:
    """Start a lookup in the background, unless one is in progress, and wait for it for a limited time."""

    def ask() -> None:
        try:
            _addresses[host] = [str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
        except OSError as error:
            if error.errno == socket.EAI_NONAME:  # a name server that only fails says nothing about the name
                _addresses.pop(host, None)

    thread = _lookups.get(host)
    if not thread or not thread.is_alive():
        thread = threading.Thread(target=ask, name="leadership-lookup", daemon=True)
        try:
            thread.start()
        except RuntimeError:  # Python starts no threads while it exits, but the session still has to be closed
            return
        _lookups[host] = thread
    thread.join(wait)


def connect(host: str, port: int, timeout: float) -> socket.socket:
    look_up(host, min(_LOOKUP_WITHIN, timeout / 10) if host in _addresses else timeout)
    failure = OSError(f"cannot resolve {host}: the name does not exist, or the name server has not answered")
    for address in _addresses.get(host, ()):
        try:
            connected = socket.create_connection((address, port), timeout)
        except OSError as error:
            failure = error
            continue
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connected
    raise failure
