"""The shortest TTL that outlasts the loss of a node. An unset TTL is raised to it, and a shorter one gets a warning.

Nodes report it only when they open a session. The first report of a cluster holds for the process, because later ones vary
with the round trips.
"""

from . import _native
from ._identity import Identity
from ._nodes import log
from ._options import Json

_reported: dict[frozenset[tuple[str, int]], float] = {}  # by the nodes' addresses
_warned = _native.new_lock()  # the first warning takes it for good


def awaits_report(identity: Identity) -> bool:
    """Report whether the TTL may still have to be raised."""
    return identity.raises_ttl and frozenset(identity.cluster.addresses) not in _reported


def with_safe_ttl(identity: Identity, opened: Json | None = None) -> Identity:
    """Return the identity with which to open sessions. opened is a node's answer to an earlier opening."""
    nodes = frozenset(identity.cluster.addresses)
    safe = _reported.setdefault(nodes, _safe_ttl_in(opened)) if opened else _reported.get(nodes, 0)
    if not identity.raises_ttl or safe <= identity.ttl:
        return identity
    return identity._replace(ttl=safe, request={**identity.request, "ttl": f"{safe:.3f}s"})


def warn_of_short_ttl(ttl: float, opened: Json) -> None:
    """Log, once per process, that a TTL is below what a node calls safe."""
    if ttl < (safe := _safe_ttl_in(opened)) and _warned.acquire(blocking=False):
        _native.deliver(
            log.warning,
            "the TTL is too short for this cluster: the loss of a node can cost this member its scopes; "
            "raise ttl from %g to at least %g",
            ttl,
            safe,
        )


def _safe_ttl_in(opened: Json) -> float:
    return float((opened.get("safeTtl") or "0s").removesuffix("s"))
