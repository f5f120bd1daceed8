"""How a process introduces itself when it opens a session."""

import os
import re
import socket
from typing import NamedTuple

from ._options import Json, Options, Scope, seconds
from ._store import DEFAULT_TTL, Route, Store, route
from ._witness import DEFAULT_SOCKET, Witness, witness_at

_MAX_LABELS = 16


class Identity(NamedTuple):
    cluster: Route
    ttl: float
    witness: Witness
    request: Json  # of OpenSession
    raises_ttl: bool  # the user has set none, so it is at least the cluster's safe one


def identify(scopes: list[Scope], options: Options, *, is_job: bool = False, holds_locks: bool = False) -> Identity:
    """With holds_locks, the registrar never rebalances what the session leads."""
    cluster = route(options, is_job=is_job)
    ttl = seconds("ttl", options.get("ttl", DEFAULT_TTL), 0.1, 3600)
    path = options.get("witness") or os.environ.get("OMNIRELAY_WITNESS") or cluster.witness or DEFAULT_SOCKET
    witness = witness_at(os.fspath(path))
    host = socket.gethostname()
    labels = _labels(options, host, witness, holds_locks)
    raises_ttl = "ttl" not in options and not isinstance(cluster, Store)
    return Identity(cluster, ttl, witness, _open_request(scopes, options, cluster, host, labels, ttl), raises_ttl)


def _labels(options: Options, host: str, witness: Witness, holds_locks: bool) -> dict[str, str]:
    """If there is no room for the witness's label, a crash ends the session only when its lease runs out."""
    labels = dict(options.get("labels", {"host": host, "pid": str(os.getpid())}))
    if holds_locks:
        labels["holds-locks"] = "true"
    return labels | witness.labels if len(labels) < _MAX_LABELS else labels


def _open_request(scopes: list[Scope], options: Options, cluster: Route, host: str, labels: dict[str, str], ttl: float) -> Json:
    stands = [
        {"selector": {"id": s.id, "kind": s.kind, "namespace": s.namespace, "labels": dict(s.labels)}, "priority": s.priority}
        for s in scopes
    ]
    default_name = f"{re.sub('[^A-Za-z0-9._-]', '_', host)[:100]}-{os.getpid()}".removeprefix("-")
    return {
        "memberId": options.get("member") or cluster.member(),
        "process": options.get("process") or os.environ.get("OMNIRELAY_PROCESS") or default_name,
        "labels": labels,
        "address": options.get("address", ""),
        "weight": options.get("weight", 1),
        "ttl": f"{ttl:.3f}s",
        "stands": stands,
    }
