"""A table of the owners of a set's shards, which follows the events."""

import copy
import math
import weakref

from . import _clock
from ._errors import GaveUp, LeadershipError
from ._options import ClusterOptions
from ._shard_set import ShardSet
from ._watch import Event, Leader, Stream

_ASK_AGAIN_AFTER = 1  # seconds after a refusal
_VACATES = ("LOST", "EXPIRED", "STEPPED_DOWN", "SCOPE_RETIRED")

_tables: weakref.WeakSet["Owners"] = weakref.WeakSet()


class Owners(Stream):
    """It keeps the last known owners while no node answers. The monitor's lock protects all fields."""

    def __init__(self, shards: ShardSet, options: ClusterOptions) -> None:
        self._set = shards
        self._leaders: dict[str, Leader] | None = None  # until the first snapshot is complete
        self._snapshot: dict[str, Leader] = {}
        self._error: Exception | None = None
        self._failed_at, self._trouble = math.inf, "no answer has come yet"
        super().__init__(shards.prefix + "*", options)
        _tables.add(self)

    def is_spent(self) -> bool:
        """Report whether a new table must take its place."""
        return self._closed or _clock.now() >= self._failed_at + _ASK_AGAIN_AFTER

    def look_up(self, scope: str, timeout: float, deadline: float) -> tuple[Leader | None] | None:
        """Poll for the owner of a shard."""
        if self._error:
            raise copy.copy(self._error)
        if self._closed:
            raise LeadershipError("the set of shards was closed during the call")
        if self._leaders is None:
            if _clock.now() >= deadline:
                raise GaveUp(f"no node has reported the owners of {self._set.name} within {timeout:g} s: {self._trouble}")
            return None
        leader = self._leaders.get(scope)
        if leader and (refusal := self._set.conflict(scope, leader.labels)):
            raise refusal
        return (leader,)

    def _read(self) -> None:
        try:
            if not self._cursor:
                self._set.check(self._nodes)
            super()._read()
        except Exception as error:
            self._trouble = str(error)
            raise

    def _put(self, event: Event | Exception) -> None:
        with self.monitor.lock:
            if isinstance(event, Exception):
                self._error, self._failed_at = event, _clock.now()
            else:
                self._apply(event)
            self.monitor.notify()

    def _apply(self, event: Event) -> None:
        if event.kind == "OBSERVED" and event.reason == "resync":
            self._snapshot = {}
        elif event.kind == "OBSERVED" and event.reason == "snapshot-end":
            self._leaders, self._snapshot = self._snapshot, {}
        elif event.kind == "SNAPSHOT" and event.leader:
            self._snapshot[event.scope] = event.leader
        elif self._leaders is not None and event.kind == "ELECTED" and event.leader:
            self._leaders[event.scope] = event.leader
        elif self._leaders is not None and event.kind in _VACATES:
            self._leaders.pop(event.scope, None)


def close_tables() -> None:
    for table in list(_tables):
        table.close()
