"""The sessions and connections that the jobs and locks of one process share.

Each call has a seat in a session, through which it sees the lease and the grant of its own scope. The registry cannot tell
two calls of one session apart, so the calls for one scope take turns. One lock protects all pools and their calls.
"""

import contextlib
import dataclasses
import functools
import json
import os
import secrets
import threading
from collections.abc import Callable, Hashable

from . import _clock, _native
from ._campaign import Campaign
from ._errors import Refused
from ._identity import Identity
from ._monitor import Monitor
from ._nodes import Connections, Nodes
from ._options import Json
from ._state import Session, State

KEEP_IDLE = 2  # seconds for which an unused session or pool stays open

_MAX_IDLE_POOLS = 4  # calls that each have their own labels must not use up the member's sessions
_ROOM, _MIN_SIZE = 16_000, 64  # bytes; a session may have 256 selectors of 16 KiB in all
_MAX_BATCH = 200  # scopes in one request


@dataclasses.dataclass(eq=False)
class Seat:
    call: Campaign
    shared: "SharedSession"
    scope: str  # empty if the call only reports a result
    size: int
    session: Session  # as the call sees it; its cursor is the revision from which views concern the call
    stands: bool
    fence: int = 0  # of the latest leadership
    stale_until: float | None = None  # a lease whose renewal was overdue when the call came


@dataclasses.dataclass(eq=False)
class Offer:
    """A pending take. The sessions under which it may begin a run stay open until it is answered."""

    size: int
    opening: str
    sessions: list["SharedSession"]

    def concerns(self, shared: "SharedSession") -> bool:
        return shared in self.sessions or shared.opening == self.opening


def size_of(stand: Json) -> int:
    """Return at least the encoded size of a selector."""
    return max(_MIN_SIZE, len(json.dumps(list(stand["selector"].values()))))


class _Relay(State):
    def __init__(self, ttl: float, changed: Callable[[float], None]) -> None:
        super().__init__(ttl, 0)
        self._changed = changed

    def advance(self, now: float) -> None:
        super().advance(now)
        self._changed(now)


class SharedSession(Campaign):
    """Renews one session for its seats. Once it is stopped it takes no new calls, and closes after the last one."""

    def __init__(self, pool: "Pool", opened: Json, opening: str) -> None:
        super().__init__(pool.identity, {}, Monitor(pool.lock), pool.connections)
        self._pool, self.state = pool, _Relay(self.ttl, self._inform_all)
        self.opening: str = opening
        self.granted_ttl = float(opened["ttl"].removesuffix("s"))
        self.seats: set[Seat] = set()
        self._released: dict[str, int] = {}  # by scope, the revision before which views are outdated
        self._used = _clock.now()

    def offers(self) -> dict[str, Offer]:
        return {scope: offer for scope, offer in self._pool.offers.items() if offer.concerns(self)}

    def has_room(self, size: int) -> bool:
        used = sum(seat.size for seat in self.seats) + sum(offer.size for offer in self.offers().values())
        return not (self.state.stopping or self.state.has_ended(_clock.now())) and used + size <= _ROOM

    def add(self, seat: Seat) -> None:
        session, now = self.state.session, _clock.now()
        if now - session.renewed_at > 1.25 * session.interval:  # new work must not start on the rest of a lease
            seat.stale_until = session.until
        self.seats.add(seat)
        self._inform(seat, now)

    def remove(self, seat: Seat, released_at: int) -> None:
        """Free a seat. released_at is the revision at which it has resigned, or 0."""
        self.seats.remove(seat)
        self._used = _clock.now()
        if seat.scope and released_at > self.state.session.cursor:
            self._released[seat.scope] = released_at
        if not released_at or self.state.stopping:
            self.monitor.notify()

    def close_through(self, command: Callable[[str, Json], Json]) -> None:
        """Close the session with a request of its last call, which must not return before its scope is free."""
        with self.changing():
            self.state.session.ended = True
        command("close", {})
        self._is_gone = True

    def _inform_all(self, now: float) -> None:
        self._released = {scope: at for scope, at in self._released.items() if at > self.state.session.cursor}
        for seat in self.seats:
            self._inform(seat, now)

    def _inform(self, seat: Seat, now: float) -> None:
        own, session = seat.session, self.state.session
        if self.error:
            seat.call.stop(self.error)
        if own.ended:
            return
        before = own.until is None, own.has_view, own.grants
        own.ended = session.ended
        if session.until != seat.stale_until:
            own.until = session.until
        grant = None if seat.scope in self._released else session.grants.get(seat.scope)
        fence = grant["token"]["fenceToken"] if grant else 0
        if session.has_view and (session.cursor >= own.cursor or (grant and fence == seat.fence)):
            own.has_view, own.grants, seat.fence = True, {seat.scope: grant} if grant else {}, fence or seat.fence
        if own.ended or before != (own.until is None, own.has_view, own.grants):
            seat.call.state.advance(now)
            seat.call.monitor.notify()

    def _next_step(self) -> Callable[[], None] | None:
        state, offers = self.state, self.offers()
        state.stopping |= state.session.ended or (not self.seats and _clock.now() >= self._used + KEEP_IDLE)
        if state.stopping and not self.seats and not offers:
            self._closing = True
            self._pool.sessions.pop(state.session.id, None)
            self.is_closed()  # starts the time limit
            return self._close_session
        unwanted = state.session.grants.keys() - {seat.scope for seat in self.seats} - offers.keys() - self._released.keys()
        if not unwanted or state.session.ended:
            return None
        state.stopping = True  # it will rest from these scopes
        tokens = [state.session.grants.pop(scope)["token"] for scope in sorted(unwanted)[:_MAX_BATCH]]
        return functools.partial(self._release, [{"scope": t["scope"], "fenceToken": t["fenceToken"]} for t in tokens])

    def _release(self, claims: list[Json]) -> None:
        """Release scopes that were won for calls that have left. A candidacy may be left too."""
        session, request = self.state.session, {"givenUp": claims, "rests": [claim["scope"] for claim in claims]}
        with contextlib.suppress(Refused):
            self._nodes.command(f"/control/sessions/{session.id}/resign", request, lambda: session.ended or not self.seats)


