"""The registry cannot tell two calls of one session apart, so a pool's calls for one scope take turns."""

import bisect
from typing import Generic, Protocol, TypeVar


class Waiter(Protocol):
    arrival: int

    def wake(self) -> None: ...


W = TypeVar("W", bound=Waiter)


class Lines(Generic[W]):
    def __init__(self) -> None:
        self._lines: dict[str, list[W]] = {}

    def first(self, scope: str) -> W | None:
        return line[0] if (line := self._lines.get(scope)) else None

    def before(self, scope: str, waiter: W) -> list[W]:
        return self._lines[scope][: self._lines[scope].index(waiter)]

    def wake_after(self, scope: str, waiter: W) -> None:
        if waiter in (line := self._lines.get(scope, []))[:-1]:
            line[line.index(waiter) + 1].wake()

    def enter(self, scope: str, waiter: W) -> None:
        """A waiter that comes back goes before those that arrived after it, except the one that has the turn."""
        if waiter not in (line := self._lines.setdefault(scope, [waiter])):
            bisect.insort(line, waiter, lo=1, key=lambda each: each.arrival)

    def leave(self, scope: str, waiter: W) -> None:
        if waiter in (line := self._lines.get(scope, [])):
            line.remove(waiter)
            if line:
                line[0].wake()
            else:
                del self._lines[scope]
