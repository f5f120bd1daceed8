"""once and once_per against a real cluster or store."""

import asyncio
import contextlib
import functools
import logging.handlers
import signal
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

import leadership
from leadership import aio

from .support import LONG_TTL, PATIENCE, ClusterCase, background, needs_nodes, until


class JobCase(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.log = logging.handlers.BufferingHandler(1000)
        logging.getLogger("leadership").addHandler(self.log)
        self.addCleanup(logging.getLogger("leadership").removeHandler, self.log)

    def await_waiters(self, count: int) -> None:
        """A waiter has no session of its own, so only its log shows it."""
        until(lambda: sum(" led " in record.getMessage() for record in self.log.buffer) >= count, f"{count} waiters")
        self.await_candidates(1)

    def once(self, work: Callable[[Any], object], key: str = "k", **options: Any) -> Any:
        return leadership.once(self.scope, key, work, **{"ttl": LONG_TTL, **options})

    @contextlib.contextmanager
    def running(self, fails: bool = False) -> Iterator[None]:
        """Keep a run of the key in progress for the length of the block."""
        began, end = threading.Event(), threading.Event()

        def work(lease: object) -> None:
            began.set()
            end.wait()
            assert not fails

        run = background(lambda: leadership.once(self.scope, "k", work, ttl=LONG_TTL))
        try:
            self.assertTrue(began.wait(PATIENCE))
            yield
        finally:
            end.set()
        self.assertEqual(run.exception(PATIENCE) is not None, fails)

    def assert_failed(self, error: str) -> None:
        run = self.last_run()
        self.assertEqual(run.get("result"), "failed")
        self.assertIn(error, run["error"])


class EndingsTest(JobCase):
    def test_a_key_runs_once(self) -> None:
        self.assertEqual(self.once(lambda lease: 42), (True, 42))
        self.assertEqual(self.once(self.fail), (False, None))

    def test_an_async_function_is_not_recorded_without_running(self) -> None:
        async def work(lease: object) -> None:
            self.fail("it ran")

        self.assertRaisesRegex(TypeError, "leadership.aio", self.once, work)
        self.assertEqual(self.last_run(), {})
        self.assertRaisesRegex(TypeError, "leadership.aio", self.once, lambda lease: work(lease))
        self.assert_failed("awaitable")

    def test_lazy_work_fails(self) -> None:
        def generator(lease: object) -> Iterator[None]:
            yield

        async def async_generator(lease: object) -> AsyncIterator[None]:
            yield

        lazy: list[Callable[[Any], object]] = [generator, async_generator, lambda x: generator(x), lambda x: background(int)]
        for work in lazy:
            self.assertRaises(TypeError, self.once, work)
        self.assert_failed("Future")

    def test_every_exception_is_a_failure(self) -> None:
        def raise_it(error: BaseException, lease: object) -> None:
            raise error

        unprintable = RuntimeError("a\nb\u202e\ud800" + "\u20ac" * 100)
        for error in unprintable, StopIteration(), KeyboardInterrupt(), asyncio.CancelledError(), SystemExit(3), SystemExit("no"):
            with self.subTest(repr(error)):
                self.assertRaises(type(error), self.once, functools.partial(raise_it, error))
                self.assert_failed(type(error).__name__)

    def test_exit_code_0_is_a_success(self) -> None:
        for key, code in ("a", None), ("b", 0):
            self.assertRaises(SystemExit, self.once, lambda lease: sys.exit(code), key)  # noqa: B023
            self.assertEqual(self.once(self.fail, key), (False, None))

    def test_exit_code_0_after_a_signal_is_a_failure(self) -> None:
        def forgets_its_arguments(number: int, frame: object) -> None:
            del number, frame
            sys.exit(0)

        def uninstalls_itself(*_: object) -> None:
            signal.signal(signal.SIGUSR1, signal.SIG_DFL)
            sys.exit()

        def work(lease: object) -> None:
            try:
                signal.raise_signal(signal.SIGUSR1)
            except KeyboardInterrupt:
                sys.exit(0)

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.SIG_DFL)
        handlers: list[Any] = [forgets_its_arguments, uninstalls_itself, signal.default_int_handler]
        for handler in handlers:
            signal.signal(signal.SIGUSR1, handler)
            self.assertRaises(SystemExit, self.once, work)
            self.assert_failed("SystemExit")

    def test_work_that_returns_because_it_must_stop_fails(self) -> None:
        def work(lease: leadership.Lease) -> None:
            while lease.held():
                self.stop.set()

        self.assertRaises(leadership.LeaseEnded, self.once, work, stop=self.stop)
        self.assert_failed("told to stop")

    def test_work_that_can_have_seen_only_its_callers_stop_fails(self) -> None:
        with self.assertRaisesRegex(leadership.LeaseEnded, r"is stopping.*lease\.mark_finished\(\)"):
            self.once(lambda lease: self.stop.set(), stop=self.stop)
        self.assert_failed("told to stop")
        self.stop.clear()
        self.assertRaises(SystemExit, self.once, lambda lease: sys.exit(self.stop.set()), stop=self.stop)  # type: ignore[func-returns-value]
        self.assert_failed("SystemExit")

    def test_work_that_has_finished_anyway_succeeds_unless_it_raises(self) -> None:
        def work(ending: Callable[[], object], lease: leadership.Lease) -> object:
            self.stop.set()
            self.assertFalse(lease.held())
            lease.mark_finished()
            return ending()

        self.assertRaises(ZeroDivisionError, self.once, functools.partial(work, lambda: 1 / 0), stop=self.stop)
        self.assert_failed("ZeroDivisionError")
        self.stop.clear()
        self.assertEqual(self.once(functools.partial(work, lambda: 42), stop=self.stop), (True, 42))
        self.stop.clear()
        self.assertRaises(SystemExit, self.once, functools.partial(work, sys.exit), "exits", stop=self.stop)
        self.assertEqual([self.once(self.fail, key) for key in ("k", "exits")], [(False, None)] * 2)

    def test_giving_up_is_not_the_answer_for_a_completed_key(self) -> None:
        with self.running():
            waiter = background(lambda: self.once(self.fail, stop=self.stop))
            self.await_waiters(1)
            self.stop.set()
            self.assertRaises(leadership.GaveUp, waiter.result, PATIENCE)

    def test_waiters_leave_together_without_a_keepalive(self) -> None:
        with self.running():
            waiters = [background(lambda: self.once(self.fail)) for _ in range(5)]
            self.await_waiters(5)
        self.assertEqual([waiter.result(PATIENCE) for waiter in waiters], [(False, None)] * 5)


