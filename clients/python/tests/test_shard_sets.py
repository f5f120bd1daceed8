"""A set of shards: its keys, its count, its callbacks, its readiness and its drain."""

import contextlib
import json
import signal
import threading
from collections.abc import Callable
from typing import Any
from unittest import mock

import leadership
from leadership import Lease, Misrouted, Refused, Shards, _state
from leadership._nodes import Nodes
from leadership._shard_set import ShardSet
from leadership._store import route

from .shard_support import SetCase, Worker
from .support import LONG_TTL, PATIENCE, ROOT, Case, background, until

INTERRUPTED = """
import os, signal, sys, threading, time, leadership
shards = leadership.Shards(sys.argv[1], 1)
signal.signal(signal.SIGINT, signal.default_int_handler)

def report():
    while not shards.owns("k"):
        time.sleep(0.01)
    if not (child := os.fork()):
        os._exit(shards.owns("k"))
    default = [signal.getsignal(s) for s in (signal.SIGINT, signal.SIGTERM)] == [signal.default_int_handler, signal.SIG_DFL]
    print(shards.owns("k"), "in the parent,", bool(os.waitpid(child, 0)[1]), "in a child, with default handlers:", default)

threading.Thread(target=report).start()
shards.run(lost=lambda shard, lease: print("lost", shard, lease.held()), ttl=int(sys.argv[2]))
"""


class InputTest(Case):
    def test_keys_have_the_same_shards_as_in_go(self) -> None:
        for case in json.loads((ROOT / "adapters/shards/testdata/keys.json").read_bytes()):
            orders = Shards("orders", case["count"])
            self.assertEqual({orders.scope(orders.of(key)) for key in (case["key"], case["key"].encode())}, {case["scope"]})

    def test_bad_input_is_named(self) -> None:
        async def later(shard: int, lease: Lease) -> None:
            pass

        orders: Any = Shards("orders", 4, store="memory://a")
        anything: Any = Shards
        for error, text, call in (
            (ValueError, "invalid name 'a/b'", lambda: Shards("a/b", 4)),
            (ValueError, "invalid count 10001", lambda: Shards("orders", 10_001)),
            (ValueError, "invalid count '4'", lambda: anything("orders", "4")),
            (TypeError, "unknown option 'stor'", lambda: anything("orders", 4, stor="")),
            (TypeError, "str or bytes, not int", lambda: orders.of(7)),
            (ValueError, "invalid shard 4", lambda: orders.scope(4)),
            (TypeError, "leadership.aio", lambda: orders.run(gained=later)),
            (TypeError, "give store to Shards", lambda: orders.run(store="memory://b")),
        ):
            with self.subTest(text):
                self.assertRaisesRegex(error, text, call)


