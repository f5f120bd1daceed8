"""The keepalives of one session. The numbered rules are those of docs/build/members.md."""

import contextlib
import math
from collections.abc import Callable

from . import _clock, _native
from ._errors import Refused
from ._monitor import Monitor
from ._nodes import Nodes, Unavailable
from ._state import State
from ._store import Route
from ._witness import Witness

CONNECT_WITHIN = 0.1  # seconds that a TLS handshake can take on a busy machine
SHORT_TTL = 5 * CONNECT_WITHIN  # below this, a handshake can outlast the keepalive interval

_MAX_CONNECTIONS = 3
_ANSWER_WITHIN, _WARM_EVERY = 5, 5  # seconds


class Renewal:
    """Renews the current session through one connection, and through further ones while that is slow (rule 11).

    All nodes are slow while a registrar is elected, and the next node may be the one that has failed. A slow keepalive therefore
    stays pending, and the connection that is answered first continues. The monitor's lock protects all fields.
    """

    def __init__(
        self,
        cluster: Route,
        monitor: Monitor,
        state: State,
        witness: Witness,
        *,
        ttl: float,
        tick: float,
        views: Nodes,
        failed: Callable[[Exception], None],
        survives: Callable[[Refused], bool],
    ) -> None:
        self._cluster, self._monitor, self._state, self._witness = cluster, monitor, state, witness
        self._session, self._views, self._failed, self._survives = state.session, views, failed, survives
        self._timeout = min(ttl / 2, _ANSWER_WITHIN)
        self._interval = ttl / 5
        self._patience = self._interval - tick  # for an answer; tick may be called that much later
        self._open: list[Nodes] = []  # each is in use by a thread
        self._active: list[Nodes] = []  # the other open connections only wait for their last answer
        self._number, self._first_due = 0, _clock.now() + ttl  # without a keepalive by then, the session has probably expired
        self._next_at = -math.inf  # when the next keepalive is due; in the past while one is unanswered
        self._slow_at = math.inf  # when to call a further node; finite while a keepalive is unanswered
        self._spare: Nodes | None = None  # used by no thread; without it, each slow keepalive would cost a handshake
        self._warms, self._warm_at = ttl < SHORT_TTL, 0.0

    def start(self) -> None:
        with self._monitor.lock:
            self._activate(self._connection(self._cluster.current), follows_failure=False)

    def tick(self, now: float) -> None:
        """Call a further node if an answer is late, and keep the spare connection open. The caller must hold the lock."""
        if self._session.ended or not self._active or len(self._open) >= _MAX_CONNECTIONS:
            return
        with contextlib.suppress(RuntimeError):  # Python starts no threads while it exits
            if now >= self._slow_at:
                self._slow_at, self._warm_at = now + self._patience, 0
                self._activate(self._take_spare(), follows_failure=True)
            elif self._warms and now >= self._warm_at and self._slow_at == math.inf and len(self._open) == 1:
                self._warm_at = now + _WARM_EVERY
                self._spawn(self._take_spare(), Nodes.keep_warm)

    def idle_until(self) -> float:
        """Return the time before which tick has nothing to do. The caller must hold the lock."""
        late_at = self._next_at + self._patience if self._slow_at == math.inf else self._slow_at
        return min(late_at, self._warm_at) if self._warms else late_at

    def _take_spare(self) -> Nodes:
        spare, self._spare = self._spare, None
        if spare and spare.index != self._unused_node(spare.index):
            spare.close()  # the keepalives have moved to its node
            spare = None
        return spare or self._connection(self._unused_node(self._active[-1].index + 1))

    def _connection(self, index: int) -> Nodes:
        return Nodes(self._cluster, self._timeout, start_at=index)

    def _unused_node(self, first: int, asking: Nodes | None = None) -> int:
        """Return the next node from first on that no other connection waits for, or else first."""
        count, used = len(self._cluster.addresses), {nodes.index for nodes in self._open if nodes is not asking}
        return min(((first + step) % count for step in range(count)), key=lambda index: index in used)

    def _activate(self, nodes: Nodes, *, follows_failure: bool) -> None:
        self._spawn(nodes, lambda nodes: self._renew(nodes, follows_failure))
        self._active.append(nodes)

    def _spawn(self, nodes: Nodes, use: Callable[[Nodes], None]) -> None:
        def run() -> None:
            try:
                use(nodes)
            except Exception as error:
                self._failed(error)
            finally:
                self._release(nodes)

        _native.start(run)
        self._open.append(nodes)

    def _release(self, nodes: Nodes) -> None:
        with self._monitor.lock:
            self._open.remove(nodes)
            if nodes in self._active:
                self._active.remove(nodes)
            if self._active and not self._spare and nodes.is_connected():
                self._spare = nodes
            else:
                nodes.close()
            if not self._active:
                self._views.abort()
                if self._spare:
                    self._spare.close()
                    self._spare = None

    def _renew(self, nodes: Nodes, follows_failure: bool) -> None:
        while number := self._next_number(nodes):
            follows_failure = not self._keepalive(nodes, number, follows_failure)

    def _next_number(self, nodes: Nodes) -> int | None:
        with self._monitor.lock:
            if self._session.ended or nodes not in self._active:
                return None
            patience = self._patience if len(self._active) == 1 else max(self._patience, CONNECT_WITHIN)
            self._number, self._slow_at = self._number + 1, _clock.now() + patience  # rule 8
            return self._number

    def _keepalive(self, nodes: Nodes, number: int, follows_failure: bool) -> bool:
        """Send one keepalive, wait until the next one is due, and return whether it was acknowledged."""
        self._witness.connect()
        session, sent = self._session, _clock.now()  # rule 2
        nodes.hurries = session.until is not None or sent < self._first_due
        try:
            request = {"number": number, "cursor": max(session.cursor, session.taken_at)}
            answer = nodes.post(f"/control/sessions/{session.id}/keepalive", request)
        except Unavailable:
            with self._monitor.lock:
                nodes.index = self._unused_node(nodes.index, nodes)
            return False
        except Refused as refusal:
            with self._monitor.lock:
                if not self._survives(refusal):
                    raise
            nodes.sleep(self._interval / 4)
            return False
        with self._monitor.lock:
            now, position = _clock.now(), session.position
            was_steady = session.until is not None and self._active == [nodes] and self._state.is_settled()
            self._state.acknowledged(session, sent, float(answer["lease"].removesuffix("s")), now)
            if view := answer.get("view"):
                self._state.viewed(session, view, now)
            is_routine = was_steady and session.position == position and self._state.is_settled()
            if nodes in self._active and not session.ended:
                self._active, self._slow_at, self._next_at = [nodes], math.inf, sent + self._interval
                if follows_failure:
                    self._warm_at = 0
                    nodes.steer()
                    self._views.interrupt()
            self._monitor.notify(only_observers=is_routine)
        due = sent + self._interval
        self._monitor.wait(lambda: session.ended or nodes not in self._active or _clock.now() >= due, lambda: due)
        return True
