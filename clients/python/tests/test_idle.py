"""What wakes an idle leader. The test moves the clock, decides when the alarm checks it, and plays the node."""

import math
import queue
import threading
import unittest
from unittest import mock

from leadership import Options, Scope, _alarm, _clock, _native
from leadership._alarm import Alarm
from leadership._campaign import Campaign
from leadership._identity import identify
from leadership._nodes import Nodes, Unavailable
from leadership._options import Json
from leadership._state import Tenure

from .support import PATIENCE, Case, background, until

TTL, TICK = 2, 0.05

FORKS = """
import os
from leadership import _alarm, _clock
alarm = _alarm.Alarm(1)
alarm.set(_clock.now() + 1000)
if not os.fork():
    alarm.set(0)
    os._exit(0)
os.wait()
print(open(f"/proc/self/fdinfo/{alarm._timer.fileno()}").read())
"""


class IdleTest(Case):
    def setUp(self) -> None:
        super().setUp()
        self.now, self.stop, self.answers = 100.0, threading.Event(), True
        self.requests: queue.Queue[str] = queue.Queue()
        self.steps, self.sleeps = threading.Semaphore(0), threading.Semaphore(0)
        self.enterContext(mock.patch.object(_clock, "now", lambda: self.now))
        self.enterContext(mock.patch.object(Nodes, "post", autospec=True, side_effect=self.post))
        options: Options = {"endpoints": ["https://127.0.0.1:1"], "bearer": "b", "member": "m", "witness": "off", "ttl": TTL}
        self.campaign = campaign = Campaign(identify([Scope("a")], options), {**options, "stop": self.stop, "grace": 0.1})
        self.enterContext(mock.patch.object(_alarm, "_timer_calls", None))
        self.enterContext(mock.patch.object(_native, "block", self.sleep))
        campaign.start()
        self.addCleanup(until, campaign.is_closed)
        self.addCleanup(self.steps.release, 1000)
        self.addCleanup(lambda: setattr(self, "now", self.now + TTL))
        self.addCleanup(campaign.close, idle=True)
        tenure = campaign.monitor.wait(campaign.next_tenure)
        assert isinstance(tenure, Tenure)
        self.tenure = tenure
        self.assertEqual([self.requests.get_nowait() for _ in range(2)], ["sessions", "keepalive"])
        self.sleeps.acquire()
        self.tick()

    def sleep(self, seconds: float) -> None:
        if seconds <= TICK:  # a tick that became longer would never end
            self.sleeps.release()
        self.steps.acquire()

    def tick(self, after: float = TICK) -> None:
        self.now += after
        self.steps.release()
        self.assertTrue(self.sleeps.acquire(timeout=PATIENCE))

    def post(self, nodes: Nodes, path: str, body: Json, wait: float = 0) -> Json:
        if (verb := path.rpartition("/")[2]) != "await":
            self.requests.put(verb)
        if verb == "await" or (verb == "keepalive" and not self.answers):
            session = self.campaign.state.session
            self.campaign.monitor.wait(lambda: session.ended)
            raise Unavailable
        view = {"revision": 1, "live": True, "grants": [{"token": {"scope": "a", "fenceToken": 1}}]}
        return {"session": 1, "revision": 1, "lease": f"{TTL}s", "view": view}

    def test_a_renewal_in_time_wakes_no_other_thread(self) -> None:
        woken, session = mock.Mock(), self.campaign.state.session
        with self.campaign.monitor.lock:
            self.campaign.monitor.wakers.add(woken)
        for _ in range(3):
            self.tick(TTL / 5)
            self.assertEqual(self.requests.get(timeout=PATIENCE), "keepalive")
            until(lambda: session.renewed_at == self.now)
            with self.campaign.monitor.lock:  # the renewal is complete
                woken.assert_not_called()

    def test_the_next_tick_notices_the_stop_event(self) -> None:
        self.stop.set()
        self.tick(0)
        self.assertEqual(self.tenure.reason, "the call is stopping")

    def test_a_caller_that_a_signal_has_interrupted_is_noticed(self) -> None:
        self.campaign.has_left = True
        self.tick(TTL * 2 / 5)
        self.assertEqual(self.tenure.reason, "the call is stopping")

    # After a pause or a suspension, the clock has moved by much more than the tick has slept.
    def test_the_next_tick_renews_after_a_short_pause(self) -> None:
        self.tick(TTL / 2)
        self.assertEqual((self.requests.get(timeout=PATIENCE), self.tenure.reason), ("keepalive", ""))

    def test_the_next_tick_stops_the_work_after_a_long_pause(self) -> None:
        with self.assertLogs("leadership") as logs:
            self.tick(TTL * 4 / 5)
            self.assertEqual(self.tenure.reason, "the lease is over")
            until(lambda: logs.records)

    def test_an_unanswered_keepalive_is_repeated_on_time(self) -> None:
        self.answers = False
        for _ in range(2):
            self.tick(TTL / 5)
            self.assertEqual(self.requests.get(timeout=PATIENCE), "keepalive")

    def test_a_grace_period_ends_between_keepalives(self) -> None:
        with self.assertLogs("leadership") as logs:
            self.campaign.end_lease("a")
            self.tick(3 * TICK)
            self.assertEqual(self.requests.get(timeout=PATIENCE), "resign")
            self.tick(2 * TICK)
            until(lambda: logs.records)

    def test_a_back_off_ends_between_keepalives(self) -> None:
        self.campaign.give_back(self.tenure, failed=True)
        self.assertEqual(self.requests.get(timeout=PATIENCE), "resign")
        self.tick(3 * TICK)
        self.assertEqual(self.requests.get(timeout=PATIENCE), "resign")


class AlarmTest(Case):
    def setUp(self) -> None:
        super().setUp()
        self.alarm = Alarm(TICK)
        self.addCleanup(self.alarm.close)
        self.alarm.set(_clock.now() + 10 * PATIENCE)

    def test_another_thread_can_bring_it_forward(self) -> None:
        waiting = background(lambda: self.alarm.wait(None))
        self.assertRaises(TimeoutError, waiting.result, TICK)
        self.alarm.set(-math.inf)
        waiting.result(PATIENCE)

    def test_an_urgent_matter_ends_the_wait(self) -> None:
        answers = iter([False, False, True])
        background(lambda: self.alarm.wait(answers.__next__)).result(PATIENCE)
        self.assertEqual(list(answers), [])

    @unittest.skipUnless(_alarm._timer_calls, "it needs timerfd")
    def test_it_counts_suspended_time_and_a_forked_child_cannot_move_it(self) -> None:
        program = self.python(FORKS)
        program.expect(r"clockid:\s+7\n")  # CLOCK_BOOTTIME
        self.assertGreater(int(program.expect(r"it_value: \((\d+)")[1]), 500)
