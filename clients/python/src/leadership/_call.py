"""One job or lock, as its caller sees it. The caller only says whether it wants the scope, and the pool's loop does the rest.

An exception from a signal handler can interrupt the caller anywhere. So the caller sends no request, and ends the call by
setting has_left in the first statement of a finally block, where Python runs no handler. The loop's tick notices that.
"""

import math
from collections.abc import Callable

from . import _clock
from ._errors import Busy, GaveUp
from ._holder import Holder
from ._identity import identify
from ._key import Key
from ._monitor import Monitor
from ._native import deliver
from ._options import Json, LeadOptions, Scope, scope_list, seconds
from ._pool import pool_for
from ._state import Tenure

_TRY_WITHIN = 5  # seconds for the one try of a call whose timeout is 0
_LATE_BY = 0.25  # seconds that a call waits for a pending request after its timeout or cancellation
_RELEASE_WITHIN, _RECORD_WITHIN = 5, 60  # seconds
_DELAYS_EXIT = 2  # seconds, for the pending request of a call whose work never began


class Call(Holder):
    def __init__(self, scope: str | Scope, options: LeadOptions, *, is_job: bool = False) -> None:
        if not isinstance(scope, str | Scope) or not (scope.id if isinstance(scope, Scope) else scope):
            raise ValueError(f"invalid scope {scope!r:.100}; this call needs one scope with an id, such as billing/eu")
        scopes, timeout = scope_list(scope, options.get("kind", "")), options.get("timeout")
        self.scope, self.waits = scopes[0].id, options.get("wait", True) and timeout != 0
        self._raises_busy = not options.get("wait", True)
        self.deadline = math.inf if timeout is None else _clock.now() + (seconds("timeout", timeout) or _TRY_WITHIN)
        self.leave_by = self.deadline + _LATE_BY
        identity = identify(scopes, options, is_job=is_job)
        self.pool = pool_for(identity)
        super().__init__(identity.ttl, options, Monitor(self.pool.lock, self.pool.gate))  # keepalives skip the gate
        (self.stand,) = identity.request["stands"]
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
        if self.state.stopping or now >= self.leave_by:
            cause, obstacle = "the timeout has passed" if now >= self.deadline else "the call was stopped", self.obstacle()
            raise self.gave_up(f"{cause}, and {obstacle}" if obstacle else cause)
        return None

    def gave_up(self, cause: str) -> GaveUp:
        return GaveUp(f"gave up waiting for {self.scope}: {cause}")

    def leave(self, error: BaseException | None) -> float:
        """Tell the loop that has_left is set, and return until when the caller waits for the release."""
        with self.monitor.lock:
            now = self.now()
            if self.result and self.result["succeeded"]:
                self._return_by = now + self.record_within
            elif not self.has_begun:
                self._return_by = min(now + _LATE_BY, self.leave_by)
            elif self.state.stopping or not isinstance(error, Exception | None):
                self._return_by = now + _LATE_BY
            else:
                self._return_by = min(now + min(max(self.ttl, 1), _RELEASE_WITHIN), max(now + _LATE_BY, self.leave_by))
            self.tick(now)
        self.log_losses()
        return self._return_by

    def may_return(self) -> bool:
        now = self.now()
        is_cancelled = self.state.stopping and not (self.result and self.result["succeeded"])
        return self.is_done or now >= self._return_by or (is_cancelled and now >= self._left_at + _LATE_BY)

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
        elif self.state.stopping:
            self.monitor.notify()
        if self.state.working:
            self.state.advance(now)
            if self.state.lost:
                deliver(self.log_losses)


def durations(**fields: float | None) -> dict[str, str]:
    return {name: f"{min(value, 1e9):.3f}s" for name, value in fields.items() if value is not None}
