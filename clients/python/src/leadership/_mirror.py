"""Shows a leadership to forked children through shared memory. A child has none of the threads that renew it.

Only a fork creates mirrors, so a process that never forks pays nothing.
"""

import contextlib
import math
import mmap
import os
import sys
import weakref

from . import _clock, _native
from ._call import Call
from ._errors import LeadershipError, LeaseEnded
from ._holder import Holder, open_holders
from ._nodes import log
from ._state import Tenure

_SIZE, _TEXT_AT = 256, 24  # bytes; three numbers precede the reason
_UNTIL, _TOLD, _JUDGED = range(3)
_UNCONFIRMED = "a forked child has not seen its renewal in time"


class _Mirror:
    """Each number has one aligned word, which the processes read and write without a lock.

    _UNTIL is when the work must stop. A child sets _TOLD once it has learned that, and a job sets _JUDGED with its result.
    """

    def __init__(self, memory: memoryview) -> None:
        self.numbers, self._text, self._owner = memory[:_TEXT_AT].cast("d"), memory[_TEXT_AT:], os.getpid()

    def follow(self, holder: Holder, tenure: Tenure) -> None:
        """Publish every renewal and the end. The caller must hold the holder's lock."""
        monitors = [holder.monitor]
        if isinstance(holder, Call) and (shared := holder.pool.sessions.get(tenure.session.id)):
            monitors.append(shared.monitor)  # a renewal does not wake the calls of a session

        def publish() -> None:
            if self.numbers[_TOLD]:  # the children have stopped for good
                tenure.end(_UNCONFIRMED, _clock.now())
            if not tenure.reason:
                self.numbers[_UNTIL] = min(tenure.session.until or -math.inf, tenure.deadline)
                return
            self._text[:] = tenure.reason.encode()[: len(self._text)].ljust(len(self._text), b"\0")
            self.numbers[_UNTIL] = -math.inf
            for monitor in monitors:
                monitor.observers.discard(publish)

        tenure.on_end.insert(0, publish)
        for monitor in monitors:
            monitor.observers.add(publish)
        publish()

    def reason(self) -> str:
        """Return why a child must stop, or "" if it may go on."""
        until = self.numbers[_UNTIL]
        if until == -math.inf:
            return bytes(self._text).rstrip(b"\0").decode(errors="replace") or _UNCONFIRMED
        if not _is_running(self._owner):
            return "the process that held it has exited"
        return _UNCONFIRMED if self.numbers[_TOLD] or _clock.now() >= until else ""


class _LastFork:
    """The fork that created this process."""

    forking = 0  # this process's id while it forks, which the child then takes as its parent's
    parent = 0
    thread = 0
    greenlet: object = None


_mirrors: weakref.WeakKeyDictionary[Tenure, _Mirror] = weakref.WeakKeyDictionary()


def reason_in_child(tenure: Tenure) -> str:
    """Return why a forked child must stop its work, or "" if it may go on. It takes no lock, because a fork copies those."""
    lease = f"the lease of {tenure.scope} under fencing token {tenure.fence}"
    if _LastFork.greenlet is not None and _native.thread_id() == _LastFork.thread and _greenlet() is not _LastFork.greenlet:
        # All greenlets survive a fork, so each child would repeat the parent's work.
        raise LeaseEnded(f"{lease} has ended for this greenlet: in a forked child, only the greenlet that forked can use it")
    if not (mirror := _mirrors.get(tenure)):
        if tenure.reason:
            return tenure.reason
        raise LeadershipError(f"this child cannot follow {lease}; fork with os.fork or multiprocessing after the work has begun")
    if reason := mirror.reason():
        was_unseen, mirror.numbers[_TOLD] = not mirror.numbers[_TOLD], 1
        if mirror.numbers[_JUDGED] and was_unseen:
            log.warning("the job of %s has ended before its forked child; the work must wait for its children", tenure.scope)
    return reason


def ask_children(holder: Holder, tenure: Tenure) -> None:
    """At the end of a job's work, note whether a child was told to stop, which leaves that work unfinished."""
    if not holder.forked and (mirror := _mirrors.get(tenure)):
        with holder.monitor.lock:
            mirror.numbers[_JUDGED] = 1  # first, so that a child that stops just now is either seen or warns
            if mirror.numbers[_TOLD]:
                holder.state.holds(tenure, holder.now())
                tenure.end(_UNCONFIRMED, _clock.now())
                tenure.told = True


def _greenlet() -> object:
    return sys.modules["greenlet"].getcurrent() if "gevent" in sys.modules or "eventlet" in sys.modules else None


def _is_running(pid: int) -> bool:
    if pid == _LastFork.parent:
        return os.getppid() == pid  # unlike a signal, this is not deceived by a zombie or a reused id
    try:
        with contextlib.suppress(PermissionError):
            os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


def _before_fork() -> None:
    _LastFork.forking = os.getpid()
    for holder in open_holders():
        with holder.monitor.lock:
            if fresh := [tenure for tenure in holder.state.working.values() if tenure not in _mirrors]:
                memory = memoryview(mmap.mmap(-1, _SIZE * len(fresh)))
                for index, tenure in enumerate(fresh):
                    mirror = _Mirror(memory[index * _SIZE : (index + 1) * _SIZE])
                    mirror.follow(holder, tenure)
                    _mirrors[tenure] = mirror


def _in_child() -> None:
    _LastFork.parent, _LastFork.thread, _LastFork.greenlet = _LastFork.forking, _native.thread_id(), _greenlet()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_child=_in_child)
