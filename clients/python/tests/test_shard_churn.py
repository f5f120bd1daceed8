"""Under calls, workers join, drain, stop and lose their leases. No key may ever be served by two workers at once."""

import collections
import contextlib
import functools
import logging
import os
import random
import threading
import urllib.error
from collections.abc import Iterator
from unittest import mock

import leadership
from leadership import Lease, Misrouted, Refused

from .shard_support import SetCase, Worker
from .support import PATIENCE, background, until

SEED = int(os.environ.get("LEADERSHIP_TEST_SEED", "1"))
COUNT, CALLERS, ROUNDS = 4, 3, 2


class Ledger:
    """Sees every callback and call, and notes each that overlaps with those of another leadership of its shard."""

    def __init__(self) -> None:
        self._lock, self._loaded = threading.Lock(), dict[int, int]()  # by shard, the fence from gained until lost
        self._calls = collections.Counter[int]()  # by fence
        self.served = dict[int, int]()  # by shard, the fence of the latest call
        self.violations: list[str] = []

    def gained(self, shard: int, lease: Lease) -> None:
        with self._lock:
            if other := self._loaded.get(shard):
                self.violations.append(f"{lease} began before lost under {other}")
            self._loaded[shard] = lease.fence

    def lost(self, shard: int, lease: Lease) -> None:
        with self._lock:
            if self._calls[lease.fence]:
                self.violations.append(f"{lease} was released during a call")
            self._loaded.pop(shard, None)

    @contextlib.contextmanager
    def call(self, shard: int, lease: Lease) -> Iterator[None]:
        self._note(shard, lease, 1)
        yield
        self._note(shard, lease, -1)

    def _note(self, shard: int, lease: Lease, change: int) -> None:
        with self._lock:
            self._calls[lease.fence] += change
            self.served[shard] = lease.fence
            if self._loaded.get(shard) != lease.fence:
                self.violations.append(f"a call ran under {lease}, while the shard was loaded under {self._loaded.get(shard)}")


class ChurnTest(SetCase):
    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.object(logging.getLogger("leadership"), "disabled", True))
        self.random, self.ledger, self.key_of = random.Random(SEED), Ledger(), self.keys(COUNT)
        self.workers: list[Worker] = []  # callers also try those that have stopped
        self.names = (f"w{letter}" for letter in "abcdefghijklmnopqrstuvwxyz")

    def live(self) -> list[Worker]:
        return [worker for worker in self.workers if not worker.stop.is_set()]

    def call_forever(self, seed: int) -> None:
        """Each call lasts until it is told to stop, or for a moment. Some then take a little longer."""
        choices = random.Random(seed)
        while not self.stop.wait(0.005):
            shard = choices.randrange(COUNT)
            for worker in list(self.workers):
                with contextlib.suppress(Misrouted), worker.shards.serving(self.key_of[shard]) as lease:  # noqa: SIM117
                    with self.ledger.call(shard, lease):
                        if not lease.sleep(choices.uniform(0, 0.04)):
                            self.stop.wait(choices.uniform(0, 0.03))

    def join(self) -> None:
        ledger, drain = self.ledger, self.random.choice((0, PATIENCE))
        worker = self.worker(
            next(self.names), COUNT, gained=ledger.gained, lost=ledger.lost, drain=drain, linger=0.01, grace=None
        )
        self.workers.append(worker)
        self.await_campaign(worker)

    def an_owner(self) -> Worker:
        key = self.random.choice(self.key_of)
        return until(lambda: next((worker for worker in self.live() if worker.shards.owns(key)), None), "an owner")

    def replace(self) -> None:
        self.join()
        self.an_owner().stop.set()

    def lapse(self) -> None:
        if campaign := self.an_owner().shards._campaign:
            campaign.end_session(campaign.state.session, Refused("session-ended", ""))

    def end_lease(self) -> None:
        with contextlib.suppress(leadership.LeadershipError):  # it is moving
            leadership.end_lease(self.workers[0].shards.scope(self.random.randrange(COUNT)))

    def move(self) -> None:
        try:
            self.transfer(self.random.choice(self.live()), self.random.randrange(COUNT))
        except urllib.error.HTTPError as refusal:  # it is moving, or is there already
            refusal.close()

    def await_service(self) -> None:
        self.ledger.served.clear()
        until(lambda: len(self.ledger.served) == COUNT or self.ledger.violations, "a call for every shard")

    def test_no_key_is_served_by_two_workers_at_once(self) -> None:
        callers = [background(functools.partial(self.call_forever, SEED * 100 + n)) for n in range(CALLERS)]
        self.join()
        self.join()
        faults = [self.replace, self.replace, self.lapse, self.end_lease, self.move, self.move] * ROUNDS
        for fault in self.random.sample(faults, len(faults)):
            self.await_service()
            fault()
        self.await_service()
        for worker in self.workers:
            worker.stop.set()
        self.assertEqual([worker.running.exception(PATIENCE) for worker in self.workers], [None] * len(self.workers))
        self.stop.set()
        self.assertEqual([caller.result(PATIENCE) for caller in callers], [None] * CALLERS)
        self.assertEqual(self.ledger.violations, [], f"seed {SEED}")
