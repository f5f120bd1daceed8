"""Runs work under asyncio, and cancels it when its leadership ends."""

import asyncio
import contextlib
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any, TypeVar, cast

from ._completion import finished
from ._errors import LeaseEnded
from ._handoffs import Handoffs
from ._holder import Holder
from ._lease import BaseLease
from ._monitor import in_this_loop
from ._state import Tenure

T = TypeVar("T")


class Lease(BaseLease):
    """One leadership of a scope, for a coroutine. Send fence, the fencing token, with every write."""


async def call_work(work: Callable[[Lease], Awaitable[T]], lease: Lease) -> T:
    pending: Any = work(lease)
    while inspect.isawaitable(pending):  # a function may return a coroutine or a task that it has not awaited
        awaited, pending = pending, await pending
        if pending is awaited:  # as a connection pool or a row of some ORMs does
            return cast(T, pending)
    result: T = finished(pending)
    return result


@contextlib.contextmanager
def failing_if_cancelled_within() -> Iterator[None]:
    """Turn a CancelledError into a failure, unless the current task was cancelled."""
    try:
        yield
    except asyncio.CancelledError as error:
        if (task := asyncio.current_task()) and task.cancelling():
            raise
        raise RuntimeError("the work awaited something that was cancelled") from error


@contextlib.asynccontextmanager
async def cancelling(holder: Holder, tenure: Tenure, part: Handoffs | None = None) -> AsyncIterator[None]:
    """Cancel the block when the leadership ends, and turn that cancellation into LeaseEnded.

    A cancellation does not stop a function in asyncio.to_thread, so the scope is kept until that has returned too.
    If the block is only a part of the work, its threads are recorded in part, and cancelling it does not end the leadership.
    """
    task, timeout, active = asyncio.current_task(), asyncio.timeout(None), True
    assert task
    earlier, cause, handoffs = task.cancelling(), None, part or Handoffs()
    handoffs.track()
    if not part:
        tenure.has_threads = handoffs.abandoned

    def cancel() -> None:
        if active and task.cancelling() == earlier:  # a second cancellation would interrupt the block's cleanup
            timeout.reschedule(0)

    on_end = in_this_loop(cancel)
    try:
        async with timeout:
            with holder.monitor.lock:
                tenure.on_end.append(on_end)
                if tenure.reason:
                    cancel()
            try:
                yield
            except TimeoutError as error:  # the block's own, as from its cleanup
                cause = error
                raise
    except TimeoutError:
        if not timeout.expired():
            raise
        raise LeaseEnded(f"the lease of {tenure.scope} under fencing token {tenure.fence} has ended: {tenure.reason}") from cause
    finally:
        active = False
        handoffs.stop_tracking()
        is_cancelled = not part and (timeout.expired() or task.cancelling() > earlier)
        tenure.told |= is_cancelled
        if (part or is_cancelled) and not holder.forked:
            with holder.monitor.lock:
                if part:
                    tenure.on_end.remove(on_end)
                else:
                    tenure.end("the task was cancelled", holder.now())
