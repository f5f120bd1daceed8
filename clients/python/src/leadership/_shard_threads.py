"""A set of shards for programs that use threads."""

import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Unpack

from ._completion import check_function, finished
from ._lease import Lease
from ._options import Options
from ._shard_campaign import ShardCampaign, Step
from ._shard_http import Key
from ._shards import DRAIN, LINGER, BaseShards
from ._watch import Leader

Callback = Callable[[int, Lease], object]


class Shards(BaseShards[Lease]):
    """Spreads the keys of a service over its processes. Each key belongs to one shard, and each shard has one owner."""

    def owner(self, key: Key, *, timeout: float = 10) -> Leader | None:
        """Return the last known owner of a key, or None if its shard is vacant. It reads a table that follows the events.

        The first call waits for the table, and raises GaveUp if no node answers in time.
        """
        monitor, poll, deadline = self._look_up(key, timeout)
        return monitor.wait(poll, lambda: deadline)[0]

    @contextlib.contextmanager
    def serving(self, key: Key) -> Iterator[Lease]:
        """Run a with block if this process serves the key, and otherwise raise Misrouted. A handover waits for the block.

        The block must end soon after lease.held() turns false.
        """
        with contextlib.closing(self._arrive(self._scope_of(key)).enter()) as admitted:
            yield admitted.lease

    def run(
        self,
        *,
        gained: Callback | None = None,
        lost: Callback | None = None,
        drain: float = DRAIN,
        linger: float = LINGER,
        open_timeout: float | None = None,
        **options: Unpack[Options],
    ) -> None:
        """Declare any missing shards, and own this process's share of them until the event stop is set.

        gained: gained(shard, lease) runs before the first call for a shard. If it raises, the shard goes to another worker.
        lost: lost(shard, lease) runs after the last call, if gained has returned. Its lease holds while the shard is still
            owned. Callbacks for one shard never overlap, and each runs in a thread of its own.
        drain: How long the process goes on serving after stop, until successors are ready. With 0, it releases all at once.
        linger: How long running calls may go on in a handover, before lease.held() turns false.
        open_timeout: How long gained may take before it has failed. By default there is no limit. Without a grace, a
            shard whose gained does not return is released 30 s later.
        """
        for callback in gained, lost:
            if callback is not None:
                check_function(callback, awaited=False)
        with self._campaigning(Lease, drain, linger, open_timeout, options) as campaign:
            try:
                _dispatch(campaign, gained, lost)
            except BaseException as error:  # after Ctrl-C, lost must still run
                if campaign.forked:
                    raise
                campaign.stop(error)
                _dispatch(campaign, gained, lost)
        campaign.monitor.wait(campaign.is_closed)
        campaign.log_losses()
        if campaign.error:
            raise campaign.error


def _dispatch(campaign: ShardCampaign[Lease], gained: Callback | None, lost: Callback | None) -> None:
    while isinstance(step := campaign.monitor.wait(campaign.next_callback), Step):
        if callback := gained if step.opens else lost:
            with contextlib.suppress(RuntimeError):  # Python starts no threads while it exits, and lost must still run
                threading.Thread(target=_call, args=(campaign, step, callback), name=step.lease.scope, daemon=True).start()
                continue
        _call(campaign, step, callback)


def _call(campaign: ShardCampaign[Lease], step: Step[Lease], callback: Callback | None) -> None:
    try:
        with campaign.calling(step):
            if callback:
                finished(callback(step.shard, step.lease))
    except BaseException as error:  # such as SystemExit, which run raises again in the calling thread
        if campaign.forked:
            raise
        campaign.stop(error)