class Pool:
    """What the calls with the same settings share."""

    def __init__(self, identity: Identity, process: "_Process") -> None:
        self.identity, self.lock, self.gate, self.connections = identity, process.lock, process.gate, Connections()
        self.sessions: dict[int, SharedSession] = {}
        self.offers: dict[str, Offer] = {}  # by scope
        self.calls: set[Campaign] = set()
        self.used = _clock.now()
        self.opener: Campaign | None = None  # the call whose request may open the session that the others wait for
        self.opening = secrets.token_hex(16)  # in direct mode, takes with the same value open one session
        self._lines: dict[str, dict[Campaign, None]] = {}  # by scope, in the order of arrival

    def usable(self, size: int) -> list[SharedSession]:
        return [shared for shared in self.sessions.values() if shared.has_room(size)]

    def session_of(self, opened: Json, nodes: Nodes, opening: str = "") -> SharedSession:
        """Return the session of an answer, and start to renew it if it is new."""
        if not (shared := self.sessions.get(opened["session"])):
            shared = SharedSession(self, opened, opening)
            shared.state.stopping = not opened.get("memberId")  # a node before 0.6 may report elections only with keepalives
            shared.adopt(opened, nodes, [])
            shared.start()
            self.sessions[opened["session"]] = shared
            self.spend_opening(opening)
        return shared

    def spend_opening(self, opening: str) -> None:
        if opening == self.opening:
            self.opening = secrets.token_hex(16)

    def end_opening(self, call: Campaign) -> None:
        if self.opener is call:
            self.opener = None
            for other in self.calls:
                other.monitor.notify()

    def first_in_line(self, scope: str) -> Campaign | None:
        return next(iter(self._lines.get(scope, ())), None)

    def line_up(self, scope: str, call: Campaign) -> bool:
        """Keep a place in the line for a scope, and report whether it is the call's turn."""
        self._lines.setdefault(scope, {})[call] = None
        return self.first_in_line(scope) is call

    def leave_line(self, scope: str, call: Campaign) -> None:
        self._lines.get(scope, {}).pop(call, None)
        if first := self.first_in_line(scope):
            first.monitor.notify()
        else:
            self._lines.pop(scope, None)


class _Process:
    def __init__(self) -> None:
        self.lock, self.gate = _native.new_reentrant_lock(), _native.new_reentrant_lock()
        self.pools: dict[Hashable, Pool] = {}

    def pool_for(self, identity: Identity) -> Pool:
        request = {**identity.request, "stands": identity.request["stands"][0]["priority"]}  # a line ignores priorities
        hub = _native.in_greenlet() and threading.get_native_id()  # its greenlets deliver the pool's messages
        key = identity.cluster.key, identity.witness, json.dumps(request, sort_keys=True), hub
        with self.lock:
            if pool := self.pools.get(key):
                pool.used = _clock.now()
                return pool
        identity.cluster.prepare()
        with self.lock:
            for idle in [other for other, pool in self.pools.items() if not pool.calls][:-_MAX_IDLE_POOLS]:
                self.close(idle)
            pool = self.pools.setdefault(key, Pool(identity, self))
        if pool.identity is identity:
            _native.start(lambda: self._close_when_idle(key, pool))
        return pool

    def close(self, key: Hashable) -> None:
        pool = self.pools.pop(key)
        pool.connections.retire()
        for shared in pool.sessions.values():
            shared.stop()

    def _close_when_idle(self, key: Hashable, pool: Pool) -> None:
        while self.pools.get(key) is pool:
            _native.sleep(0.25)
            with self.lock:
                if self.pools.get(key) is pool and not (pool.calls or pool.sessions) and _clock.now() >= pool.used + KEEP_IDLE:
                    self.close(key)


_processes: dict[int, _Process] = {}  # a fork must use neither its parent's sessions nor its lock


def pool_for(identity: Identity) -> Pool:
    return _processes.setdefault(os.getpid(), _Process()).pool_for(identity)


def close_pools() -> None:
    if process := _processes.get(os.getpid()):
        with process.lock:
            for key in list(process.pools):
                process.close(key)
