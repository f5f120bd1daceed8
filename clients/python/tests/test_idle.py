"""What each tick of an idle leader notices. The test moves the clock, lets the ticks pass one by one, and plays the node."""

import queue
import threading
from unittest import mock

from leadership import Options, Scope, _clock, _native
from leadership._campaign import Campaign
from leadership._identity import identify
from leadership._nodes import Nodes, Unavailable
from leadership._options import Json
from leadership._state import Tenure

from .support import PATIENCE, Case, until

TTL, TICK = 2, 0.05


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
        self.enterContext(mock.patch.object(_native, "sleep", self.sleep))
        campaign.start()
        self.addCleanup(until, campaign.is_closed)
        self.addCleanup(self.steps.release, 1000)
        self.addCleanup(campaign.close, idle=True)
        tenure = campaign.monitor.wait(campaign.next_tenure)
        assert isinstance(tenure, Tenure)
        self.tenure = tenure
        self.assertEqual([self.requests.get_nowait() for _ in range(2)], ["sessions", "keepalive"])
        self.sleeps.acquire()
        self.tick(0)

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

    def test_ticks_wake_no_other_thread_until_a_keepalive_is_due(self) -> None:
        woken = mock.Mock()
        with self.campaign.monitor.lock:
            self.campaign.monitor.wakers.add(woken)
        for _ in range(6):
            self.tick()
        woken.assert_not_called()
        self.tick(1.5 * TICK)
        self.assertEqual(self.requests.get(timeout=PATIENCE), "keepalive")

    def test_the_next_tick_notices_the_stop_event(self) -> None:
        self.stop.set()
        self.tick(0)
        self.assertEqual(self.tenure.reason, "the call is stopping")

    def test_the_next_tick_notices_that_a_signal_has_interrupted_the_caller(self) -> None:
        self.campaign.has_left = True
        self.tick(0)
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
            self.tick(0)
            until(lambda: logs.records)

    def test_a_back_off_ends_between_keepalives(self) -> None:
        self.campaign.give_back(self.tenure, failed=True)
        self.assertEqual(self.requests.get(timeout=PATIENCE), "resign")
        self.tick(3 * TICK)
        self.assertEqual(self.requests.get(timeout=PATIENCE), "resign")
