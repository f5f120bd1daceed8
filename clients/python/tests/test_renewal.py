"""Keepalives in virtual time. The test answers each request in place of a node."""

import concurrent.futures
import queue
from typing import NamedTuple
from unittest import mock

from leadership import Options, Scope, _clock
from leadership._campaign import Campaign
from leadership._identity import identify
from leadership._nodes import Nodes, Unavailable
from leadership._options import Json

from .support import PATIENCE, Case, until


class Keepalive(NamedTuple):
    connection: Nodes
    node: int
    answer: concurrent.futures.Future[Json]

    def acknowledge(self) -> None:
        self.answer.set_result({"lease": "10s"})


class RenewalTest(Case):
    def setUp(self) -> None:
        super().setUp()
        self.now = 0.0
        self.keepalives: queue.Queue[Keepalive] = queue.Queue()
        self.connected: set[Nodes] = set()
        self.enterContext(mock.patch.object(_clock, "now", lambda: self.now))
        for name, fake in (
            ("post", self.post),
            ("keep_warm", self.connected.add),
            ("close", self.connected.discard),
            ("is_connected", self.connected.__contains__),
        ):
            self.enterContext(mock.patch.object(Nodes, name, autospec=True, side_effect=fake))
        endpoints = [f"https://127.0.0.1:{port}" for port in (1, 2, 3)]
        options: Options = {"endpoints": endpoints, "bearer": "b", "member": "m", "witness": "off", "ttl": 0.2}
        self.campaign = Campaign(identify([Scope("a")], options), options)
        self.campaign.start()
        self.addCleanup(until, lambda: self.campaign.is_closed() and not self.connected, "all connections to close")
        self.addCleanup(self.campaign.close, idle=True)

    def post(self, nodes: Nodes, path: str, body: Json, wait: float = 0) -> Json:
        if not path.endswith(("/keepalive", "/await")):
            return {"session": 1, "revision": 1}
        answer: concurrent.futures.Future[Json] = concurrent.futures.Future()
        answer.add_done_callback(lambda _: self.campaign.monitor.notify())
        if path.endswith("/keepalive"):
            self.connected.add(nodes)
            self.keepalives.put(Keepalive(nodes, nodes.index, answer))
        self.campaign.monitor.wait(lambda: answer.done() or self.campaign.state.session.ended)
        if not answer.done():
            raise Unavailable
        return answer.result()

    def sent_at(self, now: float) -> Keepalive:
        self.now = now
        return self.keepalives.get(timeout=PATIENCE)

    def await_lease_from(self, sent: float) -> None:
        until(lambda: self.campaign.state.session.until == sent + 10 - 0.2 / 5, f"the lease that counts from {sent}")

    def test_a_slow_node_that_answers_first_is_kept_and_both_answers_count(self) -> None:
        slow, other = self.sent_at(0), self.sent_at(1)
        self.assertNotEqual(slow.node, other.node)
        slow.acknowledge()
        self.await_lease_from(0)
        self.assertIs(self.sent_at(1).connection, slow.connection)
        other.acknowledge()
        self.await_lease_from(1)

    def test_the_next_node_takes_over_and_a_late_answer_does_not_shorten_the_lease(self) -> None:
        slow, other = self.sent_at(0), self.sent_at(1)
        other.acknowledge()
        self.await_lease_from(1)
        self.assertIs(self.sent_at(2).connection, other.connection)
        slow.answer.set_result({"lease": "10s", "view": {"revision": 2, "live": True, "grants": []}})
        until(lambda: self.campaign.state.session.cursor == 2)
        self.await_lease_from(1)

    def test_slow_keepalives_of_a_long_lease_reuse_their_second_connection(self) -> None:
        slow, renewal = self.sent_at(0), self.campaign._renewal
        assert renewal
        with self.campaign.changing():
            renewal._warms = False
        until(lambda: len(renewal._open) == 1, "the end of a warm-up that has begun")
        other = self.sent_at(1)
        slow.acknowledge()
        self.assertIs(self.sent_at(1).connection, slow.connection)
        other.acknowledge()
        until(lambda: len(renewal._open) == 1)
        self.assertIs(self.sent_at(2).connection, other.connection)

    def test_silent_nodes_get_one_connection_each(self) -> None:
        self.assertEqual({self.sent_at(now).node for now in range(3)}, {0, 1, 2})
        renewal = self.campaign._renewal
        assert renewal
        with self.campaign.changing():
            renewal.tick(9)
            self.assertEqual(len(renewal._open), 3)

    def test_a_short_lease_connects_to_the_next_node_in_advance(self) -> None:
        self.sent_at(0).acknowledge()
        self.await_lease_from(0)  # the spare may be ready sooner
        spare = until(lambda: self.campaign._renewal._spare if self.campaign._renewal else None, "a spare connection")
        self.assertNotEqual(self.sent_at(1).node, spare.index)
        self.assertIs(self.sent_at(2).connection, spare)
