"""Direct mode, in which the child process takes the place of a node, and the choice between it and a cluster."""

import _socket
import http.client
import logging
import os
import re
import socket
import sys
import urllib.parse
from collections.abc import Hashable, Mapping
from typing import cast

from . import _child, _native
from ._cluster import Cluster, find_file
from ._options import ClusterOptions, seconds
from ._outage import Outage
from ._overtime import Contact
from ._secrets import masked

DEFAULT_TTL = 4  # seconds

_MIN_TTL, _MAX_TTL, _MAX_JOB_TTL = 1, 60, 600  # seconds, as in core/limits.go
_MAX_URL = 8192  # characters

log = logging.getLogger("leadership")
_warned, _warned_of_memory = _native.new_lock(), _native.new_lock()  # the first warning takes its lock for good


class Store:
    """Has the attributes of a Cluster with one node."""

    calls_back = False

    def __init__(self, url: object, options: Mapping[str, object], is_job: bool = False) -> None:
        if not isinstance(url, str) or not 0 < len(url) <= _MAX_URL:  # never print it, because it may hold a password
            raise ValueError("the store is empty or not text; give a URL such as postgres://USER@HOST/DATABASE")
        ttl = seconds("ttl", options.get("ttl", DEFAULT_TTL), _MIN_TTL, _MAX_JOB_TTL if is_job else _MAX_TTL)
        self.addresses, self.current, self.witness = [("child", 0)], 0, None
        self.outage = Outage()
        self._program, self._member = _child.find_program(), str(options.get("member") or _program_name())
        self._headers = {
            "Leadership-Store": urllib.parse.quote(url, safe=""),
            "Leadership-Member": urllib.parse.quote(self._member, safe=""),
            "Leadership-Ttl-Ms": f"{ttl * 1000:.0f}",
        }
        self.contact = Contact(is_direct=True)
        self._registry = _registry_of(options)
        self.key: Hashable = (self._registry, *self._headers.values())  # equal if connections can be shared
        if _is_memory(url) and _warned_of_memory.acquire(blocking=False):
            log.warning("a memory:// store is private to this process and excludes no other process; use it only in tests")

    def prepare(self) -> None:
        """Do nothing, because the first connection starts the child."""

    def connect(self, index: int, timeout: float) -> tuple[_socket.socket, http.client.HTTPConnection]:
        plain, connection = _child.connect(self._program, self._registry, timeout), http.client.HTTPConnection("child")
        if _native.in_background():
            connection.sock = cast(socket.socket, _Stream(plain))
        else:  # a greenlet must let the others run while it waits
            connection.sock = plain = socket.socket(fileno=plain.detach())
        return plain, connection

    def headers(self) -> dict[str, str]:
        return self._headers

    def member(self) -> str:
        return self._member


Route = Cluster | Store


def route(options: ClusterOptions, *, is_job: bool = False, only_reads: bool = False) -> Route:
    """Return the store or the cluster of a call. Options take precedence over variables, as the flags of omnirelay do."""
    names_cluster = options.get("cluster") or "endpoints" in options
    if "store" in options:
        if names_cluster:
            raise ValueError("store selects direct mode, and cluster or endpoints a cluster of nodes; give only one of them")
        return Store(options["store"], options, is_job)
    if url := os.environ.get("OMNIRELAY_STORE"):
        if not names_cluster:
            _refuse_conflict(url)
            return Store(url, options, is_job)
        if _warned.acquire(blocking=False):
            used = "the given endpoints" if "endpoints" in options else options.get("cluster")
            log.warning("using the cluster of %s, and ignoring OMNIRELAY_STORE; pass store= for direct mode", masked(str(used)))
    if "registry" in options:
        raise ValueError("registry names a registry in a store, but this call uses a cluster; pass store= too, or leave it out")
    if os.environ.get(_child.REGISTRY_VARIABLE) and _warned.acquire(blocking=False):
        log.warning("a cluster has only one registry, so LEADERSHIP_REGISTRY is ignored; give each tenant its own scopes")
    return Cluster(options, only_reads=only_reads)


def _refuse_conflict(url: str) -> None:
    """Never guess between OMNIRELAY_STORE and a cluster file, because the same scope in two registries has two leaders."""
    if named := os.environ.get("OMNIRELAY_CLUSTER"):
        raise ValueError(
            f"both OMNIRELAY_STORE and OMNIRELAY_CLUSTER ({masked(named):.200}) are set; "
            "unset one, or choose with store= or cluster="
        )
    if not _is_memory(url) and (found := find_file()):  # a test must not reach a cluster that nobody named
        raise ValueError(
            f"OMNIRELAY_STORE and the cluster file {os.path.abspath(found)} name two registries; "
            "choose with store= or cluster=, unset the variable, or remove the file"
        )


def _is_memory(url: str) -> bool:
    return url.strip().lower().startswith("memory://")


def _registry_of(options: Mapping[str, object]) -> str | None:
    if "registry" not in options:
        return os.environ.get(_child.REGISTRY_VARIABLE)
    if not isinstance(name := options["registry"], str) or not name.strip() or "\0" in name or len(name) > _MAX_URL:
        raise ValueError("the registry is empty or not text; give a name such as shop, or leave the option out")
    return name


def _program_name() -> str:
    """Return the default member id, which all copies of a program share."""
    path = sys.argv[0] if sys.argv and not sys.argv[0].startswith("-") else ""
    name = os.path.basename(os.path.dirname(path) if os.path.basename(path) == "__main__.py" else path)
    return re.sub("[^A-Za-z0-9._-]", "_", name)[:128] or "python"


class _Stream:
    """As much of a socket as a connection uses, on one that gevent and eventlet have not patched."""

    def __init__(self, plain: _socket.socket) -> None:
        self.recv, self.sendall, self.close = plain.recv, plain.sendall, plain.close
