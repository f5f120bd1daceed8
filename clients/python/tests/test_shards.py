"""Workers that follow the recipe for shards in the manual of 1.0 keep working."""

import json
import subprocess
from typing import Any

import leadership

from .support import PATIENCE, ROOT, ClusterCase, background, until

DECLARE = "omnirelay mesh scopes declare $(seq -f shard/orders/%04g 0 63)"
RECIPE = """
import hashlib
import leadership

leases: dict[str, leadership.Lease] = {}

def scope_of(key: str, count: int = 64) -> str:
    hashed = int.from_bytes(hashlib.sha256(key.encode()).digest()[:8], "big")
    return f"shard/orders/{hashed * count >> 64:04}"

def own(lease: leadership.Lease) -> None:  # one thread for each shard
    print(f"owning {lease.scope}")  # load its state here
    leases[lease.scope] = lease
    while lease.held():
        lease.sleep(1)

def serve(address: str) -> None:
    leadership.run(leadership.Scope(kind="shard", namespace="orders"), own, address=address)

def owns(key: str) -> bool:
    lease = leases.get(scope_of(key))
    return lease is not None and lease.held()

def owner(key: str) -> str | None:
    leader = leadership.leader(scope_of(key))
    return leader.address if leader else None
"""
WORKER = """
import threading, time
threading.Thread(target=serve, args=["127.0.0.1:{port}"], daemon=True).start()
while not owns("alice"):
    time.sleep(0.05)
print("serving alice")
threading.Event().wait()
"""


class RecipeTest(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.recipe: dict[str, Any] = {}
        exec(RECIPE, self.recipe)

    def test_keys_have_the_same_shards_as_in_go(self) -> None:
        for case in json.loads((ROOT / "adapters/shards/testdata/keys.json").read_bytes()):
            self.assertEqual(self.recipe["scope_of"](case["key"], case["count"]), case["scope"])

    def test_workers_share_the_shards_and_take_over(self) -> None:
        subprocess.run(["sh", "-c", DECLARE], check=True, stdout=subprocess.DEVNULL)
        keys = {self.recipe["scope_of"](str(n)): str(n) for n in range(1000)}
        self.assertEqual(len(keys), 64)
        self.addCleanup(self.cluster.call, "scopes/retire", {"scopes": list(keys)})

        def owners() -> set[str | None]:
            """Ask for one key of each worker, because each lookup is a round trip."""
            samples = {t["address"]: keys[t["scope"]] for t in self.cluster.call("leaders")["tokens"] if t["scope"] in keys}
            return {address if self.recipe["owner"](key) == address else None for address, key in samples.items()}

        self.assertIsNone(self.recipe["owner"]("alice"))
        self.assertFalse(self.recipe["owns"]("alice"))
        first, second = (self.python(RECIPE + WORKER.format(port=port)) for port in (8001, 8002))
        until(lambda: owners() == {"127.0.0.1:8001", "127.0.0.1:8002"}, "two owners")
        first.process.kill()
        until(lambda: owners() == {"127.0.0.1:8002"}, "the failover")
        until(lambda: all(f"owning {scope}" in second.output for scope in keys), "the work on every shard")
        until(lambda: "serving alice" in second.output, "a key that the worker owns")

        # A worker with a set can join it, as in a rolling update.
        orders = leadership.Shards("orders", 64)
        self.addCleanup(orders.close)
        until(lambda: getattr(orders.owner("alice"), "address", None) == "127.0.0.1:8002", "the owner in the table")
        running = background(lambda: orders.run(address="127.0.0.1:8003", drain=0, stop=self.stop))
        until(lambda: owners() == {"127.0.0.1:8002", "127.0.0.1:8003"}, "both kinds of worker")
        self.stop.set()
        running.result(PATIENCE)
