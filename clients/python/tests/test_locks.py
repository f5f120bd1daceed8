"""A block of lead that has lost its lease does not end normally. No block here checks its lease or awaits."""

import asyncio
import contextlib
from collections.abc import Callable

import leadership
from leadership import LeaseEnded, aio

from .support import PATIENCE, background, until
from .test_sharing import SharingCase

Block = Callable[[leadership.Lease | aio.Lease], object]


class LockTest(SharingCase):
    def hold(self, block: Block) -> None:
        with self.lock(stop=self.stop) as lease:
            block(lease)

    def lapse(self, lease: leadership.Lease | aio.Lease) -> None:
        """Reach the end of the lease, as after a pause. No background thread is told."""
        lease._tenure.session.until = 0

    def request_handover(self, lease: leadership.Lease | aio.Lease) -> None:
        successor = f"{self.options['process']}-next"
        entered = background(self.lock_of(successor)(bool))
        self.addCleanup(entered.result, PATIENCE)
        until(lambda: any(session["process"] == successor for session in self.candidates()), "the candidate")
        self.cluster.call("transfer", {"scope": self.scope, "toProcess": successor})
        until(lambda: lease._tenure.reason, "the request")

    def lock_of(self, process: str) -> leadership._threads.Lock:
        return leadership.lead(self.scope, **{**self.options, "process": process})

    def test_a_lapse_is_an_error(self) -> None:
        with self.assertLogs("leadership", "WARNING"):
            self.assertRaisesRegex(LeaseEnded, "was lost before the block ended: the lease is over", self.hold, self.lapse)

    def test_an_eviction_is_an_error(self) -> None:
        def block(lease: leadership.Lease | aio.Lease) -> None:
            evicting = background(self.start("omnirelay", "mesh", "leaders", "evict", "--scope", self.scope).wait)
            until(lambda: lease._tenure.is_over or (evicting.done() and evicting.result()), "the eviction")

        with self.assertLogs("leadership", "WARNING"):
            self.assertRaisesRegex(LeaseEnded, "was lost", self.hold, block)

    def test_a_request_to_stop_is_no_error(self) -> None:
        self.hold(self.request_handover)
        self.hold(lambda lease: leadership.end_lease(self.scope))
        self.hold(lambda lease: self.stop.set())

    def test_a_loss_after_a_request_is_an_error(self) -> None:
        def block(lease: leadership.Lease | aio.Lease) -> None:
            self.request_handover(lease)
            self.lapse(lease)

        with self.assertLogs("leadership", "WARNING"):
            self.assertRaisesRegex(LeaseEnded, "the lease is over", self.hold, block)

    def test_the_blocks_own_exception_wins(self) -> None:
        def block(lease: leadership.Lease | aio.Lease) -> None:
            self.lapse(lease)
            raise KeyError

        with self.assertLogs("leadership", "WARNING"):
            self.assertRaises(KeyError, self.hold, block)

    def test_a_decorated_function_does_not_return_its_result(self) -> None:
        def outlast_the_grace() -> None:
            self.stop.set()
            until(lambda: not leadership.leader(self.scope), "the release")

        with self.assertLogs("leadership", "ERROR"):
            self.assertRaisesRegex(LeaseEnded, "was released", self.decorated, outlast_the_grace)

    def decorated(self, function: Callable[[], None]) -> None:
        self.lock(stop=self.stop, grace=0)(function)()


class AsyncioLockTest(LockTest):
    def hold(self, block: Block) -> None:
        async def main() -> None:
            async with aio.lead(self.scope, stop=self.stop, **self.options) as lease:
                block(lease)

        asyncio.run(main())

    def decorated(self, function: Callable[[], None]) -> None:
        @aio.lead(self.scope, stop=self.stop, grace=0, **self.options)
        async def swallows_its_cancellation() -> None:
            function()
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Future()

        asyncio.run(swallows_its_cancellation())
