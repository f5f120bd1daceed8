"""A set of shards for asyncio."""

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator, Callable
from typing import Any, Unpack

from ._completion import check_function
from ._handoffs import Handoffs
from ._options import Options
from ._shard_campaign import ShardCampaign, Step
from ._shard_http import Key
from ._shards import DRAIN, LINGER, BaseShards
from ._tasks import Lease, call_work, cancelling, failing_if_cancelled_within
from ._watch import Leader

Callback = Callable[[int, Lease], Any]


class Shards(BaseShards[Lease]):
    """Like leadership.Shards."""

    async def owner(self, key: Key, *, timeout: float = 10) -> Leader | None:  # noqa: ASYNC109
        """Like leadership.Shards.owner."""
        monitor, poll, deadline = self._look_up(key, timeout)
        return (await monitor.wait_async(poll, lambda: deadline))[0]

    @contextlib.asynccontextmanager
    async def serving(self, key: Key) -> AsyncIterator[Lease]:
        """Like leadership.Shards.serving. When the lease ends, the block is cancelled, and the statement raises LeaseEnded."""
        admitted, handoffs = self._arrive(self._scope_of(key)).enter(), Handoffs()
        try:
            async with cancelling(admitted.campaign, admitted.owned, handoffs):
                yield admitted.lease
        finally:
            admitted.close(handoffs.abandoned)

    async def run(
        self,
        *,
        gained: Callback | None = None,
        lost: Callback | None = None,
        drain: float = DRAIN,
        linger: float = LINGER,
        open_timeout: float | None = None,
        **options: Unpack[Options],
    ) -> None:
        """Like leadership.Shards.run, with a task for each callback. gained is cancelled when its lease ends, and lost never.

        Cancelling run begins the drain, as stop does. After a second cancellation, run releases the shards without lost.
        """
        for callback in gained, lost:
            if callback is not None:
                check_function(callback, awaited=True)
        tasks: set[asyncio.Task[None]] = set()  # the event loop keeps only weak references
        cancelled: asyncio.CancelledError | None = None
        with self._campaigning(Lease, drain, linger, open_timeout, options) as campaign:
            try:
                await _dispatch(campaign, gained, lost, tasks)
            except asyncio.CancelledError as error:
                cancelled = error
                campaign.drain()
                await _dispatch(campaign, gained, lost, tasks)
        await campaign.monitor.wait_async(campaign.is_closed)
        campaign.log_losses()
        if failure := cancelled or campaign.error:
            raise failure


async def _dispatch(
    campaign: ShardCampaign[Lease], gained: Callback | None, lost: Callback | None, tasks: set[asyncio.Task[None]]
) -> None:
    def forget(step: Step[Lease], task: asyncio.Task[None]) -> None:
        tasks.discard(task)
        if task.cancelled():  # possibly before it began
            if not step.owned.is_open:
                campaign.give_back(step.owned)
        elif task.exception():
            campaign.stop(task.exception())

    while isinstance(step := await campaign.monitor.wait_async(campaign.next_callback), Step):
        task = asyncio.create_task(_call(campaign, step, gained if step.opens else lost), name=step.lease.scope)
        tasks.add(task)
        task.add_done_callback(functools.partial(forget, step))


async def _call(campaign: ShardCampaign[Lease], step: Step[Lease], callback: Callback | None) -> None:
    with campaign.calling(step), failing_if_cancelled_within():
        if callback:
            async with cancelling(campaign, step.owned) if step.opens else contextlib.nullcontext():
                await call_work(functools.partial(callback, step.shard), step.lease)
