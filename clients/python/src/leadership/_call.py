"""One job or lock, which takes a seat in a session of its process's pool."""

import contextlib
import functools
from collections.abc import Callable

from . import _clock
from ._campaign import SESSION_IS_OVER, Campaign
from ._errors import GaveUp, Refused
from ._identity import identify
from ._monitor import Monitor
from ._nodes import Nodes, Unavailable
from ._options import Json, Options, Scope
from ._pool import Offer, Seat, SharedSession, pool_for, size_of
from ._safe_ttl import warn_of_short_ttl
from ._state import Session
from ._store import Store

TAKE = "/control/jobs/take"

_RECORD_WITHIN, _RETRY_AFTER, _LONGEST_TICK = 60, 1, 0.5  # seconds
_TICKS_PER_SECOND = 200


class Call(Campaign):
    def __init__(self, scope: Scope, options: Options, *, is_job: bool, waits: bool) -> None:
        identity = identify([scope], options, is_job=is_job)
        self._pool = pool_for(identity)
        monitor = Monitor(self._pool.lock, self._pool.gate)  # keepalives skip the gate
        super().__init__(identity._replace(cluster=self._pool.identity.cluster), options, monitor, self._pool.connections)
        (self.stand,) = self.request["stands"]
        self._scope, self._size, self._waits = scope.id, size_of(self.stand), waits
        self.is_direct = isinstance(self._cluster, Store)
        self.standing = not is_job  # whether to campaign
        self.result: Json | None = None  # of a job's run, until the cluster has answered
        self.objection = "no node answered in time"  # why that result is not recorded; empty once it is
        self._record_within: float = _RECORD_WITHIN
        self._seat: Seat | None = None
        self._taking = False

    def start(self) -> None:
        with self.monitor.lock:
            self._pool.calls.add(self)
            if self.standing:
                self._pool.line_up(self._scope, self)
        try:
            super().start()
        except BaseException:
            self._finish()
            raise

    def ahead(self) -> Campaign | None:
        """Return the other call of this process whose turn it is for the scope."""
        with self.monitor.lock:
            return None if (first := self._pool.first_in_line(self._scope)) is self else first

    def session_fields(self, base: int) -> Json:
        """Return the fields of TakeRun that describe the caller's sessions."""
        with self.monitor.lock:
            sessions = [shared.state.session.id for shared in self._pool.usable(self._size)]
        return {"open": {**self.request, "stands": [], "base": base}, "sessions": sessions}

    def take(self, nodes: Nodes, request: Json, is_over: Callable[[], bool], patience: float) -> Json | None:
        """Ask for the run. Return None if another call keeps the turn for patience seconds, or the wait is over."""
        pool = self._pool
        self._witness.connect()
        with self.monitor.lock:
            self._taking, opener = True, None if self.is_direct else pool.opener  # a close now waits for the answer
        try:
            if not self._await_turn(is_over, patience):
                return None
            self.monitor.wait(lambda: not opener or pool.opener is not opener or is_over())
            return None if is_over() else self._take(nodes, request, is_over)
        finally:
            with self.changing():
                self._taking = False
                pool.end_opening(self)
                if not (self._seat or self.standing):
                    pool.leave_line(self._scope, self)

    def _await_turn(self, is_over: Callable[[], bool], patience: float) -> bool:
        def poll() -> bool:
            return self._pool.line_up(self._scope, self) or is_over() or _clock.now() >= until

        while True:
            before, until = self.ahead(), _clock.now() + patience
            self.monitor.wait(poll)
            if not (ahead := self.ahead()) or ahead is before or is_over():
                return not ahead

    def _take(self, nodes: Nodes, request: Json, is_over: Callable[[], bool]) -> Json:
        pool, answer = self._pool, {}
        with self.monitor.lock:
            request = {**request, **self.session_fields(request.get("since") or 1)}
            offer = pool.offers[self._scope] = Offer(self._size, pool.opening, [pool.sessions[s] for s in request["sessions"]])
            if self.is_direct:
                request["open"]["requestId"] = offer.opening
            elif offer.sessions or pool.opener:
                del request["open"]
            else:
                pool.opener = self
        try:
            answer = nodes.command(TAKE, request, lambda: self._meets_limit(nodes) or is_over())
            nodes.steer()
            with self.monitor.lock:
                self.standing = answer["next"] == "campaign"
                if opened := answer.get("session"):
                    self._sit(pool.session_of(opened, nodes, offer.opening), stands=not self.is_direct, taken=answer)
            warn_of_short_ttl(self.ttl, (opened or {}).get("safeTtl"))
            return answer
        except Unavailable:
            with self.monitor.lock:
                for shared in () if nodes.limit else filter(offer.concerns, pool.sessions.values()):
                    shared.stop()  # it may have got the run
            raise
        finally:
            with self.monitor.lock:
                del pool.offers[self._scope]
                if answer.get("next", "take") == "take":  # it may have opened a session that is of no use
                    pool.spend_opening(offer.opening)

    def discard_run(self, give_up: Callable[[], bool]) -> None:
        """Release a run whose work has not started."""
        with self.changing():
            self.state.session.ended = True
            self.state.working.clear()
        self.monitor.wait(lambda: not self._seat or give_up())

    def _sit(self, shared: SharedSession, stands: bool, taken: Json | None = None) -> Seat:
        own = self.state.session = Session(shared.state.session.id, 0, shared.state.session.interval)
        seat = self._seat = Seat(self, shared, "" if self.result else self._scope, self._size, own, stands)
        if taken and taken["next"] == "run":
            seat.fence, own.cursor = taken["fenceToken"], taken["session"]["revision"]
        self.request["memberId"] = shared.request["memberId"]
        if self.is_direct:  # a long lease is meant to outlast an outage of the store
            self._record_within = max(self._record_within, shared.granted_ttl)
        shared.add(seat)
        self.monitor.notify()
        return seat

    def _next_tick(self) -> float:
        """Let many calls poll less often, so that they cannot starve the keepalives. Their session reports a lost lease."""
        return max(self._tick_every, min(len(self._pool.calls) / _TICKS_PER_SECOND, _LONGEST_TICK))

    def _close_within(self) -> float:
        return self._record_within if self.result and self.result["succeeded"] else super()._close_within()

    def _fail(self, error: Exception) -> None:
        with self.changing():
            self.stop(error)
            self.result, self.objection = None, str(error)

    def _next_step(self) -> Callable[[], None] | None:
        state, now, is_late = self.state, self.now(), self.is_closed()
        is_done = self._closing and not state.working
        if self._taking:
            return None
        if seat := self._seat:
            is_deposed = state.working and not seat.session.grants
            if not (is_done or is_deposed or (state.may_open(now) if seat.session.ended else state.next_resignation(now))):
                return None
            seat.session.ended = True
            return functools.partial(self._leave, seat, self.result)
        if is_late or (is_done and not self.result):
            return self._finish
        campaigns = self.standing and not state.stopping and not state.resting(now)
        return self._join() if self.result or (campaigns and self._pool.line_up(self._scope, self)) else None

    def _usable(self) -> SharedSession | None:
        """Return a session to join. A candidate must not have a job's long lease."""
        with self.monitor.lock:
            return next((s for s in self._pool.usable(self._size) if self.result or s.granted_ttl == round(self.ttl, 3)), None)

    def _join(self) -> Callable[[], None] | None:
        if shared := self._usable():
            seat = self._sit(shared, stands=not self.result)
            return self._next_step() if self.result else functools.partial(self._stand, seat)
        self._pool.opener = self._pool.opener or self
        return self._open_session if self._pool.opener is self else None

    def _meets_limit(self, nodes: Nodes) -> bool:
        """Report whether the latest request has met a limit. That ends a call that must not wait."""
        if nodes.limit:
            with self.monitor.lock:
                self._pool.end_opening(self)  # the limit may concern only this scope
                if not self._waits and not self.result:
                    self.stop(GaveUp(f"gave up waiting for {self._scope}: {nodes.limit}"))
        return bool(nodes.limit)

    def _open_session(self) -> None:
        def give_up() -> bool:
            has_other = self._meets_limit(self._nodes) and self._usable() is not None
            return has_other or self._is_out_of_time() or (self.state.stopping and not self.result)

        try:
            self._witness.connect()
            request = {**self.request, "stands": [] if self.result else [self.stand], "base": 1}
            opened = self._nodes.command("/control/sessions", request, give_up, optional=("process",))
            warn_of_short_ttl(self.ttl, opened.get("safeTtl"))
            with self.monitor.lock:
                self._sit(self._pool.session_of(opened, self._nodes), bool(request["stands"]))
        finally:
            with self.monitor.lock:
                self._pool.end_opening(self)

    def _stand(self, seat: Seat) -> None:
        def give_up() -> bool:
            return self._meets_limit(self._nodes) or self.state.stopping or seat.session.ended

        request = {**self.stand, "base": seat.shared.state.session.cursor}
        try:
            self._nodes.command(f"/control/sessions/{seat.session.id}/stand", request, give_up)
        except Unavailable:
            if self._nodes.limit:
                until = _clock.now() + _RETRY_AFTER
                self.monitor.wait(lambda: self.state.stopping or _clock.now() >= until)
                seat.session.ended = True
            else:
                seat.shared.stop()  # the request may still arrive
        except Refused as refusal:
            if refusal.code not in SESSION_IS_OVER:
                raise
            seat.shared.end_session(seat.shared.state.session, refusal)

    def _leave(self, seat: Seat, result: Json | None) -> None:
        """Give up all that the call has in its session. If that fails, the session does it, and takes no new calls."""
        shared, released_at, is_clean = seat.shared, 0, False
        with self.monitor.lock:
            if seat.session.cursor and not result:  # the run that was taken has no result
                shared.stop()
            is_last = shared.state.stopping and shared.seats == {seat} and not shared.offers()
        try:
            if is_last and not result:
                shared.close_through(self._command)
            else:
                released_at = self._release(seat, result)
            is_clean = True
        except Refused as refusal:
            if refusal.code in SESSION_IS_OVER:  # another session can report the result
                shared.end_session(shared.state.session, refusal)
            elif result and not (seat.scope and shared.state.session.ended):
                self.result, self.objection = None, str(refusal)
        finally:
            with self.changing():
                if not is_clean:
                    shared.stop()
                shared.remove(seat, released_at)
                self._pool.leave_line(self._scope, self)
                self._seat = None

    def _release(self, seat: Seat, result: Json | None) -> int:
        """Withdraw first, so that the session is not elected again. Return the revision of the resignation, or 0."""
        if seat.stands:
            with contextlib.suppress(Refused):  # it has no candidacy, or the session has ended
                self._command("withdraw", {"selector": self.stand["selector"], "base": seat.shared.state.session.cursor})
        if not (result or seat.fence):
            return 0
        request = {"finished": [result]} if result else {"givenUp": [{"scope": self._scope, "fenceToken": seat.fence}]}
        revision = int(self._command("resign", request)["revision"])
        if result:
            self.result, self.objection = None, ""
        return revision

    def _finish(self) -> None:
        with self.changing() as now:
            self._pool.leave_line(self._scope, self)
            self._pool.calls.discard(self)
            self._pool.used, self._done = now, True
