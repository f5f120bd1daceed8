"""Workers of a set of shards, each in a thread of the test's process."""

import itertools
import threading
import urllib.error
from typing import Any

import leadership
from leadership import Lease, Shards

from .support import LONG_TTL, PATIENCE, ClusterCase, background, until


class Worker:
    def __init__(self, name: str, count: int, process: str, **options: Any) -> None:
        self.shards, self.process, self.stop = Shards(name, count), process, threading.Event()
        self.events: list[tuple[str, int, bool]] = []  # each callback with its shard, and whether its lease was held
        defaults: dict[str, Any] = {
            "gained": self.gained,
            "lost": self.lost,
            "address": f"{process}:80",
            "ttl": LONG_TTL,
            "drain": 0,
        }
        self.running = background(lambda: self.shards.run(process=process, stop=self.stop, **(defaults | options)))

    def gained(self, shard: int, lease: Lease) -> None:
        self.events.append(("gained", shard, lease.held()))

    def lost(self, shard: int, lease: Lease) -> None:
        self.events.append(("lost", shard, lease.held()))

    def end(self) -> None:
        self.stop.set()
        self.running.exception(PATIENCE)
        self.shards.close()


class SetCase(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.name = self.scope.removeprefix("test/")
        self.addCleanup(self.retire)

    def retire(self) -> None:
        if scopes := [status["id"] for status in self.statuses()]:
            until(lambda: self._retired(scopes), "the end of the workers' sessions")

    def _retired(self, scopes: list[str]) -> bool:
        try:
            self.cluster.call("scopes/retire", {"scopes": scopes})
        except (urllib.error.HTTPError, leadership.Refused) as error:
            if error.code in (409, "conflict"):
                return False
            raise
        return True

    def statuses(self) -> list[Any]:
        scopes = self.cluster.call(f"scopes?after=shard/{self.name}/-&pageSize=100&linearizable=true")["scopes"]
        return [status for status in scopes if status["id"].startswith(f"shard/{self.name}/")]

    def declare(self, *ids: str) -> None:
        self.cluster.call("scopes/declare", {"scopes": [{"id": f"shard/{self.name}/{each}"} for each in ids]})

    def worker(self, process: str, count: int = 1, **options: Any) -> Worker:
        worker = Worker(self.name, count, f"{self.name}-{process}", **options)
        self.addCleanup(worker.end)
        return worker

    def owning(self, process: str, count: int = 1, **options: Any) -> Worker:
        """Return a worker once it serves every shard."""
        worker, keys = self.worker(process, count, **options), self.keys(count)
        until(lambda: worker.running.done() or all(map(worker.shards.owns, keys)), "every shard")
        self.assertFalse(worker.running.done() and worker.running.result())
        return worker

    def keys(self, count: int) -> list[str]:
        """Return one key of each shard."""
        shards, keys = leadership.Shards(self.name, count), dict[int, str]()
        for key in itertools.takewhile(lambda _: len(keys) < count, map(str, itertools.count())):
            keys[shards.of(key)] = key
        return [keys[shard] for shard in range(count)]

    def await_campaign(self, worker: Worker) -> None:
        until(worker.shards.ready, "the campaign")

    def transfer(self, worker: Worker, shard: int = 0) -> None:
        self.cluster.call("transfer", {"scope": worker.shards.scope(shard), "toProcess": worker.process})