class OptionsTest(JobCase):
    def test_a_waiter_repeats_a_failed_run_without_a_keepalive(self) -> None:
        with self.running(fails=True):
            waiter = background(lambda: self.once(lambda lease: (lease.key, lease.attempt)))
            self.await_waiters(1)
        self.assertEqual(waiter.result(PATIENCE), (True, ("k", 2)))

    def test_attempts(self) -> None:
        self.assertRaises(ZeroDivisionError, self.once, lambda lease: 1 / 0, attempts=1)
        self.assertRaises(leadership.NoAttemptsLeft, self.once, self.fail, attempts=1)

    def test_wait_and_timeout(self) -> None:
        with self.running():
            self.assertRaises(leadership.Busy, self.once, self.fail, wait=False)
            self.assertRaises(leadership.GaveUp, self.once, self.fail, timeout=0.1)
        self.assertEqual(self.once(self.fail, wait=False), (False, None))
        with leadership.lead(self.scope, ttl=LONG_TTL):
            self.assertRaises(leadership.Busy, self.once, self.fail, "other", wait=False)

    def test_max_run_time(self) -> None:
        self.assertRaisesRegex(leadership.LeaseEnded, "max_run_time", self.once, lambda lease: lease.sleep(), max_run_time=0.05)
        self.assert_failed("told to stop")

    def test_overdue_after(self) -> None:
        self.assertRaisesRegex(ValueError, "overdue_after", self.once, self.fail, overdue_after=0.5)
        self.once(lambda lease: None, overdue_after=7200)
        self.assertEqual(self.cluster.call(f"jobs?scope={self.scope}&linearizable=true")["jobs"][0]["overdueAfter"], "7200s")

    def test_a_job_in_a_pool_takes_one_election(self) -> None:
        scopes = [f"{self.scope}/{n}" for n in range(10)]
        for call in [
            background(functools.partial(leadership.once, scope, "k", lambda lease: None, ttl=LONG_TTL)) for scope in scopes
        ]:
            call.result(PATIENCE)
        self.assertEqual([self.last_run(scope)["result"] for scope in scopes], ["succeeded"] * 10)
        kinds = [record["kind"] for scope in scopes for record in self.cluster.call(f"audit?scope={scope}")["records"]]
        self.assertEqual(kinds.count("ELECTED"), 10)

    def test_work_that_overruns_without_checking_its_lease_succeeds(self) -> None:
        self.assertEqual(self.once(lambda lease: until(lambda: bool(lease._tenure.reason)), max_run_time=0.05), (True, True))
        self.assertEqual(self.last_run()["result"], "succeeded")

    def test_a_period_is_shared_with_the_command_line(self) -> None:
        options: Any = {"time_zone": "Europe/Berlin", "ttl": LONG_TTL}
        outcome = leadership.once_per(self.scope, "1200mo", lambda lease: (lease.key, str(lease.period_start)), **options)
        self.assertEqual(outcome, (True, ("1970-01-01T00:00:00+01:00", "1970-01-01 00:00:00+01:00")))
        flags = f"--scope {self.scope} --once-per 1200mo --time-zone Europe/Berlin"
        self.assertEqual(self.start("omnirelay", "mesh", "run", *flags.split(), "--", "false").wait(), 0)

    def test_a_period_beyond_the_limit_is_refused(self) -> None:
        limits: dict[float | str, str] = {"1201d": "1200d", "99999mo": "1200mo", "892801h": "892800h", 1e15: "892800h"}
        for period, most in limits.items():
            with self.assertRaisesRegex(ValueError, f"use at most {most}, or a named key"):
                leadership.once_per(self.scope, period, self.fail)

    def test_a_17th_schedule_is_refused_at_once(self) -> None:
        for months in range(1, 17):
            leadership.once_per(self.scope, f"{months}mo", lambda lease: None, ttl=LONG_TTL)
        with self.assertRaisesRegex(leadership.Refused, "has 16 schedules.*jobs forget"):
            leadership.once_per(self.scope, "17mo", self.fail, ttl=LONG_TTL, timeout=PATIENCE)

    def test_a_later_period_supersedes_a_waiter(self) -> None:
        with self.running():
            waiter = background(lambda: leadership.once_per(self.scope, 1, print, ttl=LONG_TTL))
            self.await_waiters(1)
            seen = int(time.time())
            until(lambda: time.time() > seen + 1)
            later = background(lambda: leadership.once_per(self.scope, 1, lambda lease: 42, ttl=LONG_TTL))
            self.assertRaises(leadership.Superseded, waiter.result, PATIENCE)
        self.assertEqual(later.result(PATIENCE), (True, 42))

    @needs_nodes
    def test_a_success_is_recorded_after_the_session_has_expired(self) -> None:
        relay, path = self.relay()

        def work(lease: object) -> None:
            relay.cut()
            until(lambda: self.last_run()["result"] == "interrupted")
            relay.is_cut = False

        self.assertEqual(self.once(work, cluster=path, ttl=1), (True, None))
        self.assertEqual(self.last_run()["result"], "succeeded")

    @needs_nodes
    def test_a_success_that_comes_too_late_is_not_recorded(self) -> None:
        relay, path = self.relay()

        def work(lease: object) -> None:
            relay.cut()
            self.assertRaises(ZeroDivisionError, self.once, lambda lease: 1 / 0)
            relay.is_cut = False

        self.assertRaises(leadership.NotRecorded, self.once, work, cluster=path, ttl=1)


