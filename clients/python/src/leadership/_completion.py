"""Decides whether a piece of work ran to its end."""

import concurrent.futures
import inspect
import re
import signal
import traceback
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

_MAX_ERROR = 128  # bytes
_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]")


class UnfinishedWork(TypeError):
    """The function has left its work to an object that nobody runs or waits for."""


def check_function(work: Callable[..., object], *, awaited: bool) -> None:
    """Refuse a function that a call would not run, before it costs the job an attempt."""
    if not callable(work):
        if inspect.iscoroutine(work):
            work.close()
        raise TypeError(f"the work must be a function that takes a lease, not {type(work).__name__}")
    if inspect.isgeneratorfunction(work) or inspect.isasyncgenfunction(work):
        raise UnfinishedWork("the work is a generator function, so calling it would run nothing; remove its yield")
    if inspect.iscoroutinefunction(work) and not awaited:
        raise UnfinishedWork("the work is an async function; use the same call from leadership.aio, and await it")


def finished(result: T) -> T:
    """Return the result of a function, unless it stands for work that is still to do."""
    if inspect.iscoroutine(result):
        result.close()
    if inspect.isawaitable(result):
        raise UnfinishedWork("the work returned an awaitable; use the same call from leadership.aio, and await it")
    if inspect.isgenerator(result) or inspect.isasyncgen(result) or isinstance(result, concurrent.futures.Future):
        raise UnfinishedWork(f"the work returned a {type(result).__name__}; finish the work before you return")
    return result


def is_clean_exit(error: BaseException) -> bool:
    """Report whether the work ended itself with exit code 0. A signal handler that calls sys.exit(0) interrupts it instead."""
    if not isinstance(error, SystemExit) or not (error.code is None or (isinstance(error.code, int) and error.code == 0)):
        return False
    handlers = [getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()]
    cause: BaseException | None = error
    for _ in range(100):  # a framework may catch an interrupt and exit with code 0
        if cause is None:
            break
        if not isinstance(cause, Exception | SystemExit) or _raised_by_handler(cause, handlers):
            return False
        cause = cause.__context__
    return True


def _raised_by_handler(error: BaseException, handlers: list[object]) -> bool:
    """Recognize a signal handler by its code, or by the interrupted frame among its arguments."""
    caller = None
    for frame, _ in traceback.walk_tb(error.__traceback__):
        values = [v for local in list(frame.f_locals.values()) for v in (local if type(local) is tuple else (local,))]
        if any(frame.f_code is code for code in handlers) or (caller and any(value is caller for value in values)):
            return True
        caller = frame
    return False


def describe(error: BaseException) -> str:
    """Return an exception as text that the cluster accepts: short, and without control characters."""
    try:
        text = f"{type(error).__name__}: {error}".removesuffix(": ")
    except Exception:
        text = type(error).__name__
    return _CONTROLS.sub(" ", text).encode(errors="replace")[:_MAX_ERROR].decode(errors="ignore")
