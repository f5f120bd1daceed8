"""The calls for programs that use threads."""

import contextlib
import functools
import inspect
import sys
import threading
import weakref
from collections.abc import Callable, Generator, Iterable, Iterator
from datetime import timedelta
from types import TracebackType
from typing import TYPE_CHECKING, ParamSpec, TypeVar, Unpack

from ._call import Call
from ._campaign import Campaign
from ._completion import UnfinishedWork, check_function, completed, finished
from ._contender import Contender
from ._identity import identify
from ._job import Job
from ._key import AlreadyDone
from ._lease import Lease, Outcome
from ._native import in_background
from ._options import ClusterOptions, JobOptions, LockOptions, Options, Scope, check_names, refuse_bare_decorator, scope_list
from ._period import parse_period
from ._state import Tenure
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
            completed(finished(work(Lease(campaign, tenure))))

    campaign.is_inline = inline
    try:
        campaign.start()
        while isinstance(tenure := campaign.monitor.wait(campaign.next_tenure), Tenure):
            if inline:
                serve(tenure)
            else:
                _serve_in_thread(campaign, tenure, serve)
    finally:
        campaign.has_left = True
        if not campaign.forked:
            campaign.close(idle=inline)
            campaign.log_losses()
            campaign.monitor.wait(campaign.is_closed)
            campaign.log_losses()
    if campaign.error:
        raise campaign.error


class _WatchedExit:
    """Lets a lock see the end of its with statement, even if a signal handler raises before __exit__ can do anything.

    The statement looks __exit__ up before it calls __enter__, and holds the only reference to the result until it ends.
    """

    def __init__(self, method: Callable[..., None]) -> None:
        self._method = method

    def __get__(self, lock: "Lock | None", owner: type | None = None) -> Callable[..., None]:
        if lock is None:
            return self._method
        bound = functools.partial(self._method, lock)
        lock._statement = weakref.ref(bound)
        return bound


class Lock:
    """What lead returns: a context manager, and a decorator that holds the scope during each call of a function."""

    def __init__(self, scope: str | Scope, options: LockOptions) -> None:
        self._scope, self._options = scope, options
        self._statement: Callable[[], object] = bool
        self._watched: list[Callable[[], object]] = []
        self._block = _leading(scope, options, self._watched)

    def __enter__(self) -> Lease:
        if self._statement():
            self._watched.append(self._statement)
        return self._block.__enter__()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._block.__exit__(kind, error, trace)

    if not TYPE_CHECKING:
        __exit__ = _WatchedExit(__exit__)

    def __call__(self, function: Callable[P, T]) -> Callable[P, T]:
        if inspect.iscoroutinefunction(function):
            raise UnfinishedWork(_NEEDS_AIO)
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise UnfinishedWork("a generator would run after the lock is released; use lead in a with statement inside it")

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            with Lock(self._scope, self._options):
                result = function(*args, **kwargs)
                if inspect.iscoroutine(result):  # another decorator has hidden an async function
                    result.close()
                    raise UnfinishedWork(_NEEDS_AIO)
                return result

        return locked


def lead(scope: str | Scope, **options: Unpack[LockOptions]) -> Lock:
    """Wait until this process leads scope, and release it at the end of the with block.

    The block must end soon after lease.held() turns false. With wait=False, raise Busy if another process leads. Raise GaveUp
    if timeout or stop ends the wait, or if wait=False and this process is cordoned or a limit is reached.

    If the lease was lost by the end of the block, raise LeaseEnded, unless the block raises its own exception. A handover that
    was only requested is no error, and neither is stop.
    """
    refuse_bare_decorator(scope)
    return Lock(scope, options)


@contextlib.contextmanager
def _leading(scope: str | Scope, options: LockOptions, statements: list[Callable[[], object]]) -> Iterator[Lease]:
    check_names(options, LockOptions)
    call = Call(scope, options, as_lock=options.get("lock", False))
    if statements:
        call.is_forsaken = lambda: not statements[0]()
    try:
        Contender(call).start()
        lease = Lease(call, tenure := call.monitor.wait(call.poll, call.due))
        call.has_begun = True
        yield lease
        call.check_kept(tenure)
    finally:
        call.has_left = True
        _leave(call)


def once(scope: str | Scope, key: str, work: Callable[[Lease], T], **options: Unpack[JobOptions]) -> Outcome[T]:
    """Run work(lease) to success once for key, across all processes.

    Return (True, result) if the work ran here, and (False, None) if the key has succeeded elsewhere. Everything else raises an
    exception. After a failure, a waiting process runs the work. So it does if this one dies between the work and its record.

    Work that returns after its lease told it to stop, or after stop was set, has failed, and the call raises LeaseEnded. If
    the work is complete anyway, it must call lease.mark_finished().
    """
    check_function(work, awaited=False)
    return _run_job(Job(scope, key, options), work)


def once_per(
    scope: str | Scope,
    seconds: float | str | timedelta,
    work: Callable[[Lease], T],
    *,
    time_zone: str | None = None,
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
    with contextlib.suppress(AlreadyDone), job.confirming():
        try:
            Contender(job).start()
            tenure = job.monitor.wait(job.poll, job.due)
            with job.recording(tenure):
                lease = Lease(job, tenure, job)
                job.has_begun = True
                return Outcome(True, completed(finished(work(lease))))
        finally:
            job.has_left = True
            _leave(job)
    return Outcome(False, None)


def _leave(call: Call) -> None:
    if not (call.forked or in_background()):  # the garbage collector can end a block in any thread
        call.leave(sys.exception())
        call.monitor.wait(call.may_return, call.due)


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
