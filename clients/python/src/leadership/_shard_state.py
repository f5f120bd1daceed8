"""The state machine of a worker: which shards it loads, serves and closes. Like State, it does no I/O.

An open shard has no thread or task, so a process can own thousands.
"""

import dataclasses
import functools
import logging
import math
from collections.abc import Callable
from typing import NamedTuple

from ._options import Json
from ._state import MAX_BATCH, Session, State, Tenure

_REPORT_AFTER = 0.05  # seconds for which the report of an opened shard waits for others
_CLOSE_WITHIN = 1  # seconds for which a new session waits for the shards of the old one, so that it can get them back
_TIMED_OUT = "gained has not returned within open_timeout"


class Timing(NamedTuple):
    """The limits of one run, in seconds."""

    drain: float
    linger: float
    open_timeout: float


@dataclasses.dataclass(eq=False)
class Ownership(Tenure):
    """One leadership of a shard, from the start of gained until lost has returned."""

    calls: int = 0  # that the gate has admitted, and that have not returned
    stragglers: list[Callable[[], bool]] = dataclasses.field(default_factory=list)  # threads of cancelled calls
    is_open: bool = False  # gained has returned, and lost has not begun
    closing: Tenure | None = None  # the lease that lost sees

    def is_busy(self) -> bool:
        self.stragglers = [runs for runs in self.stragglers if runs()]
        return bool(self.calls or self.stragglers)


@dataclasses.dataclass(eq=False, kw_only=True)
class _Closing(Tenure):
    """It ends only when another process may lead, so that lost can still save the shard's state."""

    of: Ownership


