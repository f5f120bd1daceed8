"""run, lead, leader and watch against a real cluster or store."""

import asyncio
import contextlib
import os
import pickle
import queue
import signal
from typing import Any

import leadership
from leadership import Scope, aio

from .support import LONG_TTL, PATIENCE, ClusterCase, background, needs_nodes, until


class RunTest(ClusterCase):
    def campaign(self, scopes: Any, **options: Any) -> "queue.Queue[leadership.Lease]":
        """Lead until the test ends, and report each lease."""
        leases: queue.Queue[leadership.Lease] = queue.Queue()

        def work(lease: leadership.Lease) -> None:
            leases.put(lease)
            lease.sleep()

        running = background(lambda: leadership.run(scopes, work, **{"ttl": LONG_TTL, "stop": self.stop, **options}))
        self.addCleanup(running.result, PATIENCE)
        self.addCleanup(self.stop.set)
        return leases

    def transfer(self, process: str) -> None:
        member = self.candidates()[0]["memberId"]
        self.cluster.call("transfer", {"scope": self.scope, "toMember": member, "toProcess": process})

    def test_an_undeclared_scope_has_no_leader(self) -> None:
        self.assertIsNone(leadership.leader(self.scope))

    def test_a_cordon_is_named_to_a_try_lock_and_a_timed_wait(self) -> None:
        def outcome(**options: Any) -> str:
            lock = leadership.lead(self.scope, process="barred", ttl=LONG_TTL, **options)
            with self.assertRaises(leadership.GaveUp) as caught, lock:
                pass
            return str(caught.exception)

        self.campaign(self.scope + "/held", process="barred").get(timeout=PATIENCE)
        self.cluster.call("processes/barred/cordon", {})
        self.assertRegex(outcome(wait=False), "/barred is cordoned")
        until(lambda: "is cordoned" in outcome(timeout=0.3), "a timeout that names the cordon")
        self.campaign(self.scope + "/zone", labels={"zone": "barred"}).get(timeout=PATIENCE)
        self.cluster.call("zones/drain", {"zone": "barred"})
        self.cluster.call("processes/barred/uncordon", {})
        self.assertRegex(outcome(wait=False, labels={"zone": "barred"}), "zone.barred is cordoned")
        self.cluster.call("scopes/cordon", {"scopes": [self.scope]})
        self.assertIn("has cordoned the scope", outcome(wait=False))

    def test_a_handover_needs_no_keepalive_and_leaves_other_scopes_alone(self) -> None:
        first = self.campaign([self.scope, self.scope + "/other"], process="first")
        old, other = sorted((first.get(timeout=PATIENCE) for _ in range(2)), key=lambda lease: lease.scope)
        second = self.campaign(self.scope, process="second")
        self.await_candidates(2)
        self.transfer("second")
        new = second.get(timeout=PATIENCE)
        self.assertEqual((old.held(), other.held(), new.held()), (False, True, True))
        self.assertGreater(new.fence, old.fence)
        self.assertRaisesRegex(leadership.LeaseEnded, "transfer", old.check)

    def test_the_highest_priority_follows_and_its_identity_is_published(self) -> None:
        with leadership.lead(self.scope, ttl=LONG_TTL):
            self.campaign(Scope(self.scope, priority=1))
            high = self.campaign(Scope(self.scope, priority=9), process="high", labels={"zone": "a"}, address="10.0.0.1:80")
            self.await_candidates(3)
        lease, leader = high.get(timeout=PATIENCE), leadership.leader(self.scope)
        assert leader
        self.assertEqual((leader.process, leader.fence, leader.address), ("high", lease.fence, "10.0.0.1:80"))
        self.assertIn("a", [session["labels"].get("zone") for session in self.candidates()])

    def test_scopes_are_selected_by_label(self) -> None:
        labels = {"team": self.scope.removeprefix("test/")}
        leases = self.campaign(Scope(labels=labels))
        self.cluster.call("scopes/declare", {"scopes": [{"id": f"{self.scope}/{n}", "labels": labels} for n in range(3)]})
        self.assertEqual({leases.get(timeout=PATIENCE).scope for _ in range(3)}, {f"{self.scope}/{n}" for n in range(3)})

    def test_failed_work_is_logged_and_runs_again(self) -> None:
        fences: list[int] = []

        def work(lease: leadership.Lease) -> None:
            fences.append(lease.fence)
            if len(fences) < 3:
                raise RuntimeError("broken")
            self.stop.set()

        with self.assertLogs("leadership", "ERROR") as logs:
            background(lambda: leadership.run(self.scope, work, ttl=LONG_TTL, stop=self.stop)).result(PATIENCE)
        self.assertEqual((len(logs.records), fences), (2, sorted(set(fences))))
        self.assertIsNone(leadership.leader(self.scope))

    def test_stuck_work_loses_its_scope_after_the_grace_period(self) -> None:
        lost = self.assertRaisesRegex(leadership.LeaseEnded, "released although its work has not returned")
        with self.assertLogs("leadership", "ERROR"), lost, leadership.lead(self.scope, ttl=LONG_TTL, grace=0.1):
            second = self.campaign(self.scope, process="second")
            self.await_candidates(2)
            self.transfer("second")
            second.get(timeout=PATIENCE)

    def test_try_lock(self) -> None:
        with leadership.lead(self.scope, wait=False, ttl=LONG_TTL):
            with self.assertRaises(leadership.Busy), leadership.lead(self.scope, wait=False, ttl=LONG_TTL):
                self.fail("two leaders")
            with self.assertRaises(leadership.GaveUp), leadership.lead(self.scope, timeout=0.1, ttl=LONG_TTL):
                self.fail("two leaders")
        with leadership.lead(self.scope, wait=False, ttl=LONG_TTL) as lease:
            self.assertTrue(lease.held())
        self.assertFalse(lease.held())

    @needs_nodes
    def test_an_unsafe_ttl_is_logged_once(self) -> None:
        source = """
import leadership, logging, sys
logging.basicConfig()
for ttl in 3000, 0.15, 0.15:
    with leadership.lead(sys.argv[1], ttl=ttl):
        pass
"""
        program = self.python(source, self.scope)
        self.assertEqual(program.wait(), 0, program.output)
        self.assertEqual(program.output.count("the TTL is too short"), 1, program.output)
        self.assertRegex(program.output, r"WARNING:leadership:the TTL is too short .* from 0\.15 to at least 0\.\d+\n")

    def test_calls_leave_no_thread_or_socket_behind(self) -> None:
        source = f"""
import leadership, os, sys, threading, time
def use():
    leadership.once(sys.argv[1], str(time.time()), print, ttl={LONG_TTL})
    with leadership.lead(sys.argv[1], ttl={LONG_TTL}, wait=False):
        next(leadership.watch(sys.argv[1]))
    while threading.active_count() > 1:
        time.sleep(0.01)
    return len(os.listdir("/dev/fd"))
assert use() == use()
"""
        program = self.python(source, self.scope, PYTHONWARNINGS="always")
        self.assertEqual(program.wait(), 0, program.output)
        self.assertNotIn("Warning", program.output)

    @needs_nodes
    def test_watch_resumes_without_losing_events(self) -> None:
        relay, path = self.relay()
        with contextlib.closing(leadership.watch(self.scope, cluster=path)) as events:
            self.assertEqual(next(events).reason, "snapshot-end")
            relay.cut()
            with leadership.lead(self.scope, ttl=LONG_TTL) as lease:
                pass
            relay.is_cut = False
            elected = background(lambda: next(event for event in events if event.kind == "ELECTED")).result(PATIENCE)
        self.assertEqual(elected.leader and elected.leader.fence, lease.fence)

    @needs_nodes
    def test_bad_input_is_refused_with_its_name(self) -> None:
        cases: list[tuple[Any, Any, type[Exception], str]] = [
            ("", {}, ValueError, "empty"),
            ([], {}, ValueError, "0 scopes"),
            ("not a scope", {}, leadership.Refused, "invalid"),
            (Scope(self.scope, priority=101), {}, leadership.Refused, "denied"),
            (self.scope, {"tll": 5}, TypeError, "unknown option 'tll'"),
            (self.scope, {"ttl": 5000}, ValueError, "invalid ttl"),
            (self.scope, {"ttl": float("nan")}, ValueError, "invalid ttl"),
            (self.scope, {"process": "a b"}, leadership.Refused, "process"),
            (self.scope, {"cluster": self.dir}, FileNotFoundError, "cluster.json"),
            (self.scope, {"cluster": os.devnull}, ValueError, "must be JSON"),
            (self.scope, {"cert": os.devnull}, OSError, "cannot load"),
            (self.scope, {"endpoints": ["127.0.0.1:1"], "bearer": "x"}, ValueError, "invalid endpoint"),
            (self.scope, {"endpoints": [self.cluster.url]}, ValueError, "no credential"),
        ]
        for scopes, options, kind, text in cases:
            with self.subTest(text), self.assertRaisesRegex(kind, text) as raised:
                leadership.run(scopes, print, **options)
            self.assertEqual(str(pickle.loads(pickle.dumps(raised.exception))), str(raised.exception))


