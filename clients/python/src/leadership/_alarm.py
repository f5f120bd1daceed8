"""Ends the sleep of a background thread at a time on the lease's clock, also if the machine was suspended meanwhile."""

import contextlib
import io
import os
import struct
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

from . import _clock, _native

_ABSOLUTE = 1  # TFD_TIMER_ABSTIME


class _TimerCalls(NamedTuple):
    create: Callable[[int, int], int]
    set: Callable[[int, int, bytes, None], int]


def _load_timer_calls() -> _TimerCalls | None:
    """Return Linux's timerfd, which the module os has only from Python 3.13. With 32 bits, the size of its times varies."""
    if sys.platform == "linux" and struct.calcsize("l") == 8:
        with contextlib.suppress(ImportError, OSError, AttributeError):
            import ctypes

            library = ctypes.PyDLL(None)  # its calls keep the interpreter's lock
            return _TimerCalls(library.timerfd_create, library.timerfd_settime)
    return None


_timer_calls = _load_timer_calls()


class Alarm:
    """Python's own timeouts do not count suspended time. So without a timer that does, the thread reads the clock regularly."""

    def __init__(self, check_every: float) -> None:
        self._check_every, self._due, self._pid = check_every, 0.0, os.getpid()
        self._timer: io.FileIO | None = None
        _, poll = _native.selectors()
        if sys.platform == "linux" and _timer_calls and poll:
            descriptor = _timer_calls.create(time.CLOCK_BOOTTIME, os.O_CLOEXEC)
            if descriptor >= 0:
                self._timer, self._poll = io.FileIO(descriptor), poll()
                self._poll.register(descriptor, 1)  # POLLIN

    def set(self, due: float) -> None:
        """Replace the time, without waking the thread. Calls of set and close must not overlap."""
        self._due = due
        if sys.platform == "linux" and _timer_calls and self._timer and os.getpid() == self._pid:  # a fork shares the timer
            at = time.clock_gettime(time.CLOCK_BOOTTIME) + max(due - _clock.now(), 0)  # a pause in between makes it early
            _timer_calls.set(self._timer.fileno(), _ABSOLUTE, struct.pack("4l", 0, 0, int(at), int(at % 1 * 1e9)), None)

    def wait(self, is_urgent: Callable[[], object] | None) -> None:
        """Return when the time has come, or when is_urgent, which is checked regularly, is true."""
        if self._timer:
            while not (self._poll.poll(1000 * self._check_every if is_urgent else None) or (is_urgent and is_urgent())):
                pass
            return
        while _clock.now() < self._due and not (is_urgent and is_urgent()):
            _native.block(self._check_every)

    def close(self) -> None:
        if timer := self._timer:
            self._timer = None
            timer.close()
