"""The sessions of a worker. It joins the set with each, hands out the callbacks that are due, and drains."""

import collections
import contextlib
import functools
import logging
from collections.abc import Callable, Iterator
from typing import Generic, NamedTuple, TypeVar

from . import _clock
from ._campaign import SESSION_IS_OVER, Campaign
from ._errors import Refused
from ._identity import identify
from ._lease import BaseLease
from ._monitor import Monitor
from ._nodes import Failover, Nodes, Unavailable
from ._options import Json, Options, Scope
from ._shard_set import ShardSet
from ._shard_state import Ownership, ShardState, Timing
from ._state import Session, Tenure

L = TypeVar("L", bound=BaseLease)

_JOIN_TIMEOUT = 5  # seconds
_EXIT_WITHIN = 30  # seconds for which the end of the process waits for calls and lost, without a grace
_STRAY = "ignoring %s, which is not one of the %d shards of the set; retire it, or correct the count"


class Step(NamedTuple, Generic[L]):
    """A call of gained or lost that is due."""

    owned: Ownership
    shard: int
    lease: L
    opens: bool


class ShardCampaign(Campaign, Generic[L]):
    state: ShardState

    def __init__(self, shards: ShardSet, options: Options, timing: Timing, new_lease: Callable[[Campaign, Tenure], L]) -> None:
        identity = identify([Scope(kind="shard", namespace=shards.name)], options)
        identity.request["stands"][0]["reportsOpen"] = True
        super().__init__(identity, options)
        self.state, self._set, self._new_lease = ShardState(self.ttl, self.state.grace, timing), shards, new_lease
        self.exit_within = _EXIT_WITHIN if self.state.grace is None else timing.linger + self.state.grace
        self.openings = Monitor(self.monitor.lock)  # for calls that came early, which must not wake the other waiters
        self.leases: dict[str, L] = {}  # by scope, from gained until lost
        self._steps: collections.deque[Step[L]] = collections.deque()
        self._has_joined = False

    def next_callback(self) -> Step[L] | bool:
        """Poll for a callback. True means that there will be none."""
        state, now = self.state, self.now()
        if not self._steps:
            for owned in state.take_closable(now):
                self._close(owned)
            for owned in state.take_new(now):
                self._load(owned, now)
        return self._steps.popleft() if self._steps else state.stopping and not state.working

    @contextlib.contextmanager
    def calling(self, step: Step[L]) -> Iterator[None]:
        """Surround a callback. The shard opens after a successful gained, and is released after anything else."""
        with self.serving(step.owned, goes_on=step.opens):
            yield
            if step.opens and not self.forked:
                with self.monitor.lock:
                    self.state.end_load(step.owned, self.now())
                    self.monitor.notify(only_observers=not step.owned.reason)  # a tick sends the report
                    self.openings.notify()

    def give_back(self, tenure: Tenure, failed: bool = False) -> None:
        if not self.forked:
            with self.monitor.lock:
                if self.state.working.get(tenure.scope) is tenure:
                    self.leases.pop(tenure.scope, None)
                super().give_back(tenure, failed)

    def drain(self) -> None:
        """Stop once the shards are handed over."""
        with self.monitor.lock:
            self._stop = None
            self.state.begin_drain(_clock.now())
            self.monitor.notify()

    def abandon(self) -> None:
        """Stop, and release the remaining shards without lost, because the caller is leaving."""

        def release() -> None:
            while isinstance(step := self.monitor.wait(self.next_callback), Step):
                self.give_back(step.owned)

        self.has_left = True
        self.close(idle=False)
        if self.state.working:
            with contextlib.suppress(RuntimeError):  # Python starts no threads while it exits
                self.spawn(release)

    def adopt(self, opened: Json, nodes: Failover, rests: list[str]) -> None:
        super().adopt(opened, nodes, rests)
        self.spawn(functools.partial(self._join, self.state.session))

    def _heed_stop(self) -> None:
        self.drain()

    def _load(self, owned: Ownership, now: float) -> None:
        if (shard := self._set.number(owned.scope)) is None:  # a release would pass it on, and count as a failure of each worker
            self.state.messages.append((logging.WARNING, _STRAY, owned.scope, self._set.count))
            self.state.hold(owned, now)
            self.monitor.notify()
        elif refusal := self._set.conflict(owned.scope, owned.token.get("labels", {})):
            self.stop(refusal)
            self.give_back(owned)
        else:
            self.state.begin_load(owned)
            lease = self.leases[owned.scope] = self._new_lease(self, owned)
            self._steps.append(Step(owned, shard, lease, opens=True))

    def _close(self, owned: Ownership) -> None:
        if (shard := self._set.number(owned.scope)) is None or not owned.closing:
            self.give_back(owned)
        else:
            self._steps.append(Step(owned, shard, self._new_lease(self, owned.closing), opens=False))

    def _next_step(self) -> Callable[[], None] | None:
        state = self.state
        if state.is_draining and not (state.has_withdrawn or state.stopping or state.session.ended):
            return functools.partial(self._withdraw, state.session)
        return super()._next_step()

    def _open_session(self) -> None:
        if not self._has_joined:  # a wrong count must fail before it can be elected
            self._set.join(self._nodes, 0, lambda: self.state.stopping)
            self._has_joined = True
        super()._open_session()

    def _join(self, session: Session) -> None:
        """No shard opens before this, because the count may have changed while the process had no session."""
        with contextlib.closing(Nodes(self._cluster, _JOIN_TIMEOUT)) as nodes, contextlib.suppress(Unavailable):
            try:
                self._set.join(nodes, session.id, lambda: session.ended or self.state.stopping)
            except Refused as refusal:
                if refusal.code not in SESSION_IS_OVER:
                    raise
                self.end_session(session, refusal)
                return
            with self.changing():
                if session is self.state.session:
                    self.state.joined = session

    def _withdraw(self, session: Session) -> None:
        request = {"selector": self.request["stands"][0]["selector"], "drain": True, "base": session.cursor}
        answer: Json = {}
        with contextlib.suppress(Unavailable, Refused):
            path = f"/control/sessions/{session.id}/withdraw"
            answer = self._nodes.command(path, request, lambda: self.state.stopping or session.ended)
        with self.changing() as now:
            self.state.has_withdrawn = True
            self.state.stopping |= not answer.get("draining")
            self.state.advance(now)
