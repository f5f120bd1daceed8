"""Background threads that the operating system schedules, even if gevent or eventlet has patched the standard library.

Keepalives in a greenlet would stop during every call that blocks, such as a query of a C driver. A background thread
must not use a patched lock, socket or sleep, because those belong to the greenlets of one thread.
"""

import _thread
import collections
import contextvars
import encodings.idna  # noqa: F401 - a thread that imported it for its first lookup would take a patched lock
import functools
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, ParamSpec

P = ParamSpec("P")

_NAP = 0.02  # seconds; no other thread can wake a greenlet in both libraries, so greenlets poll


def _original(name: str) -> Any:
    """Return a function of _thread as it was before any patch, which may come before or after this import."""
    if (eventlet := sys.modules.get("eventlet.patcher")) and eventlet.is_monkey_patched("thread"):
        return getattr(eventlet.original("_thread"), name)
    if (gevent := sys.modules.get("gevent.monkey")) and gevent.is_module_patched("_thread"):
        return gevent.get_original("_thread", name)
    return getattr(_thread, name)


def new_lock() -> _thread.LockType:
    """Return a lock that blocks the whole thread. A greenlet must not wait for anything while it holds it."""
    lock: _thread.LockType = _original("allocate_lock")()
    return lock


def new_reentrant_lock() -> _thread.RLock:
    lock: _thread.RLock = _original("RLock")()
    return lock


def _threads_are_greenlets() -> bool:
    return _original("start_new_thread") is not _thread.start_new_thread


class _Family:
    """A background thread and those that it has started. If a greenlet started it, another one makes their calls."""

    def __init__(self) -> None:
        self.is_green = _threads_are_greenlets()
        self.threads: set[object] = set()
        self.calls: collections.deque[Callable[[], object]] = collections.deque()
        self._pid = os.getpid()

    def serve(self) -> None:
        while (self.threads or self.calls) and os.getpid() == self._pid:  # a greenlet survives a fork
            if self.calls:
                self.calls.popleft()()
            else:
                nap()


_family: contextvars.ContextVar[_Family | None] = contextvars.ContextVar("leadership", default=None)


def in_background() -> bool:
    return _family.get() is not None


def in_greenlet() -> bool:
    """Report whether a blocking wait would stop other greenlets."""
    return not in_background() and _threads_are_greenlets()


def start(function: Callable[[], object]) -> None:
    """Call function in a daemon thread. Raise RuntimeError if none can be started, as while Python exits."""
    family = _family.get() or _Family()

    def run() -> None:
        _family.set(family)
        try:
            function()
        finally:
            family.threads.discard(run)

    family.threads.add(run)
    try:
        if _threads_are_greenlets():
            _original("start_new_thread")(run, ())
        else:
            threading.Thread(target=run, name="leadership", daemon=True).start()
    except RuntimeError:
        family.threads.discard(run)
        raise
    if in_greenlet():
        _thread.start_new_thread(family.serve, ())  # patched; a Thread that ends in a forked child would raise KeyError


def deliver(function: Callable[P, object], *args: P.args, **kwargs: P.kwargs) -> None:
    """Call a function that uses the program's locks, as logging does. If those are patched, a greenlet calls it soon."""
    if (family := _family.get()) and family.is_green:
        family.calls.append(functools.partial(function, *args, **kwargs))
    else:
        function(*args, **kwargs)


def nap() -> None:
    """Let the other greenlets run for a moment."""
    threading.Event().wait(_NAP)  # a program may have patched threading, and not time


def sleep(seconds: float) -> None:
    if in_background():
        with (lock := new_lock()):
            lock.acquire(timeout=seconds)
    else:
        time.sleep(seconds)
