"""The manual's recipe for shards, as it is printed."""

import json
import re
import subprocess
from typing import Any

from .support import ROOT, ClusterCase, printed, until

PAGE = "docs/build/shards.md"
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
        self.source = printed(PAGE, "def scope_of")
        self.recipe: dict[str, Any] = {}
        exec(self.source, self.recipe)

    def test_keys_have_the_same_shards_as_in_go(self) -> None:
        for case in json.loads((ROOT / "adapters/shards/testdata/keys.json").read_bytes()):
            self.assertEqual(self.recipe["scope_of"](case["key"], case["count"]), case["scope"])

    def test_workers_share_the_shards_and_take_over(self) -> None:
        (declare,) = re.findall(r"(?m)^omnirelay .*\$\(seq .*", (ROOT / PAGE).read_text())
        subprocess.run(["sh", "-c", declare], check=True, stdout=subprocess.DEVNULL)
        keys = {self.recipe["scope_of"](str(n)): str(n) for n in range(1000)}
        self.assertEqual(len(keys), 64)
        self.addCleanup(self.cluster.call, "scopes/retire", {"scopes": list(keys)})

        def owners() -> set[str | None]:
            """Ask for one key of each worker, because each lookup is a round trip."""
            samples = {t["address"]: keys[t["scope"]] for t in self.cluster.call("leaders")["tokens"] if t["scope"] in keys}
            return {address if self.recipe["owner"](key) == address else None for address, key in samples.items()}

        self.assertIsNone(self.recipe["owner"]("alice"))
        self.assertFalse(self.recipe["owns"]("alice"))
        first, second = (self.python(self.source + WORKER.format(port=port)) for port in (8001, 8002))
        until(lambda: owners() == {"127.0.0.1:8001", "127.0.0.1:8002"}, "two owners")
        first.process.kill()
        until(lambda: owners() == {"127.0.0.1:8002"}, "the failover")
        until(lambda: all(f"owning {scope}" in second.output for scope in keys), "the work on every shard")
        until(lambda: "serving alice" in second.output, "a key that the worker owns")