class ShardState(State):
    def __init__(self, ttl: float, grace: float | None, timing: Timing) -> None:
        super().__init__(ttl, grace)
        self._timing = timing
        self.joined: Session | None = None  # the latest session to which a node has bound the count
        self.drain_until = math.inf
        self.has_withdrawn = self.has_opened = False
        self._has_campaigned, self._failure = False, ""
        self._loading: set[Tenure] = set()
        self._lingering: dict[Tenure, tuple[str, float]] = {}  # why it must stop, and until when its calls may go on
        self._ended: dict[Ownership, None] = {}  # in order; lost has not begun
        self._unreported: list[Tenure] = []
        self._report_at = math.inf

    @property
    def is_draining(self) -> bool:
        return self.drain_until < math.inf

    def begin_drain(self, now: float) -> None:
        self.drain_until = min(self.drain_until, now + self._timing.drain)
        self.stopping |= not self._timing.drain or self.has_ended(now)

    def obstacle(self) -> str:
        """Return why the worker is not ready, or "". docs/reference/shards.md has the table."""
        if self.has_opened:
            return ""
        if self.stopping or not self._has_campaigned:
            return "the worker is not campaigning"
        return self._failure or ("gained is still running" if self._loading else "")

    def take_new(self, now: float) -> list[Ownership]:
        """Return the leaderships that can start. Each must be passed to begin_load, hold or give_back."""
        session = self.session
        if self.has_ended(now) or session.until is None or self.joined is not session:
            return []
        self._has_campaigned = True
        new = [
            Ownership(session, session.grants[scope]["token"], now)
            for scope in sorted(session.grants.keys() - self.working.keys())
            if self._may_start(scope, session.grants[scope], now)
        ]
        for owned in new:
            self.working[owned.scope] = owned
            self._spend(owned.scope, owned.fence)
            owned.on_end.append(functools.partial(self._note_end, owned))
        return new

    def begin_load(self, owned: Ownership) -> None:
        self._loading.add(owned)

    def end_load(self, owned: Ownership, now: float) -> None:
        """Note that gained has succeeded. lost must follow, even if the leadership has ended meanwhile."""
        self._limit_load(owned, now)
        self._loading.discard(owned)
        self.has_opened |= self.hold(owned, now)

    def hold(self, owned: Ownership, now: float) -> bool:
        """Open a shard or a stray, and report whether its leadership still holds."""
        owned.is_open = True
        if (holds := self.holds(owned, now)) and owned.session.grants[owned.scope].get("opening"):
            self._unreported.append(owned)
            self._report_at = min(self._report_at, now + _REPORT_AFTER)
        return holds

    def served(self, scope: str, fence: int, now: float) -> Ownership | None:
        """Return the leadership under which a new call may run. A fence of 0 matches any."""
        owned = self.working.get(scope)
        if isinstance(owned, Ownership) and owned.is_open and fence in (0, owned.fence) and self.holds(owned, now):
            return None if owned in self._lingering else owned
        return None

    def may_be_early(self, scope: str, fence: int) -> bool:
        """Report whether a leadership may be about to open here. A caller can hear of an election first."""
        owned = self.working.get(scope)
        is_loading = owned is not None and owned in self._loading and owned.fence == fence and not owned.reason
        return not self.stopping and (is_loading or fence > self._spent.get(scope, 0))

    def take_closable(self, now: float) -> list[Ownership]:
        """Return the shards whose last call has returned. Each must be passed to give_back after lost."""
        closable = [owned for owned in list(self._ended) if owned.is_open and not owned.is_busy()]
        for owned in closable:
            del self._ended[owned]
            owned.is_open, owned.closing = False, _Closing(owned.session, owned.token, now, of=owned)
        return closable

    def holds(self, tenure: Tenure, now: float) -> bool:
        owned = tenure.of if isinstance(tenure, _Closing) else tenure
        assert isinstance(owned, Ownership)
        super().holds(owned, now)
        if (lingers := self._lingering.get(owned)) and (not owned.calls or now >= lingers[1]):
            owned.end(lingers[0], now)
        if owned.closing and owned.is_over:
            owned.closing.end("this process no longer owns the shard", now)
        return not tenure.reason

    def advance(self, now: float) -> None:
        if self.is_draining and not self.stopping:
            self._follow_drain(now)
        for owned in list(self._loading):
            self._limit_load(owned, now)
        super().advance(now)

    def is_settled(self) -> bool:
        return not (self.is_draining or self._loading or self._lingering or self._unreported) and super().is_settled()

    def may_open(self, now: float) -> bool:
        return (
            super().may_open(now)
            and not self.is_draining
            and all(now >= t.ended_at + _CLOSE_WITHIN for t in self.working.values())
        )

    def give_back(self, tenure: Tenure, failed: bool, now: float) -> None:
        assert isinstance(tenure, Ownership)
        has_failed_to_open = failed and tenure in self._loading and self.holds(tenure, now)
        super().give_back(tenure, failed, now)
        self._loading.discard(tenure)
        self._ended.pop(tenure, None)
        tenure.is_open = False
        if has_failed_to_open:
            self._note_failure(tenure)
            if tenure.session.grants[tenure.scope].get("pacedRetry"):  # the registry decides when and where it is tried again
                self._backoff.pop(tenure.scope, None)

    def next_resignation(self, now: float) -> Json | None:
        """A release must not overtake a report, because the release of an unopened shard counts as a failure."""
        if now < self._report_at and not any(owned.reason for owned in self._unreported):
            return super().next_resignation(now)
        reports, self._unreported = self._unreported[:MAX_BATCH], self._unreported[MAX_BATCH:]
        self._report_at = now if self._unreported else math.inf
        claims = [{"scope": owned.scope, "fenceToken": owned.fence} for owned in reports if owned.session is self.session]
        return {"opened": claims} if claims else self.next_resignation(now)

    def _ask_to_stop(self, tenure: Tenure, reason: str, now: float) -> None:
        """Close the gate, and let the running calls finish first."""
        if not tenure.reason:
            self._lingering.setdefault(tenure, (reason, now + self._timing.linger))

    def _note_end(self, owned: Ownership) -> None:
        self._lingering.pop(owned, None)
        self._ended[owned] = None

    def _note_failure(self, tenure: Tenure) -> None:
        self._failure = f"gained failed or timed out for {tenure.scope}; see the worker's log"

    def _limit_load(self, owned: Tenure, now: float) -> None:
        if now < (limit := owned.began + self._timing.open_timeout):
            return
        if self.holds(owned, now):
            self._note_failure(owned)
            self.messages.append((logging.ERROR, "the work for %s failed: %s", owned.scope, _TIMED_OUT))
            owned.session.failed[owned.scope] = owned.fence
            owned.end(_TIMED_OUT, now)
        owned.deadline = limit  # it also releases a load that was told to stop for another reason

    def _follow_drain(self, now: float) -> None:
        """The grants go with their releases. If the session ended first, the registry would ignore who has prepared."""
        if self.has_ended(now) or (self.has_withdrawn and not self.session.grants):
            self.stopping = True
        elif now >= self.drain_until:
            self.stopping = True
            problem = "not all shards were handed over within the drain time of %g s; releasing the remaining ones"
            self.messages.append((logging.WARNING, problem, self._timing.drain))
