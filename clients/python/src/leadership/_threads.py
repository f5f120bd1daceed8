"""The calls for programs that use threads."""

import contextlib
import functools
import inspect
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from datetime import timedelta
from types import TracebackType
from typing import ParamSpec, TypeVar, Unpack

from ._campaign import Campaign
from ._completion import UnfinishedWork, check_function, completed, finished
from ._identity import identify
from ._job import Job
from ._key import AlreadyDone
from ._lease import Lease, Outcome
from ._options import ClusterOptions, JobOptions, LeadOptions, Options, Scope, check_names, refuse_bare_decorator, scope_list
from ._period import parse_period
from ._state import Tenure
from ._turn import Turn
from ._watch import Event, Leader, Stream, read_leader

P = ParamSpec("P")
T = TypeVar("T")

_NEEDS_AIO = "an async function would run after the lock is released; decorate it with leadership.aio.lead"


def run(scope: str | Scope | Iterable[str | Scope], work: Callable[[Lease], object], **options: Unpack[Options]) -> None:
    """Campaign for one scope or several, and call work(lease) for each whenever this process leads it.

    work must stop all activity and return soon after lease.held() turns false. The scope is then released, and the campaign
    continues. An exception from work is logged. For a single id, work runs in the calling thread, and otherwise in one thread
    per scope. run returns when the event stop is set and all work has returned.
    """
    check_names(options, Options)
    check_function(work, awaited=False)
    wanted = scope_list(scope, options.get("kind", ""))
    campaign, inline = Campaign(identify(wanted, options), options), len(wanted) == 1 and bool(wanted[0].id)

    def serve(tenure: Tenure) -> None:
        with campaign.serving(tenure):
            finished(work(Lease(campaign, tenure)))

    with _closing(campaign, idle=inline):
        campaign.start()
        while isinstance(tenure := campaign.monitor.wait(campaign.next_tenure), Tenure):
            if inline:
                serve(tenure)
            else:
                _serve_in_thread(campaign, tenure, serve)
    if campaign.error:
        raise campaign.error


class Lock:
    """What lead returns: a context manager, and a decorator that holds the scope during each call of a function."""

    def __init__(self, scope: str | Scope, options: LeadOptions) -> None:
        self._new_block = functools.partial(_leading, scope, options)
        self._block = self._new_block()

    def __enter__(self) -> Lease:
        return self._block.__enter__()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._block.__exit__(kind, error, trace)

    def __call__(self, function: Callable[P, T]) -> Callable[P, T]:
        if inspect.iscoroutinefunction(function):
            raise UnfinishedWork(_NEEDS_AIO)
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise UnfinishedWork("a generator would run after the lock is released; use lead in a with statement inside it")

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            with self._new_block():
                result = function(*args, **kwargs)
                if inspect.iscoroutine(result):  # another decorator has hidden an async function
                    result.close()
                    raise UnfinishedWork(_NEEDS_AIO)
                return result

        return locked


def lead(scope: str | Scope, **options: Unpack[LeadOptions]) -> Lock:
    """Wait until this process leads scope, and release it at the end of the with block.

    The block must end soon after lease.held() turns false. With wait=False, raise Busy if another process leads. Raise GaveUp
    if timeout or stop ends the wait, or if wait=False and this process is cordoned or a limit is reached.
    """
    refuse_bare_decorator(scope)
    return Lock(scope, options)


@contextlib.contextmanager
def _leading(scope: str | Scope, options: LeadOptions) -> Iterator[Lease]:
    check_names(options, LeadOptions)
    turn = Turn(scope, options)
    with _closing(turn.campaign, idle=True):
        turn.start()
        yield Lease(turn.campaign, turn.campaign.monitor.wait(turn.poll))


def once(scope: str | Scope, key: str, work: Callable[[Lease], T], **options: Unpack[JobOptions]) -> Outcome[T]:
    """Run work(lease) to success once for key, across all processes.

    Return (True, result) if the work ran here, and (False, None) if the key has succeeded elsewhere. Everything else raises an
    exception. After a failure, a waiting process runs the work. So it does if this one dies between the work and its record.
    """
    check_function(work, awaited=False)
    return _run_job(Job(scope, key, options), work)


def once_per(
    scope: str | Scope,
    seconds: float | str | timedelta,
    work: Callable[[Lease], T],
    *,
    time_zone: str = "UTC",
    **options: Unpack[JobOptions],
) -> Outcome[T]:
    """Like once, with the start of the current period as the key. The period may also be text like "6h", "1d" or "1mo"."""
    check_function(work, awaited=False)
    return _run_job(Job(scope, parse_period(seconds, time_zone), options), work)


def leader(scope: str, *, timeout: float = 10, **options: Unpack[ClusterOptions]) -> Leader | None:
    """Return the current leader of scope, or None. Raise GaveUp if no node answers in time."""
    return read_leader(scope, timeout, options)


def watch(pattern: str = "", **options: Unpack[ClusterOptions]) -> Generator[Event, None, None]:
    """Yield the current leaders of a scope or of a pattern such as billing/*, and then every change in order."""
    with contextlib.closing(Stream(pattern, options)) as stream:
        while True:
            stream.check_process()
            yield stream.monitor.wait(stream.poll)


def _run_job(job: Job, work: Callable[[Lease], T]) -> Outcome[T]:
    with contextlib.suppress(AlreadyDone), job.confirming(), _closing(job.campaign, idle=True):
        job.start()
        tenure = job.campaign.monitor.wait(job.poll)
        with job.recording(tenure):
            return Outcome(True, completed(finished(work(Lease(job.campaign, tenure, job)))))
    return Outcome(False, None)


def _serve_in_thread(campaign: Campaign, tenure: Tenure, serve: Callable[[Tenure], None]) -> None:
    def target() -> None:
        try:
            serve(tenure)
        except BaseException as error:  # such as SystemExit, which run raises again in the calling thread
            campaign.stop(error)

    try:
        threading.Thread(target=target, name=f"leader of {tenure.scope}", daemon=True).start()
    except RuntimeError:
        campaign.give_back(tenure)
        raise


@contextlib.contextmanager
def _closing(campaign: Campaign, *, idle: bool) -> Iterator[None]:
    try:
        yield
    finally:
        if not campaign.forked:
            campaign.close(idle=idle)
            campaign.log_losses()
            campaign.monitor.wait(campaign.is_closed)
            campaign.log_losses()
