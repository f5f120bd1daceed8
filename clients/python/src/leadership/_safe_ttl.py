"""The warning about a TTL that may not outlast the loss of a node."""

from . import _native
from ._nodes import log

_warned = _native.new_lock()  # the first warning takes it for good


def warn_of_short_ttl(ttl: float, safe_ttl: str | None) -> None:
    """Log, once per process, that a TTL is below what a node calls safe."""
    if safe_ttl and ttl < (safe := float(safe_ttl.removesuffix("s"))) and _warned.acquire(blocking=False):
        _native.deliver(
            log.warning,
            "the TTL is too short for this cluster: the loss of a node can cost this member its scopes; "
            "raise ttl from %g to at least %g",
            ttl,
            safe,
        )
