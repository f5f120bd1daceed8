"""The calls that tests need."""

import atexit

from . import _child, _clock
from ._errors import LeadershipError
from ._holder import open_holders
from ._nodes import log
from ._pool import close_pools
from ._shard_owners import close_tables

_ABANDONED = (
    "abandoning the work for %s, which has not finished within %g s; "
    "set stop and wait for its call to return before the exit, or give shards a longer grace"
)


def close() -> None:
    """Close this process's sessions, connections and child processes, which empties its memory:// stores.

    Calls in progress are stopped, and get 5 s to return. Shards get their grace, or else 30 s. End every watch first.
    A later call connects again.
    """
    _stop_calls()
    close_tables()
    _child.close()


def end_lease(scope: str) -> None:
    """Tell this process's work on scope to stop, as a handover does, so that a test can see it. run then campaigns again."""
    ended = [holder.end_lease(scope) for holder in open_holders()]
    if not any(ended):
        raise LeadershipError(f"no work in this process holds a lease on {scope!r:.100}; wait until the work has started")


@atexit.register
def _stop_calls() -> None:
    """Give the calls in other threads a moment to stop their work and release their scopes."""
    began = _clock.now()
    for _ in range(2):  # a call that is stopping may still open a session
        for holder in (holders := open_holders()):
            holder.stop()
        for holder in holders:
            deadline = began + holder.exit_within
            holder.monitor.wait(lambda: holder.is_closed() or _clock.now() >= deadline, lambda: deadline)  # noqa: B023
    for holder in open_holders():
        for scope in holder.unfinished():
            log.error(_ABANDONED, scope, holder.exit_within)
    close_pools()