class AsyncioTest(ClusterCase):
    def test_cancelling_run_releases_only_after_the_cleanup(self) -> None:
        async def main() -> None:
            started, leaders = asyncio.Event(), []

            async def work(lease: aio.Lease) -> None:
                try:
                    started.set()
                    await asyncio.Future()
                finally:
                    await asyncio.sleep(0.2)
                    leaders.append(await aio.leader(self.scope))

            task = asyncio.create_task(aio.run(self.scope, work, ttl=LONG_TTL))
            await started.wait()
            while not task.done():  # further cancellations do not disturb the work's cleanup or the release
                task.cancel()
                await asyncio.sleep(0)
            async with aio.lead(self.scope, ttl=LONG_TTL) as lease:
                self.assertEqual([leader and leader.term for leader in leaders], [lease.term - 1])

        asyncio.run(asyncio.wait_for(main(), PATIENCE))

    def test_a_handover_cancels_the_block(self) -> None:
        async def main() -> None:
            with self.assertRaisesRegex(leadership.LeaseEnded, "handover"):
                async with aio.lead(self.scope, ttl=LONG_TTL):
                    self.cluster.call("scopes/retire", {"scopes": [self.scope]})
                    await asyncio.Future()
            async with contextlib.aclosing(aio.watch(self.scope)) as events:  # the task is not cancelled any more
                self.assertEqual((await anext(events)).reason, "snapshot-end")

        asyncio.run(asyncio.wait_for(main(), PATIENCE))

    def test_a_cancelled_wait_leaves_no_candidate(self) -> None:
        async def main() -> None:
            async with aio.lead(self.scope, ttl=LONG_TTL):
                waiting = asyncio.create_task(aio.lead(self.scope, ttl=LONG_TTL, process="second").__aenter__())
                await asyncio.to_thread(self.await_candidates, 2)
                waiting.cancel()
                await asyncio.wait([waiting])
                self.await_candidates(1)

        asyncio.run(main())