class WorkerTest(SetCase):
    def test_a_worker_declares_opens_and_closes_its_shards(self) -> None:
        worker, keys = self.owning("a", 3), self.keys(3)
        until(lambda: [status["opening"] for status in self.statuses()] == [False] * 3, "the reports")
        self.assertTrue(worker.shards.ready())
        self.assertRaisesRegex(leadership.LeadershipError, "already runs", worker.shards.run)
        with worker.shards.serving(keys[2]) as lease:
            self.assertEqual((lease.scope, lease.held()), (f"shard/{self.name}/0002", True))
        worker.end()
        self.assertIsNone(worker.running.result())
        self.assertCountEqual(worker.events, [(callback, shard, True) for callback in ("gained", "lost") for shard in range(3)])
        self.assertEqual((worker.shards.owns(keys[0]), lease.held(), leadership.leader(lease.scope)), (False, False, None))

    def test_owner_follows_a_move_without_a_request(self) -> None:
        caller = Shards(self.name, 1)
        self.addCleanup(caller.close)
        self.assertIsNone(caller.owner("k"))
        with mock.patch.object(Nodes, "get", side_effect=AssertionError("owner has made a request")):
            first, second = self.owning("a"), self.worker("b")
            until(lambda: getattr(caller.owner("k"), "process", None) == first.process, "the first owner")
            first.end()
            until(lambda: getattr(caller.owner("k"), "address", None) == f"{second.process}:80", "the second owner")
            second.end()
            until(lambda: not caller.owner("k"), "the vacancy")

    def test_a_handover_waits_for_calls_and_admits_no_new_ones(self) -> None:
        first, second = self.owning("a", linger=3 * PATIENCE), self.worker("b")
        self.await_campaign(second)
        with first.shards.serving("k") as lease:
            self.transfer(second)
            until(lambda: not first.shards.owns("k"), "the closed gate")
            with self.assertRaisesRegex(Misrouted, "is not served here"), first.shards.serving("k"):
                pass
            self.assertEqual((lease.held(), first.events, second.events), (True, [("gained", 0, True)], []))
        until(lambda: second.shards.owns("k"), "the successor")
        self.assertEqual(first.events[1:], [("lost", 0, True)])

    def test_a_call_is_told_to_stop_after_the_linger_and_loses_the_shard_after_the_grace(self) -> None:
        worker = self.owning("a", linger=0.01, grace=0.05)
        with self.assertLogs("leadership", "ERROR") as logs, worker.shards.serving("k") as lease:
            worker.stop.set()
            self.assertFalse(lease.sleep())
            until(lambda: not leadership.leader(lease.scope) and logs.output, "the release")
            self.assertEqual((worker.events[1:], worker.running.done()), ([], False))
        worker.end()
        self.assertEqual(worker.events[1:], [("lost", 0, False)])

    def test_a_stray_is_held_and_not_served(self) -> None:
        worker = self.owning("a")
        with self.assertLogs("leadership", "WARNING") as logs:
            self.declare("7")
            until(lambda: [bool(s.get("leader")) and not s["opening"] for s in self.statuses()] == [True] * 2, "the stray")
            until(lambda: f"ignoring shard/{self.name}/7" in str(logs.output), "the warning")
        worker.end()
        self.assertEqual(worker.events, [("gained", 0, True), ("lost", 0, True)])

    def test_ctrl_c_closes_the_shards_and_a_fork_owns_none(self) -> None:
        program = self.python(INTERRUPTED, self.name, str(LONG_TTL))
        program.expect("^True in the parent, False in a child, with default handlers: True")
        program.process.send_signal(signal.SIGINT)
        program.expect("^lost 0 True")
        program.expect("^KeyboardInterrupt")
        self.assertIsNone(leadership.leader(f"shard/{self.name}/0000"))


class SlowWorkTest(SetCase):
    """The 30 s until work counts as stuck are shortened."""

    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.object(_state, "STUCK_AFTER", 0.1))
        self.logs = self.enterContext(self.assertLogs("leadership", "ERROR"))
        self.finish = threading.Event()

    def hanging(self, callback: str, **options: Any) -> Worker:
        options[callback] = lambda shard, lease: self.finish.wait(PATIENCE)
        worker = self.worker("a", **options)
        self.addCleanup(self.finish.set)
        return worker

    def assert_reported_and_kept(self, worker: Worker) -> None:
        until(lambda: "is still running" in str(self.logs.output), "the error")
        until(lambda: self.statuses()[0].get("handOver"), "the report")
        self.assertEqual(self.statuses()[0]["leader"]["process"], worker.process)

    def test_a_handover_waits_for_a_slow_call_so_that_lost_can_save(self) -> None:
        first, second = self.owning("a", linger=0), self.worker("b")
        self.await_campaign(second)
        with first.shards.serving("k") as lease:
            self.transfer(second)
            self.assertFalse(lease.sleep())
            lease._tenure.ended_at -= 86_400  # as if the call had gone on for a day
            self.assert_reported_and_kept(first)
        until(lambda: second.shards.owns("k"), "the successor")
        self.assertEqual(first.events[1:], [("lost", 0, True)])

    def test_a_slow_lost_outlasts_the_drain(self) -> None:
        for drain in 0, 0.01:
            self.finish.clear()
            self.logs.output.clear()
            worker = self.hanging("lost", drain=drain)
            until(lambda: worker.shards.owns("k"), "the shard")  # noqa: B023
            worker.stop.set()
            self.assert_reported_and_kept(worker)
            self.finish.set()
            worker.end()

    def test_a_load_that_ignores_its_timeout_is_released(self) -> None:
        self.hanging("gained", open_timeout=0.05)
        until(lambda: "released although" in str(self.logs.output), "the release")
        self.owning("healthy")

    def test_the_timeout_also_releases_a_load_that_was_told_to_stop_before(self) -> None:
        worker = self.hanging("gained", open_timeout=1)
        until(lambda: "still running" in worker.shards.why_not_ready(), "the load")
        worker.stop.set()
        until(lambda: not leadership.leader(worker.shards.scope(0)), "the release")
        until(lambda: "released although" in str(self.logs.output), "the error")


