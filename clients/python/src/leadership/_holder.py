"""What run, jobs and locks have in common: leaderships whose work can be told to stop."""

import abc
import os

from . import _clock
from ._monitor import Monitor
from ._native import in_background
from ._nodes import log
from ._options import Options, seconds
from ._state import State

_open: set["Holder"] = set()


class Holder(abc.ABC):
    """The monitor's lock protects all fields. Take it only in a plain with statement, which a signal cannot leave locked."""

    exit_within: float = 5  # seconds for which the end of the process waits for this call

    def __init__(self, ttl: float, options: Options, monitor: Monitor) -> None:
        self.ttl, self._stop, self._pid = ttl, options.get("stop"), os.getpid()
        grace = options.get("grace")
        self.monitor, self.state = monitor, State(ttl, None if grace is None else seconds("grace", grace))
        self.error: BaseException | None = None  # what has ended the call
        self.has_left = False  # the caller has returned or is about to, and runs no work itself

    @abc.abstractmethod
    def is_closed(self) -> bool:
        """Report whether the process may exit without waiting for this call."""

    def unfinished(self) -> list[str]:
        """Return the scopes whose work an exit would abandon."""
        return list(self.state.working)

    @property
    def forked(self) -> bool:
        """Whether this is a forked child. It has none of the threads, and must not touch the lock or the session."""
        return os.getpid() != self._pid

    def register(self) -> None:
        _open.add(self)

    def unregister(self) -> None:
        _open.discard(self)

    def now(self) -> float:
        """Read the clock and the caller's stop event."""
        try:
            if self._stop and self._stop.is_set():
                self._heed_stop()
        except Exception as error:
            if not in_background():  # it may come from a signal handler
                raise
            self.error, self.state.stopping = self.error or error, True  # the thread may serve other calls too
        return _clock.now()

    def _heed_stop(self) -> None:
        self.state.stopping = True

    def end_lease(self, scope: str) -> bool:
        with self.monitor.lock:
            if tenure := self.state.working.get(scope):
                tenure.end("end_lease was called", self.now())
                self.monitor.notify()
            return tenure is not None

    def log_losses(self) -> None:
        """Log the leaderships that were lost or got stuck since the last call. The caller must not hold the lock."""
        if not self.state.messages:
            return
        with self.monitor.lock:
            messages, self.state.messages = self.state.messages, []
        for message in messages:
            log.log(*message)

    def stop(self, error: BaseException | None = None) -> None:
        """Tell all work to stop, and start no more. The first error is raised to the caller."""
        if not self.forked:
            with self.monitor.lock:
                self.error, self.state.stopping = self.error or error, True
                self.state.advance(self.now())
                self.monitor.notify()


def open_holders() -> list[Holder]:
    return [holder for holder in _open.copy() if not holder.forked]