LEADER = f"""
import asyncio, leadership, leadership.aio, os, sys, threading
scope, options = sys.argv[1], {{"ttl": {LONG_TTL}, "witness": "off"}}
def work(lease):
    try:
        print("leading")
        lease.sleep()
    finally:
        print("stopped")
async def work_async(lease):
    try:
        print("leading")
        await asyncio.Future()
    finally:
        await asyncio.sleep(0.1)
        print("stopped")
"""


class ProcessTest(ClusterCase):
    def test_an_interrupt_stops_the_work_and_releases(self) -> None:
        for call in (
            "leadership.run(scope, work, **options)",
            "leadership.run([scope, leadership.Scope(kind='none')], work, **options)",
            "asyncio.run(leadership.aio.run(scope, work_async, **options))",
        ):
            with self.subTest(call):
                reset = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"  # a background job ignores it
                program = self.python(reset + LEADER + call, self.scope)
                program.expect("leading")
                program.process.send_signal(signal.SIGINT)
                program.expect("stopped")
                self.assertEqual(program.wait(), -signal.SIGINT, program.output)
                self.assertIsNone(leadership.leader(self.scope))

    def test_a_signal_that_does_not_interrupt_the_wait_is_handled(self) -> None:
        # A signal for another thread has the same effect as one that arrives just before the main thread blocks.
        interrupter = """
import signal
signal.signal(signal.SIGINT, signal.default_int_handler)
def interrupt():
    input()
    signal.pthread_kill(threading.get_ident(), signal.SIGINT)
threading.Thread(target=interrupt, daemon=True).start()
"""
        for scopes in ("scope", "[scope, leadership.Scope(kind='none')]"):
            program = self.python(LEADER + interrupter + f"leadership.run({scopes}, work, **options)", self.scope)
            program.expect("leading")
            until(lambda: leadership.leader(self.scope))
            print(file=program.process.stdin, flush=True)
            program.expect("stopped")
            self.assertEqual(program.wait(), -signal.SIGINT, program.output)

    def test_the_interpreter_stops_a_daemon_thread_when_it_exits(self) -> None:
        call = "threading.Thread(target=leadership.run, args=(scope, work), kwargs=options, daemon=True).start(); input()"
        program = self.python(LEADER + call, self.scope)
        program.expect("leading")
        print(file=program.process.stdin, flush=True)
        program.expect("stopped")
        self.assertEqual(program.wait(), 0, program.output)
        until(lambda: not leadership.leader(self.scope))

    def test_a_forked_child_follows_the_lease_and_does_not_release_it(self) -> None:
        source = """
with leadership.lead(scope, **options) as lease:
    if not os.fork():
        with leadership.lead(scope + "/child", **options) as own:
            print("child", lease.held(), lease.sleep(0), own.held())
        sys.exit(0)
    print("parent", os.wait()[1], lease.held(), leadership.leader(scope).fence == lease.fence)
"""
        program = self.python(LEADER + source, self.scope)
        program.expect("child True True True")
        program.expect("parent 0 True True")

    def test_the_witness_reports_a_crash(self) -> None:
        program = self.python(LEADER + f"leadership.run(scope, work, ttl={LONG_TTL})", self.scope)
        program.expect("leading")
        successor = self.python(LEADER + f"leadership.run(scope, work, ttl={LONG_TTL})", self.scope)
        self.await_candidates(2)
        program.kill()
        successor.expect("leading")