class CountTest(SetCase):
    def assert_refused(self, count: int) -> None:
        wrong = self.worker("wrong", count)
        for error in wrong.running.exception(PATIENCE), background(lambda: wrong.shards.owner("k")).exception(PATIENCE):
            assert isinstance(error, Refused), error
            self.assertEqual((error.code, error.field), ("conflict", "count"))
        self.assertEqual(wrong.events, [])

    def test_another_count_is_refused(self) -> None:
        self.owning("a", 2).end()
        self.assert_refused(4)
        self.assertEqual(len(self.statuses()), 2)

    def test_a_live_worker_binds_a_set_that_was_declared_by_hand(self) -> None:
        self.declare("0000", "0001")
        worker = self.owning("a", 2)
        self.declare("0002", "0003")
        self.assert_refused(4)
        worker.end()
        self.assertEqual({shard for _, shard, _ in worker.events}, {0, 1})
        self.assertFalse(self.owning("b", 4).running.done())

    def test_a_new_session_opens_nothing_before_its_count_is_checked(self) -> None:
        worker, resume, join = self.owning("a"), threading.Event(), ShardSet.join
        campaign = worker.shards._campaign
        assert campaign

        def refuse_late(shards: ShardSet, *arguments: Any) -> None:
            resume.wait(PATIENCE)
            join(ShardSet(shards.name, 2), *arguments)  # as if the set had changed during a pause

        self.addCleanup(resume.set)
        with mock.patch.object(ShardSet, "join", refuse_late), self.assertLogs("leadership", "WARNING"):
            old = campaign.state.session
            campaign.end_session(old, Refused("session-ended", ""))
            until(lambda: (new := campaign.state.session) is not old and new.grants and new.until, "the new grant")
            self.assertFalse(campaign.monitor.wait(lambda: [campaign.state.take_new(campaign.now())])[0])
            resume.set()
            self.assertIsInstance(worker.running.exception(PATIENCE), Refused)
        self.assertEqual(worker.events, [("gained", 0, True), ("lost", 0, False)])


