"""Concurrent jobs share their requests, and what happens to one of them does not concern the others."""

import asyncio
import contextlib
import gc
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any
from unittest import mock

import leadership
from leadership import aio
from leadership._batches import _MAX_PENDING, MAX_CLAIMS
from leadership._holder import open_holders
from leadership._loop import until as wait_in_loop
from leadership._nodes import Nodes, Unavailable
from leadership._options import Json
from leadership._store import route

from .support import PATIENCE, Send, background, intercepting, needs_nodes, until
from .test_sharing import SharingCase

RAN = (True, 1)  # in its first attempt


class BatchCase(SharingCase):
    def setUp(self) -> None:
        super().setUp()
        self.pool = self.enterContext(self.lock("-warm"))._holder.pool
        self.requests: list[tuple[str, Json]] = []
        self.instead: dict[str, Callable[[Send], Awaitable[Json]]] = {}  # by verb, for the next shared request
        self.enterContext(intercepting(self.note))
        self.finish, self.working = asyncio.Event(), 0

    async def note(self, verb: str, body: Json, send: Send) -> Json:
        self.requests.append((verb, body))
        is_shared = verb == "batch" or len(body.get("finished", ())) > 1
        return await (self.instead.pop(verb)(send) if is_shared and verb in self.instead else send())

    def sent(self, verb: str) -> list[Json]:
        return [body for each, body in self.requests if each == verb and f"{self.scope}/" in str(body)]

    @contextlib.asynccontextmanager
    async def at_once(self) -> AsyncIterator[None]:
        """Keep the pool's loop waiting until all tasks have reacted to the block."""
        with self.pool.gate, self.pool.lock:
            yield
            for _ in range(10):
                await asyncio.sleep(0)

    async def work(self, lease: aio.Lease) -> int:
        self.working += 1
        await self.finish.wait()
        return lease.attempt

    def job(self, n: int, key: str = "k", **options: Any) -> asyncio.Task[Any]:
        return asyncio.create_task(aio.once(f"{self.scope}/{n}", key, self.work, attempts=1, **self.options, **options))

    async def start_jobs(self, count: int) -> list[asyncio.Task[Any]]:
        async with self.at_once():
            return [self.job(n) for n in range(count)]

    async def outcomes(self, jobs: list[asyncio.Task[Any]], working: int) -> list[Any]:
        """Let the work of the jobs return together, and give the type in place of an exception."""
        await asyncio.to_thread(until, lambda: self.working == working)
        async with self.at_once():
            self.finish.set()
        return [type(o) if isinstance(o, BaseException) else o for o in await asyncio.gather(*jobs, return_exceptions=True)]

    def run_jobs(self, count: int) -> list[Any]:
        async def main() -> list[Any]:
            return await self.outcomes(await self.start_jobs(count), count)

        return asyncio.run(main())

    def hold(self, verb: str) -> tuple[threading.Event, threading.Event]:
        """Withhold the answer to the next shared request. The first event reports that, and the second ends it."""
        held, resume = threading.Event(), threading.Event()

        async def withhold(send: Send) -> Json:
            answer = await send()
            held.set()
            await wait_in_loop(resume.is_set)
            return answer

        self.instead[verb] = withhold
        self.addCleanup(resume.set)
        return held, resume


async def lose_the_answer(send: Send) -> Json:
    await send()
    raise Unavailable


@needs_nodes
class TakesTest(BatchCase):
    def test_takes_share_requests_of_limited_size(self) -> None:
        self.assertEqual(self.run_jobs(MAX_CLAIMS + 2), [RAN] * (MAX_CLAIMS + 2))
        self.assertEqual((sorted(len(body["calls"]) for body in self.sent("batch")), self.sent("take")), ([2, MAX_CLAIMS], []))

    def test_a_refused_take_fails_alone(self) -> None:
        async def main() -> list[Any]:
            async with self.at_once():
                jobs = [self.job(0, "k" * 2000), self.job(1), self.job(2)]
            return await self.outcomes(jobs, 2)

        self.assertEqual(asyncio.run(main()), [leadership.Refused, RAN, RAN])
        self.assertEqual((len(self.sent("batch")[0]["calls"]), len(self.sent("take")), len(self.sessions())), (3, 1, 1))

    def test_a_job_that_is_cancelled_or_out_of_time_leaves_alone_and_keeps_its_attempt(self) -> None:
        held, resume = self.hold("batch")

        async def main() -> None:
            async with self.at_once():
                jobs = [self.job(0), self.job(1, timeout=0.5), self.job(2), self.job(3)]
            await asyncio.to_thread(held.wait, PATIENCE)
            jobs[0].cancel()
            await asyncio.wait(jobs[:2])
            resume.set()
            self.assertEqual(await self.outcomes(jobs, 2), [asyncio.CancelledError, leadership.GaveUp, RAN, RAN])
            self.assertEqual(self.sent("take"), [])
            self.assertEqual([await self.job(0), await self.job(1)], [RAN, RAN])

        asyncio.run(main())

    def test_requests_without_an_answer_do_not_hold_up_later_jobs(self) -> None:
        async def main() -> None:
            stuck, resumes = [], []
            for first in range(0, 2 * _MAX_PENDING, 2):
                held, resume = self.hold("batch")
                async with self.at_once():
                    stuck += [self.job(first), self.job(first + 1)]
                await asyncio.to_thread(held.wait, PATIENCE)
                resumes.append(resume)
            self.assertEqual(await self.job(100), RAN)
            for resume in resumes:
                resume.set()
            self.assertEqual(await asyncio.gather(*stuck), [RAN] * len(stuck))

        self.finish.set()
        asyncio.run(main())

    def test_the_take_of_a_job_that_has_left_is_not_sent(self) -> None:
        async def stop_first(send: Send) -> Json:
            self.stop.set()
            await wait_in_loop(left.is_set)
            return await send()

        async def main() -> list[Any]:
            async with self.at_once():
                jobs = [self.job(0, stop=self.stop), self.job(1), self.job(2)]
            jobs[0].add_done_callback(lambda _: left.set())
            return await self.outcomes(jobs, 2)

        left, self.instead["batch"] = threading.Event(), stop_first
        self.assertEqual(asyncio.run(main()), [leadership.GaveUp, RAN, RAN])
        self.assertEqual((len(self.sent("batch")[0]["calls"]), self.last_run(f"{self.scope}/0")), (2, {}))

    def test_after_a_lost_answer_each_take_is_repeated_under_its_id(self) -> None:
        self.instead["batch"] = lose_the_answer
        self.assertEqual(self.run_jobs(3), [RAN] * 3)
        shared = [call["take"]["requestId"] for call in self.sent("batch")[0]["calls"]]
        self.assertCountEqual([body["requestId"] for body in self.sent("take")], shared)

    def test_a_node_that_cannot_share_takes_is_asked_once(self) -> None:
        async def main() -> None:
            for key in "a", "b":
                async with self.at_once():
                    jobs = [self.job(n, key) for n in range(3)]
                self.assertEqual(await asyncio.gather(*jobs), [RAN] * 3)

        self.enterContext(mock.patch("leadership._batches._TAKES", "/control/unknown/batch"))
        self.finish.set()
        asyncio.run(main())
        self.assertEqual((len(self.sent("batch")), len(self.sent("take"))), (1, 6))


