"""A set of shards at scale, without a cluster, and with a client that stalls."""

import asyncio
import threading
from typing import Any
from unittest import mock

import leadership
from leadership import Lease, Shards
from leadership._nodes import Nodes

from .shard_support import SetCase
from .support import PATIENCE, background, needs_nodes, until


class LimitsTest(SetCase):
    def test_open_shards_need_no_threads(self) -> None:
        before, last = threading.active_count(), f"scopes?scope=shard/{self.name}/1023"
        self.addCleanup(self.cluster.call, "scopes/retire", {"scopes": [f"shard/{self.name}/{n:04}" for n in range(1024)]})
        worker = self.owning("a", 1024, drain=3 * PATIENCE)
        until(lambda: not self.cluster.call(last)["scopes"][0]["opening"], "the last report")
        until(lambda: threading.active_count() < before + 10, "the callbacks' threads to end")
        worker.end()
        self.assertCountEqual(worker.events, [(callback, n, True) for callback in ("gained", "lost") for n in range(1024)])

    @needs_nodes
    def test_a_worker_that_is_cut_off_closes_its_shards_and_its_drain_ends_with_the_lease(self) -> None:
        relay, path = self.relay()
        shards, held = Shards(self.name, 1, cluster=path), list[bool]()
        self.addCleanup(shards.close)

        def lost(shard: int, lease: Lease) -> None:
            held.append(lease.held())

        with self.assertLogs("leadership", "WARNING"):
            running = background(lambda: shards.run(lost=lost, address="a:80", ttl=2, drain=3 * PATIENCE, stop=self.stop))
            until(lambda: shards.owns("k") and shards.owner("k"), "the shard")
            relay.cut()
            self.stop.set()
            running.result(PATIENCE)
            self.assertEqual((held[-1], shards.owns("k"), shards.ready()), (False, False, True))
            shards.close()
            self.assertRaisesRegex(leadership.GaveUp, "no node has reported the owners", shards.owner, "k", timeout=0.1)

    def test_a_node_that_cannot_check_the_count_is_not_trusted(self) -> None:
        """It is sent what a node of 1.0 would not know."""
        get, post = Nodes.get, Nodes.post
        self.enterContext(mock.patch.object(Nodes, "get", lambda nodes, path, **query: get(nodes, path, newer="1", **query)))
        self.enterContext(mock.patch.object(Nodes, "post", lambda nodes, path, *rest: post(nodes, f"{path}/newer", *rest)))
        shards = Shards(self.name, 1)
        self.addCleanup(shards.close)
        for call in shards.run, lambda: shards.owner("k"):
            self.assertRaisesRegex(leadership.Refused, "unsupported: .*upgrade the nodes", call)

    def test_a_stalled_upload_does_not_hold_up_a_handover(self) -> None:
        worker, sent = self.owning("a", linger=0.01), list[Any]()

        async def app(scope: Any, receive: Any, send: Any) -> None:
            worker.stop.set()
            await receive()

        async def receive() -> Any:
            await asyncio.Event().wait()

        async def send(message: Any) -> None:
            sent.append(message)

        async def call() -> None:
            await worker.shards.asgi(app, key=lambda _: "k")({"type": "http", "method": "POST", "headers": []}, receive, send)

        asyncio.run(call())
        worker.running.result(PATIENCE)
        self.assertEqual(sent[0]["status"], 503)  # not 421, because the application has begun
