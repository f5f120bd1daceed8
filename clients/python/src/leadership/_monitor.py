"""A lock and a condition for which threads, greenlets and coroutines can wait."""

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable
from typing import TypeVar

from . import _native

T = TypeVar("T")


def longest_wait() -> float:
    """Return how many seconds this thread may block at a time.

    Python runs signal handlers in the main thread. A signal does not wake that thread if it arrives just before the
    thread blocks, or is delivered to another thread.
    """
    return 0.25 if threading.current_thread() is threading.main_thread() else threading.TIMEOUT_MAX


class Monitor:
    def __init__(self) -> None:
        self.lock = _native.new_reentrant_lock()  # a signal handler may call Lease.held
        self._pid = os.getpid()
        self._wakers: set[Callable[[], None]] = set()

    def notify(self) -> None:
        with self.lock:
            for wake in self._wakers:
                wake()

    def wait(self, poll: Callable[[], T | None]) -> T:
        """Call poll under the lock after every notification, and return its first true result.

        The caller must not hold the lock.
        """
        changed = _native.new_lock()

        def wake() -> None:
            if changed.locked():
                changed.release()

        try:
            while True:
                with self.lock:
                    if result := poll():
                        return result
                    changed.acquire(blocking=False)
                    self._wakers.add(wake)
                if _native.in_greenlet():
                    while changed.locked() or os.getpid() != self._pid:  # unlike a thread, a greenlet survives a fork
                        _native.nap()
                else:
                    changed.acquire(timeout=-1 if _native.in_background() else longest_wait())
        finally:
            if os.getpid() == self._pid:
                with self.lock:
                    self._wakers.discard(wake)

    async def wait_async(self, poll: Callable[[], T | None]) -> T:
        """Like wait. There is no await between the last poll and the return, so a cancellation cannot lose a result."""
        changed = asyncio.Event()
        wake = in_this_loop(changed.set)
        try:
            while True:
                with self.lock:
                    if result := poll():
                        return result
                    changed.clear()
                    self._wakers.add(wake)
                await changed.wait()
        finally:
            with self.lock:
                self._wakers.discard(wake)


def in_this_loop(function: Callable[[], None]) -> Callable[[], None]:
    """Return a callback with which any thread can schedule function in the running event loop."""
    loop = asyncio.get_running_loop()

    def schedule() -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(function)

    return schedule
