"""An unset TTL is 4 s, or the cluster's safe TTL if that is longer. A TTL that the user has set stays."""

import asyncio
from collections.abc import Callable
from typing import Any
from unittest import mock

import leadership
from leadership import _safe_ttl, aio

from .shard_support import SetCase
from .support import LONG_TTL, needs_nodes


@needs_nodes
class TTLTest(SetCase):
    def setUp(self) -> None:
        super().setUp()
        self.seen: list[str] = []
        self.addCleanup(leadership.close)
        self.enterContext(mock.patch.object(_safe_ttl, "_warned", mock.Mock(acquire=lambda blocking: False)))

    def meet_cluster(self, safe: float) -> None:
        """Act like a new process, whose nodes report this safe TTL."""
        leadership.close()
        self.stop.clear()
        self.seen.clear()
        self.enterContext(mock.patch.dict(_safe_ttl._reported, clear=True))
        self.enterContext(mock.patch.object(_safe_ttl, "_safe_ttl_in", lambda opened: safe))

    def note(self, lease: leadership.Lease | aio.Lease) -> None:
        self.seen.append(f"{5 * lease._tenure.session.interval:g}s")

    def calls(self, **options: Any) -> list[Callable[[], object]]:
        def note_and_stop(lease: leadership.Lease) -> None:
            self.note(lease)
            self.stop.set()

        def lock() -> None:
            with leadership.lead(self.scope, wait=False, **options) as lease:
                self.note(lease)

        shards = leadership.Shards(self.name, 1)
        return [
            lambda: leadership.run(self.scope, note_and_stop, stop=self.stop, **options),
            lambda: shards.run(gained=lambda _, lease: note_and_stop(lease), stop=self.stop, **options),
            lock,
            lambda: leadership.once(self.scope, str(options), self.note, attempts=1, timeout=0, **options),
        ]

    def check(self, safe: float, wanted: str, **options: Any) -> None:
        for index, call in enumerate(self.calls(**options)):
            with self.subTest(call=index):
                self.meet_cluster(safe)
                call()
                self.assertEqual(set(self.seen), {wanted})

    def test_the_default(self) -> None:
        self.check(0.5, "4s")

    def test_an_unset_ttl_is_raised_before_any_work_and_costs_no_attempt(self) -> None:
        self.check(LONG_TTL, f"{LONG_TTL}s")
        records = self.cluster.call(f"audit?scope=shard/{self.name}/0000")["records"]
        self.assertEqual([record["kind"] for record in records].count("ELECTED"), 1)

    def test_a_set_ttl_stays(self) -> None:
        self.check(LONG_TTL, "60s", ttl=60)

    def test_the_first_calls_of_a_process_may_be_concurrent(self) -> None:
        async def work(lease: aio.Lease) -> None:
            self.note(lease)

        async def main() -> None:
            await asyncio.gather(*(aio.once(f"{self.scope}/{n % 10}", str(n), work, attempts=1) for n in range(20)))

        self.meet_cluster(LONG_TTL)
        asyncio.run(main())
        self.assertEqual(self.seen, [f"{LONG_TTL}s"] * 20)
