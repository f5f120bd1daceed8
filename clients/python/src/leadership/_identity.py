"""How a process introduces itself when it opens a session."""

import os
import re
import socket

from ._options import Json, Options, Scope
from ._store import Route
from ._witness import Witness


def open_request(scopes: list[Scope], options: Options, cluster: Route, witness: Witness, ttl: float) -> Json:
    host = socket.gethostname()
    stands = [
        {"selector": {"id": s.id, "kind": s.kind, "namespace": s.namespace, "labels": dict(s.labels)}, "priority": s.priority}
        for s in scopes
    ]
    default_name = f"{re.sub('[^A-Za-z0-9._-]', '_', host)[:100]}-{os.getpid()}".removeprefix("-")
    return {
        "memberId": options.get("member") or cluster.member(),
        "process": options.get("process") or os.environ.get("OMNIRELAY_PROCESS") or default_name,
        "labels": {**options.get("labels", {"host": host, "pid": str(os.getpid())}), **witness.labels},
        "address": options.get("address", ""),
        "weight": options.get("weight", 1),
        "ttl": f"{ttl:.3f}s",
        "stands": stands,
    }
