"""The calls of the package for asyncio. They cancel the work when its lease ends, and release the scope after it has unwound."""

import asyncio
import contextlib
import functools
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from datetime import timedelta
from typing import ParamSpec, TypeVar, Unpack

from . import _testing
from ._call import Call
from ._campaign import Campaign
from ._completion import check_function, completed_async
from ._contender import Contender
from ._identity import identify
from ._job import Job
from ._key import AlreadyDone
from ._lease import Outcome
from ._options import ClusterOptions, JobOptions, LockOptions, Options, Scope, check_names, refuse_bare_decorator, scope_list
from ._period import parse_period
from ._shard_tasks import Shards
from ._state import Tenure
from ._tasks import Lease, call_work, cancelling, failing_if_cancelled_within
from ._watch import Event, Leader, Stream, read_leader

__all__ = ["Lease", "Shards", "close", "lead", "leader", "once", "once_per", "run", "watch"]

P = ParamSpec("P")
T = TypeVar("T")


async def run(
    scope: str | Scope | Iterable[str | Scope], work: Callable[[Lease], Awaitable[object]], **options: Unpack[Options]
) -> None:
    """Like leadership.run, with one task per scope. Cancelling run cancels those tasks and waits for them."""
    check_names(options, Options)
    check_function(work, awaited=True)
    campaign = Campaign(identify(scope_list(scope, options.get("kind", "")), options), options)
    tasks: set[asyncio.Task[None]] = set()  # the event loop keeps only weak references

    async def serve(tenure: Tenure) -> None:
        with campaign.serving(tenure), failing_if_cancelled_within():
            async with cancelling(campaign, tenure):
                await completed_async(await call_work(work, Lease(campaign, tenure)))

    def forget(tenure: Tenure, task: asyncio.Task[None]) -> None:
        tasks.discard(task)
        campaign.give_back(tenure)  # the task may have been cancelled before it began
        if not task.cancelled() and task.exception():
            campaign.stop(task.exception())

    try:
        campaign.start()
        while isinstance(tenure := await campaign.monitor.wait_async(campaign.next_tenure), Tenure):
            task = asyncio.create_task(serve(tenure), name=f"leader of {tenure.scope}")
            tasks.add(task)
            task.add_done_callback(functools.partial(forget, tenure))
    finally:
        campaign.has_left = True
        if not campaign.forked:  # its threads close it even if this wait is cancelled
            campaign.close(idle=False)
            campaign.log_losses()
            await campaign.monitor.wait_async(campaign.is_closed)
            campaign.log_losses()
    if campaign.error:
        raise campaign.error


def _needs_scope(make: Callable[P, T]) -> Callable[P, T]:
    @functools.wraps(make)
    def checked(*args: P.args, **kwargs: P.kwargs) -> T:
        refuse_bare_decorator(args[0] if args else None)
        return make(*args, **kwargs)

    return checked


@_needs_scope
@contextlib.asynccontextmanager
async def lead(scope: str | Scope, **options: Unpack[LockOptions]) -> AsyncIterator[Lease]:
    """Like leadership.lead. When the lease ends, the block is cancelled, and the with statement raises LeaseEnded."""
    check_names(options, LockOptions)
    call = Call(scope, options, as_lock=options.get("lock", False))
    try:
        Contender(call).start()
        tenure = await call.monitor.wait_async(call.poll, call.due)
        async with cancelling(call, tenure):
            call.has_begun = True
            yield Lease(call, tenure)
        call.check_kept(tenure)
    finally:
        call.has_left = True
        await _leave(call)


async def once(scope: str | Scope, key: str, work: Callable[[Lease], Awaitable[T]], **options: Unpack[JobOptions]) -> Outcome[T]:
    """Like leadership.once. Work that is cancelled has failed, unless it catches that and calls lease.mark_finished()."""
    check_function(work, awaited=True)
    return await _run_job(Job(scope, key, options), work)


async def once_per(
    scope: str | Scope,
    seconds: float | str | timedelta,
    work: Callable[[Lease], Awaitable[T]],
    *,
    time_zone: str | None = None,
    **options: Unpack[JobOptions],
) -> Outcome[T]:
    """Like leadership.once_per."""
    check_function(work, awaited=True)
    return await _run_job(Job(scope, parse_period(seconds, time_zone), options), work)


async def leader(scope: str, *, timeout: float = 10, **options: Unpack[ClusterOptions]) -> Leader | None:  # noqa: ASYNC109
    """Like leadership.leader."""
    return await asyncio.to_thread(read_leader, scope, timeout, options)


async def watch(pattern: str = "", **options: Unpack[ClusterOptions]) -> AsyncGenerator[Event, None]:
    """Like leadership.watch."""
    with contextlib.closing(Stream(pattern, options)) as stream:
        while True:
            stream.check_process()
            yield await stream.monitor.wait_async(stream.poll)


async def close() -> None:
    """Like leadership.close. The event loop keeps running, so that its calls can stop."""
    await asyncio.to_thread(_testing.close)


async def _run_job(job: Job, work: Callable[[Lease], Awaitable[T]]) -> Outcome[T]:
    with contextlib.suppress(AlreadyDone), job.confirming():
        try:
            Contender(job).start()
            tenure = await job.monitor.wait_async(job.poll, job.due)
            with job.recording(tenure):
                async with cancelling(job, tenure):
                    lease = Lease(job, tenure, job)
                    job.has_begun = True
                    return Outcome(True, await completed_async(await call_work(work, lease)))
        finally:
            job.has_left = True
            await _leave(job)
    return Outcome(False, None)


async def _leave(call: Call) -> None:
    if not (call.forked or isinstance(sys.exception(), GeneratorExit)):  # a coroutine that is being closed cannot wait
        if call.result and call.result["succeeded"]:  # the time for its record must not begin yet
            with call.monitor.lock:
                call.tick(call.now())
            await call.monitor.wait_async(call.may_record)
        call.leave(sys.exception())
        await call.monitor.wait_async(call.may_return, call.due)
