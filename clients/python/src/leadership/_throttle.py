"""Limits the requests that the calls of a process have in flight.

Each needs a connection, and a burst of handshakes would make them all time out, and delay the keepalives.
"""

import _thread
import collections
from collections.abc import Callable

from . import _clock, _native

_MAX_REQUESTS = 16
_PATIENCE, _CHECK_EVERY = 5, 0.1  # seconds


class Throttle:
    def __init__(self) -> None:
        self._lock, self._active = _native.new_lock(), 0
        self._waiting: collections.deque[_thread.LockType] = collections.deque()

    def enter(self) -> bool:
        """Wait in line, and report whether the request may be sent. If so, the caller must call leave."""
        with self._lock:
            if self._active < _MAX_REQUESTS:
                self._active += 1
                return True
            turn = _native.new_lock()
            turn.acquire()
            self._waiting.append(turn)
        if turn.acquire(timeout=_PATIENCE):
            return True
        with self._lock:
            if is_late := turn in self._waiting:
                self._waiting.remove(turn)
        return not is_late

    def leave(self) -> None:
        with self._lock:
            if self._waiting:
                self._waiting.popleft().release()
            else:
                self._active -= 1

    def give_way(self, is_aborted: Callable[[], bool]) -> None:
        """Delay a long poll while requests wait in line. It must not take a place, and its call may end before it is needed."""
        end = _clock.now() + _PATIENCE
        while self._waiting and _clock.now() < end and not is_aborted():
            _native.sleep(_CHECK_EVERY)
