"""Finds the threads that still work for a request after the coroutine that awaited them was cancelled.

Neither asyncio nor AnyIO can be asked for these threads, so this module wraps the two functions through which frameworks reach
them. Outside a guarded request, the wrappers only pass the call on.
"""

import asyncio
import concurrent.futures
import contextvars
import functools
import sys
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

from ._marks import Admission

_current: contextvars.ContextVar["Handoffs"] = contextvars.ContextVar("leadership.handoffs")
_wrapped: weakref.WeakSet[object] = weakref.WeakSet()


class Handoffs:
    """The calls that one request has handed to threads."""

    def __init__(self, admission: Admission) -> None:
        self._admission = admission  # if the event loop stops, the threads keep it from being collected and closed
        self.running: set[_Call] = set()

    def track(self) -> None:
        """Record the calls of the current task, and of the tasks that it creates."""
        _current.set(self)
        _wrap(asyncio.get_running_loop(), "run_in_executor", _run_in_executor)
        _wrap(sys.modules.get("anyio.to_thread"), "run_sync", _run_sync)

    def abandoned(self) -> bool:
        """Report whether a call is still running whose caller was cancelled."""
        return any(call.abandoned() for call in self.running.copy())


class _Call:
    def __init__(self, handoffs: Handoffs, function: Callable[..., object]) -> None:
        self._handoffs, self._function = handoffs, function
        self.abandoned: Callable[[], bool] = lambda: False

    def run(self, *args: object) -> object:
        self._handoffs.running.add(self)  # before the check, so that the call is either seen or skipped
        try:
            return None if self.abandoned() else self._function(*args)
        finally:
            self._handoffs.running.discard(self)


def _wrap(owner: object, name: str, wrapper: Callable[..., object]) -> None:
    if owner and owner not in _wrapped:
        _wrapped.add(owner)
        setattr(owner, name, functools.partial(wrapper, getattr(owner, name)))


def _run_in_executor(
    original: Callable[..., asyncio.Future[Any]], executor: object, func: Callable[..., object], *args: object
) -> asyncio.Future[Any]:
    handoffs = _current.get(None)
    if not handoffs or not isinstance(executor, concurrent.futures.ThreadPoolExecutor | None):
        return original(executor, func, *args)
    call = _Call(handoffs, func)
    future = original(executor, call.run, *args)
    call.abandoned = future.cancelled
    return future


async def _run_sync(
    original: Callable[..., Awaitable[object]], func: Callable[..., object], *args: object, **options: object
) -> object:
    if not (handoffs := _current.get(None)):
        return await original(func, *args, **options)
    call = _Call(handoffs, func)
    try:
        return await original(call.run, *args, **options)
    finally:
        call.abandoned = lambda: True
