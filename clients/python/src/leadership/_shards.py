"""What a set of shards offers to both threads and asyncio."""

import contextlib
import functools
import math
import os
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Generic, Unpack
from wsgiref.types import WSGIApplication, WSGIEnvironment

from . import _clock, _shard_http
from ._asgi import App, Message
from ._campaign import Campaign
from ._errors import LeadershipError
from ._monitor import Monitor
from ._options import ClusterOptions, Options, check_names, seconds
from ._shard_campaign import L, ShardCampaign
from ._shard_gate import Arrival
from ._shard_http import Key
from ._shard_owners import Owners
from ._shard_set import ShardSet
from ._shard_state import Timing
from ._state import Tenure
from ._watch import Leader

DRAIN, LINGER = 20, 1  # seconds


class BaseShards(Generic[L]):
    """Any thread may use it. A forked child owns none of its parent's shards, and may run its own worker."""

    def __init__(self, name: str, count: int, **options: Unpack[ClusterOptions]) -> None:
        """Describe the scopes shard/NAME/0000, shard/NAME/0001 and so on. run and owner refuse a set that has another count."""
        check_names(options, Options)  # a program may pass the same options to every call
        self._set, self._options = ShardSet(name, count), options
        self._campaign: ShardCampaign[L] | None = None  # the latest
        self._tables: dict[int, Owners] = {}  # by process id
        self._locks: dict[int, threading.Lock] = {}  # by process id, because a fork copies a lock that is held

    def __repr__(self) -> str:
        return f"<Shards {self.name}, {self.count} in all>"

    @property
    def name(self) -> str:
        return self._set.name

    @property
    def count(self) -> int:
        return self._set.count

    def of(self, key: Key) -> int:
        """Return the shard of a key, counting from 0. It is the same in every language and release. Text counts as UTF-8."""
        return self._set.of(key)

    def scope(self, shard: int) -> str:
        """Return the scope id of a shard."""
        return self._set.scope(shard)

    def owns(self, key: Key) -> bool:
        """Return whether this process serves a key now. Only serving and the middleware make a handover wait."""
        scope = self._scope_of(key)
        if not (campaign := self._own_campaign()):
            return False
        with campaign.monitor.lock:
            return campaign.state.served(scope, 0, campaign.now()) is not None

    def ready(self) -> bool:
        """Return whether this worker may replace an older one. It makes no call to the registry."""
        return not self.why_not_ready()

    def why_not_ready(self) -> str:
        """Return the reason for the answer 503 to a readiness probe, or "" if the worker is ready."""
        obstacle = "the worker is not campaigning"
        if campaign := self._own_campaign():
            with campaign.monitor.lock:
                obstacle = campaign.state.obstacle()
        return obstacle and f"no shard of {self.name} has opened: {obstacle}"

    def wsgi(self, app: WSGIApplication, *, key: Callable[[WSGIEnvironment], Key | None]) -> WSGIApplication:
        """Return an application that runs app only for the keys that this process serves, and answers 421 for the others.

        key returns None for a request that any process may serve. An admitted request has its lease under "leadership.lease".
        """
        return _shard_http.wsgi(self, app, key)

    def asgi(self, app: App, *, key: Callable[[Message], Key | None]) -> App:
        """Like wsgi. key gets the ASGI connection scope. A WebSocket with a key is refused."""
        return _shard_http.asgi(self, app, key)

    def close(self) -> None:
        """End the event stream that owner has started. A later call starts another. This does not stop run."""
        if table := self._tables.get(os.getpid()):
            table.close()

    def _scope_of(self, key: Key) -> str:
        return self._set.scope(self._set.of(key))

    def _own_campaign(self) -> ShardCampaign[L] | None:
        return campaign if (campaign := self._campaign) and not campaign.forked else None

    def _arrive(self, scope: str, fence: int = 0) -> Arrival[L]:
        return Arrival(self._own_campaign(), scope, fence)

    def _lock(self) -> threading.Lock:
        return self._locks.setdefault(os.getpid(), threading.Lock())

    def _look_up(self, key: Key, timeout: float) -> tuple[Monitor, Callable[[], tuple[Leader | None] | None], float]:
        """Return where, for what and until when owner waits."""
        scope, deadline = self._scope_of(key), _clock.now() + seconds("timeout", timeout)
        with self._lock():
            if not (table := self._tables.get(pid := os.getpid())) or table.is_spent():
                if not self._tables:
                    weakref.finalize(self, _close_all, self._tables)
                table = self._tables[pid] = Owners(self._set, self._options)
        return table.monitor, functools.partial(table.look_up, scope, timeout, deadline), deadline

    @contextlib.contextmanager
    def _campaigning(
        self, new_lease: Callable[[Campaign, Tenure], L], drain: float, linger: float, open_timeout: float | None, own: Options
    ) -> Iterator[ShardCampaign[L]]:
        """Start a worker. After the block, its threads close the session, and campaign.is_closed says when."""
        options = self._worker_options(own)
        limit = math.inf if open_timeout is None else seconds("open_timeout", open_timeout, 0.001)
        timing = Timing(seconds("drain", drain, 0, 86_400), seconds("linger", linger), limit)
        campaign = ShardCampaign(self._set, options, timing, new_lease)
        with self._lock():
            if (earlier := self._own_campaign()) and not earlier.has_left:
                raise LeadershipError(f"this process already runs the shards of {self.name}; call run only once at a time")
            self._campaign = campaign
        try:
            campaign.start()
            yield campaign
        finally:
            if not campaign.forked:
                campaign.abandon()
                campaign.log_losses()

    def _worker_options(self, own: Options) -> Options:
        check_names(own, Options, "gained", "lost", "drain", "linger", "open_timeout")
        for name in sorted(own.keys() & ClusterOptions.__annotations__.keys()):
            if own.get(name) != self._options.get(name):
                raise TypeError(f"give {name} to Shards and not to run, because owner must ask the same registry")
        return {**self._options, **own}


def _close_all(tables: dict[int, Owners]) -> None:
    for table in tables.values():
        table.close()
