"""One job or lock, as its caller sees it. The caller only says whether it wants the scope, and the pool's loop does the rest.

An exception from a signal handler can interrupt the caller anywhere. So the caller sends no request, and ends the call by
setting has_left in the first statement of a finally block, where Python runs no handler. The loop's tick notices that.
"""

import math
from collections.abc import Callable

from . import _clock
from ._errors import Busy, GaveUp, LeaseEnded
from ._holder import Holder
from ._identity import identify
from ._key import Key
from ._monitor import Monitor
from ._native import deliver
from ._options import Json, LeadOptions, Scope, scope_list, seconds
from ._overtime import LATE_BY, OVERTIME, SENDS_WITHIN, SILENCE
from ._pool import pool_for
from ._state import Tenure

_TRY_WITHIN = 5  # seconds for the one try of a call whose timeout is 0
_RECORD_WITHIN = 60  # seconds
_DELAYS_EXIT = 2  # seconds, for the pending request of a call whose work never began


class Call(Holder):
    def __init__(self, scope: str | Scope, options: LeadOptions, *, is_job: bool = False, as_lock: bool = False) -> None:
        if type(as_lock) is not bool:
            raise ValueError(f"invalid lock {as_lock!r:.100}; use True or False")
        if not isinstance(scope, str | Scope) or not (scope.id if isinstance(scope, Scope) else scope):
            raise ValueError(f"invalid scope {scope!r:.100}; this call needs one scope with an id, such as billing/eu")
        scopes, timeout = scope_list(scope, options.get("kind", "")), options.get("timeout")
        self.scope, self.waits = scopes[0].id, options.get("wait", True) and timeout != 0
        self._raises_busy = not options.get("wait", True)
        self.deadline = math.inf if timeout is None else _clock.now() + (seconds("timeout", timeout) or _TRY_WITHIN)
        self._first_answer_by = _clock.now() + SILENCE
        self._limit_at = self.deadline + (OVERTIME if timeout else 0)  # the end of its overtime
        self.send_by = min(self.deadline + SENDS_WITHIN, self._limit_at)
        self._winners_limit_at = self._limit_at + OVERTIME
        identity = identify(scopes, options, is_job=is_job, holds_locks=True)
        self.pool = pool_for(identity)
        super().__init__(identity.ttl, options, Monitor(self.pool.lock, self.pool.gate))  # keepalives skip the gate
        (self.stand,) = identity.request["stands"]
        if as_lock:
            self.stand = {**self.stand, "asLock": True}
        self.key: Key | None = None
        self.terms: Json = {"fixedTtl": "ttl" in options, "noWait": not self.waits, **durations(timeout=timeout)}
        self.times: Json = {}  # the limits of a job's run

        # The caller sets these.
        self.tenure: Tenure | None = None
        self.has_begun = False
        self.is_forsaken: Callable[[], bool] = bool  # the caller has gone without setting has_left
        self.result: Json | None = None  # of a job's work
        self._left_at = self._return_by = math.inf

        # The loop sets these.
        self.permit: Json | None = None  # the answer that lets the work start under its fenceToken
        self.patience = LATE_BY  # for the answer to a last request
        self.has_given_up = False  # by itself, so it was not cancelled
        self.obstacle: Callable[[], str] = str
        self.objection = "no node answered in time"  # why the result is not recorded; empty once it is
        self.record_within: float = _RECORD_WITHIN
        self.is_done = True  # the loop has nothing to do for this call

    def poll(self) -> Tenure | None:
        """Return the leadership once its work can start, or raise the reason to stop waiting."""
        now = self.now()
        if self.permit and self.state.startable(self.scope, now) == self.permit["fenceToken"]:
            self.tenure = self.state.take(now)
            return self.tenure
        if error := self.error:
            raise self.gave_up(str(error)) if isinstance(error, Busy) and not self._raises_busy else error
        if self.state.stopping or self.has_given_up or now >= self.due():
            cause, obstacle = "the timeout has passed" if now >= self.deadline else "the call was stopped", self.obstacle()
            raise self.gave_up(f"{cause}, and {obstacle}" if obstacle else cause)
        return None

    def gave_up(self, cause: str) -> GaveUp:
        return GaveUp(f"gave up waiting for {self.scope}: {cause}")

    def due(self) -> float:
        """Return when the caller stops waiting, for the scope or for its release, unless the registry answers again."""
        return self.pool.contact.extend(self._least(), self._limit_at)

    def note_win(self) -> None:
        """Allow time to confirm the lease. To give up before that would waste the attempt, and leave no time for the release."""
        if not self.has_left:
            self._limit_at = self._winners_limit_at

    def _least(self) -> float:
        return self._return_by if self._return_by < math.inf else max(self.deadline + LATE_BY, self._first_answer_by)

    def check_kept(self, tenure: Tenure) -> None:
        """At the end of a lock's block, raise LeaseEnded if another process may have entered meanwhile."""
        if self.forked:
            return
        with self.monitor.lock:
            self.state.holds(tenure, self.now())
        if tenure.loss:
            raise LeaseEnded(
                f"the lease of {self.scope} under fencing token {tenure.fence} was lost before the block ended: {tenure.loss}; "
                "another process may have held the lock meanwhile, so check what the block has changed"
            )

    def leave(self, error: BaseException | None) -> None:
        """Tell the loop that has_left is set, and decide how long the caller waits for the release."""
        with self.monitor.lock:
            now = self.now()
            # Before the work, any other exception comes from a signal handler.
            expected = isinstance(error, Exception | None) if self.has_begun else isinstance(error, GaveUp) or error is self.error
            if self.result and self.result["succeeded"]:
                self._return_by, self._limit_at = now + self.record_within, now
            elif self._is_cancelled() or not expected:
                self._return_by, self._limit_at = min(now + LATE_BY, math.inf if self.has_begun else self.due()), now
            elif self.has_begun:
                least = max(now + self.patience, self.deadline + LATE_BY)
                self._return_by, self._limit_at = min(now + min(max(self.ttl, 1), OVERTIME), least), now + OVERTIME
            else:
                self._return_by, self._limit_at = min(now + self.patience, self._least()), min(now + OVERTIME, self._limit_at)
            self.tick(now)
        self.log_losses()

    def _is_cancelled(self) -> bool:
        """An error such as Busy stops the call too, but leaves time for the release."""
        return self.state.stopping and (self.has_begun or not self.error or bool(self._stop and self._stop.is_set()))

    def may_return(self) -> bool:
        now = self.now()
        is_cancelled = self._is_cancelled() and not (self.result and self.result["succeeded"])
        return self.is_done or now >= self.due() or (is_cancelled and now >= self._left_at + LATE_BY)

    def may_record(self) -> bool:
        """Report whether the result may be sent, which releases the scope. A thread of the work can outlast the caller."""
        return all(tenure.is_over for tenure in self.state.working.values())

    def needs_contact(self, now: float) -> bool:
        """Report whether the caller is in overtime, or nearly so."""
        return (self.has_left or not self.tenure) and self._least() - 0.8 * LATE_BY <= now < min(self.due(), self._limit_at)

    def is_closed(self) -> bool:
        return self.is_done or (not self.has_begun and _clock.now() >= self._left_at + _DELAYS_EXIT)

    def tick(self, now: float) -> None:
        """Notice what nobody announces: the stop event, the limits of the work, and a caller that was interrupted."""
        if self._stop:
            self.now()
        if self._left_at == math.inf and (self.has_left or self.is_forsaken()):
            for tenure in list(self.state.working.values()):
                self.state.give_back(tenure, False, now)
            self.has_left, self._left_at = True, now
            self.monitor.notify()
        elif self.state.stopping or (self.has_left and self.state.working):
            self.monitor.notify()
        if self.state.working:
            self.state.advance(now)
            if self.state.messages:
                deliver(self.log_losses)


def durations(**fields: float | None) -> dict[str, str]:
    return {name: f"{min(value, 1e9):.3f}s" for name, value in fields.items() if value is not None}