class ResultsTest(BatchCase):
    def results(self, count: int) -> list[str]:
        return [self.last_run(f"{self.scope}/{n}")["result"] for n in range(count)]

    def test_results_share_a_request(self) -> None:
        self.assertEqual(self.run_jobs(3), [RAN] * 3)
        self.assertEqual(([len(body["finished"]) for body in self.sent("resign")], self.results(3)), ([3], ["succeeded"] * 3))

    def test_jobs_leave_nothing_to_the_garbage_collector(self) -> None:
        calls = weakref.WeakSet[object]()

        async def main() -> None:
            jobs = await self.start_jobs(3)
            await asyncio.to_thread(until, lambda: self.working == 3)
            calls.update(holder for holder in open_holders() if getattr(holder, "scope", "").startswith(f"{self.scope}/"))
            self.assertEqual((len(calls), await self.outcomes(jobs, 3)), (3, [RAN] * 3))

        self.addCleanup(gc.enable)
        gc.disable()
        asyncio.run(main())
        until(lambda: not calls, "the calls to be freed")

    def test_after_a_lost_answer_the_request_is_repeated_under_its_id(self) -> None:
        self.instead["resign"] = lose_the_answer
        self.assertEqual(self.run_jobs(3), [RAN] * 3)
        first, second = self.sent("resign")
        self.assertEqual(first, second)

    def overtake(self, key: str = "later") -> None:
        """End the first leadership of the shared request without its result, and let another run of its scope succeed."""
        (session,), claim = self.pool.sessions.values(), self.sent("resign")[0]["finished"][0]
        with contextlib.closing(Nodes(route(self.options), PATIENCE)) as nodes:
            nodes.post(f"{session.path}/resign", {"givenUp": [{name: claim[name] for name in ("scope", "fenceToken")}]})
        leadership.once(claim["scope"], key, bool, weight=2, **self.options)

    def test_a_refused_result_fails_alone(self) -> None:
        async def overtaken(send: Send) -> Json:
            await wait_in_loop(background(self.overtake).done)
            return await send()

        self.instead["resign"] = overtaken
        self.assertCountEqual(self.run_jobs(3), [leadership.NotRecorded, RAN, RAN])
        self.assertEqual((self.instead, self.results(3)), ({}, ["succeeded"] * 3))

    def test_a_result_that_was_recorded_beside_a_refused_one_counts_after_a_later_success(self) -> None:
        def succeed_later() -> None:
            leadership.once(self.sent("resign")[0]["finished"][1]["scope"], "later", bool, weight=2, **self.options)

        async def overtaken(send: Send) -> Json:
            await wait_in_loop(background(lambda: self.overtake("k")).done)  # that key has run twice, which its caller must learn
            try:
                return await send()
            finally:
                await wait_in_loop(background(succeed_later).done)

        self.instead["resign"] = overtaken
        self.assertCountEqual(self.run_jobs(3), [leadership.NotRecorded, RAN, RAN])

    def test_a_job_that_is_cancelled_while_its_result_is_pending_leaves_alone(self) -> None:
        held, resume = self.hold("resign")

        async def main() -> list[Any]:
            jobs = await self.start_jobs(3)
            outcomes = asyncio.create_task(self.outcomes(jobs, 3))
            await asyncio.to_thread(held.wait, PATIENCE)
            jobs[0].cancel()
            await asyncio.wait(jobs[:1])
            resume.set()
            return await outcomes

        self.assertEqual(asyncio.run(main()), [asyncio.CancelledError, RAN, RAN])
        self.assertEqual((len(self.sent("resign")), self.results(3)), (1, ["succeeded"] * 3))