class AsyncioEndingsTest(JobCase):
    def once(self, work: Callable[[Any], Any], key: str = "k", **options: Any) -> Any:
        return asyncio.run(aio.once(self.scope, key, work, ttl=LONG_TTL, **options))

    def test_work_is_awaited_to_its_end(self) -> None:
        async def forgets_to_await(lease: object) -> object:
            return asyncio.sleep(0, 42)

        self.assertEqual(self.once(forgets_to_await), (True, 42))
        self.assertEqual(self.once(self.fail), (False, None))

    def test_cancelled_work_fails(self) -> None:
        async def work(lease: object) -> None:
            task = asyncio.current_task()
            assert task
            task.cancel()
            await asyncio.Future()

        self.assertRaises(asyncio.CancelledError, self.once, work)
        self.assert_failed("CancelledError")

    def test_work_that_swallows_its_cancellation_fails(self) -> None:
        async def work(lease: object) -> None:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Future()

        self.assertRaisesRegex(leadership.LeaseEnded, "max_run_time", self.once, work, max_run_time=0.05)
        self.assert_failed("told to stop")

    def test_work_that_sees_its_callers_stop_before_it_is_cancelled_fails(self) -> None:
        async def work(lease: object) -> None:
            self.stop.set()

        self.assertRaisesRegex(leadership.LeaseEnded, "mark_finished", self.once, work, stop=self.stop)
        self.assert_failed("told to stop")

    def test_work_that_finishes_after_its_cancellation_can_say_so(self) -> None:
        async def work(lease: aio.Lease) -> int:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Future()
            lease.mark_finished()
            return 42

        self.assertEqual(self.once(work, max_run_time=0.05), (True, 42))
        self.assertEqual(self.last_run()["result"], "succeeded")

    def test_a_timeout_of_the_work_is_not_mistaken_for_the_end_of_the_lease(self) -> None:
        self.assertRaises(TimeoutError, self.once, lambda lease: asyncio.wait_for(asyncio.Future(), 0.01))
        self.assert_failed("TimeoutError")
