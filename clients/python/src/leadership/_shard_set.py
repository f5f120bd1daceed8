"""The name and count of a set of shards: how keys map to scopes, and the calls in which a node checks the count."""

import contextlib
import hashlib
import itertools
import re
from collections.abc import Callable, Mapping

from ._backoff import doubled, jitter
from ._errors import Refused
from ._nodes import Nodes, Unavailable

_MAX_COUNT = 10_000
_HELD_FOR = 5  # seconds that a node may spend on declaring shards, in addition to the usual timeout
_MIN_PAUSE, _MAX_PAUSE = 0.25, 4  # seconds
_MAY_PASS = ("retiring", "too-old")


class ShardSet:
    def __init__(self, name: str, count: int) -> None:
        if not isinstance(name, str) or not re.fullmatch("[A-Za-z0-9._-]{1,63}", name):
            raise ValueError(f"invalid name {name!r:.100}; use 1 to 63 letters, digits, dots, underscores or hyphens")
        if type(count) is not int or not 1 <= count <= _MAX_COUNT:
            raise ValueError(f"invalid count {count!r:.100}; use a whole number from 1 to {_MAX_COUNT}")
        self.name, self.count, self.prefix = name, count, f"shard/{name}/"
        self._unlabelled = False  # only the nodes interpret it

    def of(self, key: str | bytes) -> int:
        if not isinstance(key, str | bytes):
            raise TypeError(f"the key must be str or bytes, not {type(key).__name__}")
        digest = hashlib.sha256(key.encode() if isinstance(key, str) else key).digest()
        return int.from_bytes(digest[:8], "big") * self.count >> 64

    def scope(self, shard: int) -> str:
        if type(shard) is not int or not 0 <= shard < self.count:
            raise ValueError(f"invalid shard {shard!r:.100}; use a number from 0 to {self.count - 1}, as of(key) returns")
        return f"{self.prefix}{shard:04}"

    def number(self, scope: str) -> int | None:
        """Return the shard of a scope, or None for a stray."""
        digits = scope.removeprefix(self.prefix)
        return int(digits) if len(digits) == 4 and digits.isdecimal() and int(digits) < self.count else None

    def conflict(self, scope: str, labels: Mapping[str, str]) -> Refused | None:
        """Return the refusal for a shard that was declared with another count."""
        if not (stated := labels.get("shards", "")).isdecimal() or int(stated) == self.count:
            return None
        remedy = "use that count, or first stop all workers of the set and retire its shards"
        return Refused("conflict", f"{scope} is one of {stated} shards, not of {self.count}; {remedy}", "count")

    def check(self, nodes: Nodes) -> None:
        """Raise Refused if the set has another count."""
        nodes.get("/control/shards", name=self.name, count=str(self.count))

    def join(self, nodes: Nodes, session: int, give_up: Callable[[], bool]) -> None:
        """Check the count, declare missing shards, and bind the count to a session unless that is 0.

        Without a session, raise Refused if the missing shards exceed a quota. A running worker waits for room instead.
        """
        failures = itertools.count()
        while not give_up():
            request = {"name": self.name, "count": self.count, "session": session, "unlabelled": self._unlabelled}
            try:
                with contextlib.suppress(Unavailable), nodes.until(give_up):
                    answer = nodes.post("/control/shards/join", request, _HELD_FOR)
                    self._unlabelled |= answer.get("unlabelled", False)
                    if answer.get("ready"):
                        return
            except Refused as refusal:
                if refusal.code not in _MAY_PASS:
                    raise
                with nodes.until(give_up):
                    nodes.sleep(jitter(doubled(_MIN_PAUSE, next(failures), _MAX_PAUSE)))
            if nodes.limit and not session:
                raise Refused("limit", nodes.limit, "count")
        raise Unavailable("the call has ended")
