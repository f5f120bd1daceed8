"""What is logged about lost leases and failed work."""

import asyncio
import contextlib
import logging
import logging.handlers
import signal
import threading
from collections.abc import Callable
from typing import Any

import leadership
from leadership import aio

from .support import LONG_TTL, PATIENCE, ClusterCase, background, until

# The work never looks at its lease, and the program does not set up logging.
UNAWARE = """
import asyncio, leadership, sys, threading
scope, stop = sys.argv[1], threading.Event()
def work(lease=None):
    print("inside")
    input()
    stop.set()
"""


class LogTest(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.handler = logging.handlers.BufferingHandler(1000)
        logging.getLogger("leadership").addHandler(self.handler)
        self.addCleanup(logging.getLogger("leadership").removeHandler, self.handler)

    def records(self, text: str) -> list[logging.LogRecord]:
        return [record for record in self.handler.buffer if f"{text} {self.scope} " in record.getMessage()]

    def evict(self) -> None:
        self.cluster.call("transfer", {"scope": self.scope, "within": "0s"})

    def test_a_pause_that_outlasts_the_lease_is_logged_once_in_every_call(self) -> None:
        calls = [
            "with leadership.lead(scope, ttl=3): work()",
            "leadership.run(scope, work, ttl=3, stop=stop)",
            "leadership.once(scope, 'k', work, ttl=3)",
            "import leadership.aio as aio; asyncio.run(aio.run(scope, work, ttl=3, stop=stop))",
        ]
        programs = {f"{self.scope}/{n}": self.python(UNAWARE + c, f"{self.scope}/{n}") for n, c in enumerate(calls)}
        for program in programs.values():
            program.expect("inside")
            program.process.send_signal(signal.SIGSTOP)
        for scope, program in programs.items():
            until(lambda: not leadership.leader(scope))  # noqa: B023
            print(file=program.process.stdin, flush=True)  # the work returns as soon as the process continues
            program.process.send_signal(signal.SIGCONT)
        for scope, program in programs.items():
            self.assertEqual(program.wait(), int(scope.endswith("/0")), program.output)  # the lock raises LeaseEnded
            self.assertEqual(program.output.count(f"lost the lease of {scope} under fencing token"), 1, program.output)

    def test_an_eviction_is_logged_while_the_block_still_runs(self) -> None:
        with self.assertRaises(leadership.LeaseEnded), leadership.lead(self.scope, ttl=LONG_TTL):
            self.evict()
            until(lambda: self.records("lost the lease of"))
        self.assertEqual([record.levelname for record in self.records("lost the lease of")], ["WARNING"])

    def test_a_release_and_a_handover_are_not_logged(self) -> None:
        with leadership.lead(self.scope, ttl=LONG_TTL):
            pass
        leadership.once(self.scope, "k", print, ttl=LONG_TTL)
        with leadership.lead(self.scope, ttl=LONG_TTL) as lease:
            self.cluster.call("scopes/retire", {"scopes": [self.scope]})
            lease.sleep()
        self.assertEqual(self.records("lost the lease of"), [])

    def failures(self, run: Callable[..., object], work: Callable[[Any], object]) -> int:
        """Call work once under run, and count the errors that are logged."""
        self.handler.flush()
        self.stop = threading.Event()

        def once(lease: object) -> object:
            if not self.records("the work for"):
                return work(lease)
            self.stop.set()
            return None

        background(lambda: run(self.scope, once, ttl=LONG_TTL, stop=self.stop)).result(PATIENCE)
        return len(self.records("the work for"))

    def test_run_hides_only_the_order_to_stop(self) -> None:
        def obeys(lease: leadership.Lease) -> None:
            self.stop.set()
            lease.check()

        def is_refused(lease: object) -> None:
            raise leadership.LeaseEnded("the database says so")

        def is_refused_while_stopping(lease: leadership.Lease) -> None:
            try:
                raise OSError("the database is down")
            finally:
                obeys(lease)

        self.assertEqual([self.failures(leadership.run, w) for w in (obeys, is_refused, is_refused_while_stopping)], [0, 1, 1])

    def test_a_stale_token_takes_one_line(self) -> None:
        def work(lease: object) -> None:
            raise leadership.StaleToken("s", 1, 2)

        self.assertEqual(self.failures(leadership.run, work), 1)
        text = self.handler.format(self.records("the work for")[0])
        self.assertEqual(
            text, f'the work for {self.scope} failed: StaleToken: stale leader of "s": fence 1, at least 2 is required'
        )

    def test_asyncio_hides_only_its_own_cancellation(self) -> None:
        def run(*arguments: Any, **options: Any) -> None:
            asyncio.run(aio.run(*arguments, **options))

        async def obeys(lease: aio.Lease) -> None:
            self.stop.set()
            await asyncio.Future()

        async def awaits_a_cancelled_task(lease: aio.Lease) -> None:
            (task := asyncio.create_task(asyncio.sleep(60))).cancel()
            await task

        async def times_out_while_stopping(lease: aio.Lease) -> None:
            with contextlib.suppress(asyncio.CancelledError):
                await obeys(lease)
            raise TimeoutError("the rollback has timed out")

        self.assertEqual([self.failures(run, w) for w in (obeys, awaits_a_cancelled_task, times_out_while_stopping)], [0, 1, 1])
