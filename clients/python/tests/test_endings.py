"""A call that has ended holds nothing, however it has ended, and costs other calls nothing."""

import asyncio
import contextlib
import itertools
import os
import sys
import threading
import time
import unittest
import warnings
from collections.abc import Callable
from types import FrameType
from unittest import mock

import leadership
from leadership import aio
from leadership._loop import until as wait_in_loop
from leadership._nodes import Unavailable
from leadership._options import Json

from .support import DIRECT, PATIENCE, Postgres, Send, background, intercepting, until
from .test_sharing import SharingCase

INTERRUPTED = ("_threads.py", "_call.py", "_job.py", "_holder.py", "_contender.py", "_loop.py", "_monitor.py", "_campaign.py")


def interrupt(call: Callable[[], object], after: int) -> KeyboardInterrupt | None:
    """Raise at one of the places at which Python runs signal handlers: the start of a function, or the end of a built-in."""
    places = itertools.count()

    def profile(frame: FrameType, event: str, _: object) -> None:
        is_place = event in ("call", "c_return") and os.path.basename(frame.f_code.co_filename) in (*INTERRUPTED, "contextlib.py")
        if is_place and next(places) == after:
            raise KeyboardInterrupt

    try:
        sys.setprofile(profile)
        call()
    except KeyboardInterrupt as error:
        return error
    finally:
        sys.setprofile(None)
    return None


class EndingsTest(SharingCase):
    def assert_free(self) -> None:
        background(self.lock(weight=2, timeout=PATIENCE / 2)(bool)).result(PATIENCE)

    def test_a_signal_at_any_point_leaves_the_scope_free(self) -> None:
        def lock() -> None:
            with self.lock():
                pass

        def job() -> None:
            leadership.once(self.scope, str(len(errors)), bool, **self.options)

        def run() -> None:
            stop = threading.Event()
            leadership.run(self.scope, lambda _: stop.set(), stop=stop, **self.options)

        self.enterContext(warnings.catch_warnings(action="ignore"))
        errors: list[KeyboardInterrupt] = []  # their tracebacks keep the garbage collector from helping
        for call in lock, job, run:
            before = len(errors)
            while error := interrupt(call, len(errors) - before):
                errors.append(error)
                self.assert_free()
            self.assertGreater(len(errors) - before, 20)

    def test_a_call_that_is_cancelled_or_out_of_time_does_not_wait_for_its_release(self) -> None:
        answers = threading.Event()

        async def hang(verb: str, body: Json, send: Send) -> Json:
            await wait_in_loop(lambda: verb != "resign" or answers.is_set())
            return await send()

        self.addCleanup(answers.set)
        self.enterContext(mock.patch("leadership._call.OVERTIME", 10 * PATIENCE))
        with self.lock("/warm"), intercepting(hang):
            began = time.monotonic()
            self.lock(stop=self.stop)(self.stop.set)()
            with contextlib.suppress(leadership.GaveUp):
                self.lock("/timed", timeout=1)(bool)()
            self.assertLess(time.monotonic() - began, PATIENCE / 2)
            self.assertTrue(leadership.leader(self.scope))
            answers.set()
            self.assert_free()

    def test_a_repeated_take_does_not_name_a_session_whose_lease_has_lapsed(self) -> None:
        named: list[list[int]] = []

        async def lapse(verb: str, body: Json, send: Send) -> Json:
            answer = {} if DIRECT and verb == "take" and not named else await send()  # on a cluster, the run begins
            if verb == "take":
                named.append(body["sessions"])
                if len(named) == 1:
                    shared.state.session.until = other._holder.state.session.until = 0  # each call has a copy of the deadline
                    raise Unavailable
            return answer

        lost = self.assertRaisesRegex(leadership.LeaseEnded, "/other under fencing token .* was lost")
        with self.assertLogs("leadership") as logs, lost, self.lock("/other") as other, intercepting(lapse):
            (shared,) = other._holder.pool.sessions.values()
            self.assertEqual(leadership.once(self.scope, "k", lambda lease: lease.attempt, attempts=1, **self.options), (True, 1))
            until(lambda: any("lost the lease" in line for line in logs.output), "the lock's warning")
        self.assertEqual(named[:2], [[shared.id], []])

    @unittest.skipUnless(DIRECT, "it concerns a job's long lease")
    def test_a_job_that_fails_in_an_outage_does_not_block_its_retry(self) -> None:
        postgres = Postgres()
        self.addCleanup(postgres.stop)
        self.addCleanup(leadership.close)

        def work(lease: object) -> None:
            postgres._halt()
            raise ConnectionError

        self.assertRaises(ConnectionError, leadership.once, self.scope, "k", work, store=postgres.url)
        time.sleep(13)  # the outage outlasts several requests
        postgres._start()
        self.assertTrue(leadership.once(self.scope, "k", bool, store=postgres.url, timeout=PATIENCE).ran)

    def test_the_calls_for_a_scope_get_it_in_the_order_of_their_arrival(self) -> None:
        order: list[int] = []

        async def call(n: int) -> None:
            async with aio.lead(self.scope, **self.options):
                order.append(n)

        async def twice(n: int) -> None:
            await call(n)
            await call(n)

        async def main() -> None:
            async with aio.lead(self.scope, **self.options):
                calls = asyncio.gather(*map(twice, range(8)))
                await asyncio.sleep(0)
            await calls

        asyncio.run(main())
        self.assertEqual(order[:8], list(range(8)))

    def test_jobs_that_wait_for_long_run_in_the_order_of_their_arrival(self) -> None:
        order: list[int] = []

        async def work(lease: aio.Lease) -> None:
            order.append(int(lease.key))
            await asyncio.sleep(0 if order[1:] else 2.5)

        async def main() -> None:
            await asyncio.gather(*(aio.once(self.scope, str(n), work, **self.options) for n in range(12)))

        asyncio.run(main())
        self.assertEqual(order, list(range(12)))

    def test_calls_have_no_threads_of_their_own(self) -> None:
        async def main() -> None:
            async with contextlib.AsyncExitStack() as locks:
                for n in range(40):
                    await locks.enter_async_context(aio.lead(f"{self.scope}/{n}", **self.options))
                jobs = [aio.once(f"{self.scope}/{n}", "k", lambda _: asyncio.sleep(0), **self.options) for n in range(40)]
                waiting = asyncio.gather(*jobs)
                await asyncio.to_thread(until, lambda: len(logs.output) >= 40 and threading.active_count() < before + 20)
            await waiting

        before = threading.active_count()
        with self.assertLogs("leadership") as logs:
            asyncio.run(main())
