"""The jobs and locks of one process share a session and connections."""

import asyncio
import contextlib
import functools
import subprocess
import threading
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any
from unittest import mock

import leadership
from leadership import aio
from leadership._loop import until as wait_in_loop
from leadership._nodes import Unavailable
from leadership._options import Json

from .support import LONG_TTL, PATIENCE, ClusterCase, Send, background, intercepting, needs_nodes, until


class SharingCase(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.options: Any = {"ttl": LONG_TTL, "process": self.scope.replace("/", "-")}

    def lock(self, name: str = "", **options: Any) -> Any:
        return leadership.lead(self.scope + name, **self.options, **options)

    def sessions(self) -> list[Any]:
        return [s for s in self.cluster.call("sessions?linearizable=true")["sessions"] if s["process"] == self.options["process"]]


class SharingTest(SharingCase):
    def test_concurrent_jobs_open_one_session_which_closes_when_idle(self) -> None:
        seen: list[int] = []
        together = threading.Barrier(20, lambda: seen.append(len(self.sessions())), PATIENCE)
        job = functools.partial(leadership.once, key="k", work=lambda _: together.wait(), **self.options)
        for call in [background(functools.partial(job, f"{self.scope}/{n}")) for n in range(20)]:
            call.result(PATIENCE)
        self.assertEqual(seen, [1])
        until(lambda: not self.sessions(), "the end of the session")

    def test_a_free_job_or_lock_takes_two_requests(self) -> None:
        verbs: list[str] = []

        async def note(verb: str, body: Json, send: Send) -> Json:
            verbs.extend([verb] if self.scope in str(body) else [])
            return await send()

        with intercepting(note), self.lock("/warm"):
            leadership.once(self.scope, "k", bool, attempts=1, **self.options)
        self.assertEqual(verbs, ["take", "take", "resign", "resign"])

    @needs_nodes
    def test_later_calls_use_the_connections_of_earlier_ones(self) -> None:
        relay, self.options["cluster"] = self.relay()
        with self.lock("/warm"):
            for _ in range(20):
                with self.lock():
                    pass
        self.assertLess(len(relay.sockets) / 2, 10)

    @needs_nodes
    def test_a_burst_of_calls_needs_few_connections(self) -> None:
        relay, self.options["cluster"] = self.relay()
        together = threading.Barrier(100)

        def call(n: int) -> None:
            together.wait()
            with self.lock(f"/{n}"):
                together.wait()

        with self.lock("/warm"):
            for done in [background(functools.partial(call, n)) for n in range(100)]:
                done.result(PATIENCE)
        self.assertLess(len(relay.sockets) / 2, 40)

    def test_jobs_and_locks_for_one_scope_exclude_each_other(self) -> None:
        fences: list[int] = []

        def work(lease: leadership.Lease) -> None:
            fences.append(lease.fence)
            time.sleep(0.005)
            fences.append(lease.fence)

        def call(n: int) -> None:
            if n % 2:
                leadership.once(self.scope, str(n), work, **self.options)
            else:
                with self.lock() as lease:
                    work(lease)

        for each in [background(functools.partial(call, n)) for n in range(10)]:
            each.result(PATIENCE)
        self.assertEqual((fences, len(set(fences))), (sorted(fences), 10))

    def test_a_stuck_call_loses_only_its_own_scope(self) -> None:
        with (
            self.assertLogs("leadership"),
            self.lock("/other") as other,
            self.assertRaises(leadership.LeaseEnded),
            self.lock() as stuck,
        ):
            self.cluster.call("transfer", {"scope": self.scope, "within": "0s"})
            with self.lock() as successor:
                self.assertEqual((stuck.held(), successor.held(), other.held()), (False, True, True))
                self.assertEqual(len(self.sessions()), 1)

    def test_a_scope_that_was_won_for_a_call_that_has_left_is_released(self) -> None:
        async def lose_the_answer(verb: str, body: Json, send: Send) -> Json:
            answer = await send()
            if answer.get("next") == "run":
                self.stop.set()
                await wait_in_loop(lambda: has_left)
                raise Unavailable
            return answer

        with self.lock("/other") as other:
            has_left = False
            with intercepting(lose_the_answer):
                self.assertRaises(leadership.GaveUp, leadership.once, self.scope, "k", self.fail, stop=self.stop, **self.options)
            has_left = True
            with self.lock(timeout=PATIENCE) as lease:
                self.assertEqual((lease.term > 1, other.held()), (True, True))
            self.assertTrue(leadership.once(self.scope, "k", bool, attempts=1, **self.options).ran)

    def test_a_process_closes_its_idle_session_when_it_exits(self) -> None:
        program = self.python(f"import leadership; leadership.once('{self.scope}', 'k', id, witness='off', **{self.options})")
        self.assertEqual((program.wait(), self.sessions()), (0, []))


class SlipsTest(SharingCase):
    def test_lead_decorates_only_functions_that_run_inside_it(self) -> None:
        async def coroutine() -> object:
            return await aio.leader(self.scope)

        def generator() -> Iterator[None]:
            yield

        async def async_generator() -> AsyncIterator[None]:
            yield

        for function in coroutine, generator, async_generator:
            self.assertRaisesRegex(TypeError, "after the lock is released", self.lock(), function)
        self.assertRaisesRegex(TypeError, "aio.lead", self.lock()(lambda: coroutine()))
        self.assertRaisesRegex(TypeError, "needs a scope", leadership.lead, print)
        self.assertRaisesRegex(TypeError, "needs a scope", aio.lead, coroutine)
        locked = self.lock()(leadership.leader)
        self.assertLess(locked(self.scope).fence, locked(self.scope).fence)
        self.assertTrue(asyncio.run(aio.lead(self.scope, **self.options)(coroutine)()))

    def test_a_key_or_scope_must_name_something(self) -> None:
        keys: list[Any] = [None, object(), lambda: "v1", (n for n in "v1"), 42]
        for key in keys[:-1]:
            self.assertRaisesRegex(TypeError, "the key must name", leadership.once, self.scope, key, self.fail)
        self.assertEqual(leadership.once(self.scope, keys[-1], lambda lease: lease.key, **self.options), (True, "42"))
        self.assertRaisesRegex(ValueError, "empty", leadership.run, [None], self.fail, kind="tenant")
        with self.assertLogs("leadership"):
            leadership.Scope(keys[0], kind="tenant")

    def test_a_timeout_of_zero_tries_once(self) -> None:
        self.enterContext(mock.patch("leadership._call._TRY_WITHIN", 10 * PATIENCE))
        self.assertTrue(leadership.once(self.scope, "a", bool, timeout=0, **self.options).ran)
        with self.lock(timeout=0):
            self.assertRaises(leadership.GaveUp, self.lock(timeout=0, weight=2).__enter__)
            self.assertRaises(leadership.GaveUp, leadership.once, self.scope, "b", self.fail, timeout=0, **self.options)

    def test_no_message_shows_a_password(self) -> None:
        url = "postgres://app:hunter2hunter2@127.0.0.1/app"

        def work(lease: object) -> None:
            self.stop.set()
            raise subprocess.CalledProcessError(1, ["x" * 68, url])  # the cut falls into the password

        with self.assertLogs("leadership") as logs:
            leadership.run(self.scope, work, stop=self.stop, **self.options)
        with contextlib.suppress(subprocess.CalledProcessError):
            leadership.once(self.scope, "k", work, **self.options)
        texts = [logs.output[0], self.last_run()["error"]]
        slips: list[Any] = [{"cluster": url}, {"endpoints": [url], "bearer": "b"}, {"endpoints": url, "bearer": "b"}]
        for options in slips:
            with self.assertRaises((ValueError, OSError)) as raised:
                leadership.leader(self.scope, **options)
            texts.append(str(raised.exception))
        for text in texts:
            self.assertIn("postgres:", text)
            self.assertNotIn("hunt", text)
