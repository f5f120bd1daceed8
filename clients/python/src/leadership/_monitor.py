"""A lock and a condition for which threads, greenlets and coroutines can wait."""

import _thread
import asyncio
import contextlib
import math
import os
import threading
from collections.abc import Callable
from typing import TypeVar

from . import _clock, _native

T = TypeVar("T")


def longest_wait() -> float:
    """Return how many seconds this thread may block at a time.

    Python runs signal handlers in the main thread. A signal does not wake that thread if it arrives just before the
    thread blocks, or is delivered to another thread.
    """
    return 0.25 if threading.current_thread() is threading.main_thread() else threading.TIMEOUT_MAX


class Monitor:
    def __init__(self, lock: _thread.RLock | None = None, gate: _thread.RLock | None = None) -> None:
        """Waiters that share a gate queue there, so that hundreds of them do not delay the lock's other users."""
        self.lock = lock or _native.new_reentrant_lock()  # a signal handler may call Lease.held
        self.gate = gate or self.lock
        self._pid = os.getpid()
        self.wakers: set[Callable[[], None]] = set()
        self.observers: set[Callable[[], None]] = set()  # they wake no thread

    def notify(self, *, only_observers: bool = False) -> None:
        """A change that no waiter can be waiting for, such as a longer lease, concerns only the observers."""
        with self.lock:
            for call in (*self.observers, *(() if only_observers else self.wakers)):  # one may remove itself
                call()

    def wait(self, poll: Callable[[], T | None], next_due: Callable[[], float] = lambda: math.inf) -> T:
        """Call poll under the lock after every notification, and return its first true result.

        The caller must not hold the lock. poll is also called at the time that next_due returns.
        """
        changed = _native.new_lock()

        def wake() -> None:
            if changed.locked():
                changed.release()

        try:
            while True:
                with self.gate, self.lock:
                    if result := poll():
                        self.wakers.discard(wake)
                        return result
                    changed.acquire(blocking=False)
                    self.wakers.add(wake)
                    due = next_due()
                if _native.in_greenlet():
                    while (changed.locked() and _clock.now() < due) or os.getpid() != self._pid:  # a greenlet survives a fork
                        _native.nap()
                else:
                    longest = threading.TIMEOUT_MAX if _native.in_background() else longest_wait()
                    changed.acquire(timeout=longest if due == math.inf else min(_time_until(due), longest))
        finally:
            if os.getpid() == self._pid and wake in self.wakers:
                with self.lock:
                    self.wakers.discard(wake)

    async def wait_async(self, poll: Callable[[], T | None], next_due: Callable[[], float] = lambda: math.inf) -> T:
        """Like wait. There is no await between the last poll and the return, so a cancellation cannot lose a result."""
        changed = asyncio.Event()
        wake = in_this_loop(changed.set)
        try:
            while True:
                with self.lock:
                    if result := poll():
                        return result
                    changed.clear()
                    self.wakers.add(wake)
                    due = next_due()
                timer = None if due == math.inf else asyncio.get_running_loop().call_later(_time_until(due), changed.set)
                try:
                    await changed.wait()
                finally:
                    if timer:
                        timer.cancel()
        finally:
            if os.getpid() == self._pid:
                with self.lock:
                    self.wakers.discard(wake)


def _time_until(due: float) -> float:
    return min(max(due - _clock.now(), 0.001), 60)


def in_this_loop(function: Callable[[], None]) -> Callable[[], None]:
    """Return a callback with which any thread can schedule function in the running event loop."""
    loop = asyncio.get_running_loop()

    def schedule() -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(function)

    return schedule
