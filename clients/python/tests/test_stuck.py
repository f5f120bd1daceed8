"""While its lease is renewed, work keeps its scope until it has stopped. The 30 s until it counts as stuck are shortened."""

import asyncio
import concurrent.futures
import contextlib
import multiprocessing
import threading
from collections.abc import Awaitable, Callable, Iterator
from typing import Any
from unittest import mock

import leadership
from leadership import Scope, _state, aio
from leadership._nodes import Nodes

from .support import LONG_TTL, PATIENCE, ClusterCase, Send, background, intercepting, until


class StuckTest(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.object(_state, "STUCK_AFTER", 0.1))
        self.process, self.began, self.finish = self.scope.replace("/", "-"), threading.Event(), threading.Event()
        self.options: leadership.Options = {"ttl": LONG_TTL, "process": self.process, "stop": self.stop}
        self.addCleanup(self.finish.set)

    def work(self, lease: leadership.Lease | aio.Lease) -> None:
        if lease.scope == self.scope:
            self.began.set()
        self.finish.wait(PATIENCE)

    def lock(self) -> None:
        with leadership.lead(self.scope, **self.options) as lease:
            self.work(lease)

    def status(self, scope: str = "") -> Any:
        return self.cluster.call(f"scopes?scope={scope or self.scope}&linearizable=true")["scopes"][0]

    def sessions(self) -> list[Any]:
        return [each for each in self.cluster.call("sessions?linearizable=true")["sessions"] if each["process"] == self.process]

    def candidacies(self) -> list[tuple[str, int]]:
        return [(stand["selector"]["id"], stand["priority"]) for session in self.sessions() for stand in session["stands"]]

    @contextlib.contextmanager
    def stuck(self, call: Callable[[], object], stop: Callable[[], object]) -> Iterator[None]:
        """Stop the work of a call, and enter the block when it has been logged as stuck. The work ends after the block."""
        with self.assertLogs("leadership", "ERROR") as logs:
            running = background(call)
            self.assertTrue(self.began.wait(PATIENCE))
            stop()
            until(lambda: f"{self.scope} is still running" in str(logs.output), "the error")
            yield
            self.assertEqual(getattr(leadership.leader(self.scope), "process", None), self.process)
            self.finish.set()
            self.stop.set()
            running.result(PATIENCE)
            until(lambda: not leadership.leader(self.scope), "the release")
        (message,) = (line for line in logs.output if f"{self.scope}/" not in line)
        self.assertIn(f"omnirelay mesh leaders evict --scope {self.scope}", message)

    def await_report(self) -> None:
        until(lambda: (self.status().get("handOver") or {}).get("reason") == "shutdown", "the report")

    def test_only_the_sessions_of_locks_and_jobs_are_kept_from_rebalancing(self) -> None:
        seen: list[str | None] = []

        def note(lease: leadership.Lease) -> None:
            lease.mark_finished()
            seen.append(self.sessions()[-1]["labels"].get("holds-locks"))
            self.stop.set()

        leadership.run(self.scope, note, **self.options)
        self.stop.clear()
        leadership.once(self.scope, "k", note, **self.options)
        self.stop.clear()
        self.options["labels"] = {f"l{n}": "v" for n in range(15)}  # leaves no room for the witness's label
        with leadership.lead(self.scope, **self.options) as lease:
            note(lease)
        self.assertEqual(seen, [None, "true", "true"])

    def test_a_lock_reports_a_local_stop_and_leaves_no_candidacy(self) -> None:
        with self.stuck(self.lock, self.stop.set):
            self.await_report()
            self.assertEqual(self.candidacies(), [])

    def test_a_job_is_reported_and_its_late_success_counts(self) -> None:
        def work(lease: leadership.Lease) -> None:
            self.work(lease)
            lease.mark_finished()

        with self.stuck(lambda: leadership.once(self.scope, "k", work, **self.options), self.stop.set):
            self.await_report()
        self.assertEqual(self.last_run()["result"], "succeeded")

    def test_a_job_is_released_after_its_time_limit(self) -> None:
        with self.assertLogs("leadership", "ERROR") as logs:
            running = background(lambda: leadership.once(self.scope, "k", self.work, max_run_time=0.01, **self.options))
            self.assertTrue(self.began.wait(PATIENCE))
            until(lambda: logs.output and not leadership.leader(self.scope), "the release")
            self.finish.set()
            running.result(PATIENCE)
        self.assertNotIn("evict", str(logs.output))

    def test_run_campaigns_as_before_after_its_report(self) -> None:
        scope = Scope(self.scope, priority=7)
        with self.stuck(lambda: leadership.run(scope, self.work, **self.options), lambda: leadership.end_lease(self.scope)):
            self.await_report()
            until(lambda: self.candidacies() == [(self.scope, 7)], "the candidacy")

    def test_run_reports_only_the_stuck_scope_of_a_selector(self) -> None:
        labels, other = {"team": self.process}, f"{self.scope}/other"
        self.cluster.call("scopes/declare", {"scopes": [{"id": each, "labels": labels} for each in (self.scope, other)]})
        scopes = [Scope(labels={"team": "none"}), Scope(labels=labels)]
        with self.stuck(lambda: leadership.run(scopes, self.work, **self.options), lambda: leadership.end_lease(self.scope)):
            self.await_report()
            self.assertEqual((self.candidacies(), self.status(other).get("handOver")), ([("", 0), ("", 0)], None))

    def test_a_refused_report_changes_nothing(self) -> None:
        refused, command = threading.Event(), Nodes.command

        def refuse(verb: str) -> None:
            if verb in ("stand", "withdraw"):
                refused.set()
                raise leadership.Refused("invalid", "an injected refusal")

        async def in_lock(verb: str, _: object, send: Send) -> Any:
            refuse(verb)
            return await send()

        def in_run(nodes: Nodes, path: str, *rest: Any, **more: Any) -> Any:
            refuse(path.rpartition("/")[2])
            return command(nodes, path, *rest, **more)

        for call in self.lock, lambda: leadership.run(self.scope, self.work, **self.options):
            for event in refused, self.began, self.finish, self.stop:
                event.clear()
            with intercepting(in_lock), mock.patch.object(Nodes, "command", in_run), self.stuck(call, self.stop.set):
                self.assertTrue(refused.wait(PATIENCE))

    def cancelling(self, call: Callable[[], Awaitable[object]]) -> contextlib.AbstractContextManager[None]:
        async def main() -> None:
            task = asyncio.ensure_future(call())
            await asyncio.to_thread(self.began.wait, PATIENCE)
            task.cancel()
            await asyncio.wait([task])

        return self.stuck(lambda: asyncio.run(main()), bool)

    async def in_thread(self, lease: aio.Lease) -> None:
        await asyncio.to_thread(self.work, lease)

    def test_a_cancelled_run_waits_for_its_thread(self) -> None:
        with self.cancelling(lambda: aio.run(self.scope, self.in_thread, **self.options)):
            self.await_report()

    def test_a_cancelled_lock_returns_but_keeps_its_scope_for_the_thread_of_an_inner_lock(self) -> None:
        returned = threading.Event()

        async def nested() -> None:
            try:
                async with aio.lead(self.scope, **self.options) as lease, aio.lead(f"{self.scope}/inner", **self.options):
                    await self.in_thread(lease)
            finally:
                returned.set()

        with self.cancelling(nested):
            self.assertTrue(returned.wait(PATIENCE))
            self.await_report()

    def test_a_job_that_gives_up_on_a_process_is_recorded_when_that_has_returned(self) -> None:
        near, far = multiprocessing.Pipe()
        pool = self.enterContext(concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("spawn")))
        self.addCleanup(near.close)

        async def work(_: aio.Lease) -> None:
            pending = asyncio.get_running_loop().run_in_executor(pool, _announce_and_wait, far)
            await asyncio.to_thread(near.recv)
            pending.cancel()
            self.began.set()

        with self.stuck(lambda: asyncio.run(aio.once(self.scope, "k", work, **self.options)), bool):
            self.await_report()
            self.assertEqual(self.last_run()["result"], "running")
            background(lambda: near.send(self.finish.wait(PATIENCE)))
        self.assertEqual(self.last_run()["result"], "succeeded")


def _announce_and_wait(pipe: Any) -> None:
    pipe.send(None)
    pipe.recv()
