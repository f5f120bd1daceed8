"""Admits the calls for the shards that a worker serves, and makes a handover wait for them."""

from collections.abc import Callable
from typing import Generic

from . import _clock
from ._errors import Misrouted
from ._shard_campaign import L, ShardCampaign
from ._shard_state import Ownership

_EARLY = 1  # seconds for which a call waits for a leadership that has not opened yet


class Admitted(Generic[L]):
    """A running call. The shard stays here until it is closed, unless a grace ends the wait."""

    def __init__(self, campaign: ShardCampaign[L], owned: Ownership) -> None:
        """The caller holds the lock."""
        self.campaign, self.owned, self.lease = campaign, owned, campaign.leases[owned.scope]
        self._is_closed = False
        owned.calls += 1

    def overtaken(self) -> bool:
        return not self.lease.held()

    def close(self, has_threads: Callable[[], bool] = bool) -> None:
        campaign, owned = self.campaign, self.owned
        if campaign.forked:
            return
        with campaign.monitor.lock:
            if self._is_closed:
                return
            self._is_closed, owned.calls = True, owned.calls - 1
            if has_threads():
                owned.stragglers.append(has_threads)
            if not owned.is_busy() and not campaign.state.holds(owned, campaign.now()):
                campaign.monitor.notify()


class Arrival(Generic[L]):
    """A call at the gate. Each way to enter returns an admission or raises Misrouted. A fence of 0 matches any."""

    def __init__(self, campaign: ShardCampaign[L] | None, scope: str, fence: int = 0) -> None:
        if not (campaign and scope):
            raise Misrouted(scope, fence)
        self._campaign, self._scope, self._fence, self._until = campaign, scope, fence, _clock.now() + _EARLY

    def enter(self) -> Admitted[L]:
        """Only a call that names a fencing token can have to wait."""
        return self._campaign.openings.wait(self._poll, lambda: self._until)

    async def enter_async(self) -> Admitted[L]:
        return await self._campaign.openings.wait_async(self._poll, lambda: self._until)

    def _poll(self) -> Admitted[L] | None:
        state, now = self._campaign.state, self._campaign.now()
        if owned := state.served(self._scope, self._fence, now):
            return Admitted(self._campaign, owned)
        if now >= self._until or not state.may_be_early(self._scope, self._fence):
            raise Misrouted(self._scope, self._fence)
        return None
