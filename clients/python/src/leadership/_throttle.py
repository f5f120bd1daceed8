"""Limits the requests that the calls of a pool have in flight.

Each needs a connection, and a burst of handshakes would make them all time out, and delay the keepalives.
"""

from collections.abc import Callable

from . import _clock
from ._loop import Condition, Loop, until

_MAX_REQUESTS = 16
_PATIENCE = 5  # seconds


class Throttle:
    def __init__(self, loop: Loop) -> None:
        self._loop, self._active = loop, 0
        self._waiting: dict[Callable[[], None], bool] = {}

    async def enter(self, give_up: Condition) -> bool:
        """Wait in line, and report whether the request may be sent. If so, the caller must call leave."""
        if self._active < _MAX_REQUESTS:
            self._active += 1
            return True
        wake = self._loop.current.wake
        self._waiting[wake] = True
        await until(lambda: wake not in self._waiting or give_up())
        return not self._waiting.pop(wake, False)

    def leave(self) -> None:
        if wake := next(iter(self._waiting), None):
            del self._waiting[wake]
            wake()
        else:
            self._active -= 1

    async def give_way(self, give_up: Condition) -> None:
        """Delay a long poll while requests wait in line. It must not take a place, and its call may end before it is needed."""
        await until(lambda: not self._waiting or give_up(), _clock.now() + _PATIENCE)