class ReadinessTest(SetCase):
    def test_the_table(self) -> None:
        self.assertEqual(
            Shards(self.name, 1).why_not_ready(), f"no shard of {self.name} has opened: the worker is not campaigning"
        )
        loading = threading.Event()
        self.addCleanup(loading.set)
        first = self.worker("a", gained=lambda shard, lease: loading.wait(PATIENCE))
        until(lambda: "gained is still running" in first.shards.why_not_ready(), "the load")
        self.assertEqual(([status["opening"] for status in self.statuses()], first.shards.owns("k")), ([True], False))
        self.await_campaign(self.worker("spare"))
        loading.set()
        until(first.shards.ready, "the opened shard")
        first.end()
        self.assertTrue(first.shards.ready())

    def test_a_cancelled_load_does_not_count(self) -> None:
        first = self.worker("a", gained=lambda shard, lease: lease.sleep() or lease.check())
        until(lambda: "still running" in first.shards.why_not_ready(), "the load")
        self.await_campaign(second := self.worker("b"))
        self.transfer(second)
        until(lambda: second.shards.owns("k"), "the successor")
        self.assertEqual((first.shards.why_not_ready(), first.events), ("", []))

    def assert_contained(self, logged: str, **options: Any) -> None:
        with self.assertLogs("leadership", "ERROR") as logs:
            broken = self.worker("broken", **options)
            until(lambda: f"failed or timed out for shard/{self.name}/0000" in broken.shards.why_not_ready(), "the failure")
            until(lambda: self.statuses()[0].get("failedAttempts"), "the registry to count it")
            self.owning("healthy")
            until(lambda: logged in str(logs.output), "the error")
        self.assertEqual((broken.shards.ready(), broken.events, broken.running.done()), (False, [], False))

    def test_a_failing_release_is_not_ready_and_loses_its_shard(self) -> None:
        self.assert_contained("ZeroDivisionError", gained=lambda shard, lease: 1 / 0)

    def test_so_does_one_that_hangs(self) -> None:
        self.assert_contained("open_timeout", gained=lambda shard, lease: lease.sleep() or lease.check(), open_timeout=0.05)


class DrainTest(SetCase):
    def preparing_successor(self) -> Callable[[], object]:
        """Open a session that prepares, as a Go worker's does, and return how it says that it is ready."""
        (cluster := route(leadership.Options(ttl=LONG_TTL))).prepare()
        nodes = self.enterContext(contextlib.closing(Nodes(cluster, PATIENCE)))
        stand = {"selector": {"kind": "shard", "namespace": self.name}}
        request = {
            "memberId": cluster.member(),
            "process": "prepared",
            "ttl": f"{LONG_TTL}s",
            "stands": [stand],
            "prepares": True,
        }
        path = f"/control/sessions/{nodes.post('/control/sessions', request)['session']}"
        self.addCleanup(nodes.post, f"{path}/close", {})
        nodes.post(f"{path}/keepalive", {"number": 1})
        return lambda: nodes.post(f"{path}/resign", {"ready": [f"shard/{self.name}/0000"]})

    def test_a_worker_serves_until_its_successor_has_prepared(self) -> None:
        worker = self.owning("a", drain=3 * PATIENCE)
        say_ready = self.preparing_successor()
        worker.stop.set()
        until(lambda: (self.statuses()[0].get("handOver") or {}).get("preparing"), "the preparation")
        self.assertEqual((worker.shards.owns("k"), worker.running.done()), (True, False))
        say_ready()
        self.assertIsNone(worker.running.result(PATIENCE))
        self.assertEqual(worker.events, [("gained", 0, True), ("lost", 0, True)])
        self.assertEqual(self.statuses()[0]["leader"]["process"], "prepared")

    def test_the_drain_has_a_time_limit(self) -> None:
        worker = self.owning("a", drain=0.1)
        self.preparing_successor()
        with self.assertLogs("leadership", "WARNING") as logs:
            worker.end()
        self.assertIn("within the drain time of 0.1 s", str(logs.output))

    def test_a_drain_does_not_wait_for_a_successor_that_does_not_prepare_or_for_none(self) -> None:
        first, second = self.owning("a", 3, drain=3 * PATIENCE), self.worker("b", 3, drain=3 * PATIENCE)
        self.await_campaign(second)
        with self.assertNoLogs("leadership", "ERROR"):
            first.end()
            until(lambda: all(map(second.shards.owns, self.keys(3))), "the successor")
            second.end()
        self.assertEqual([status.get("failedAttempts", 0) for status in self.statuses()], [0] * 3)
