"""What the work gets to see of its leadership."""

import functools
import math
import threading
import time
from collections.abc import Mapping
from datetime import datetime
from typing import Generic, NamedTuple, TypeVar

from ._errors import LeadershipError, LeaseEnded
from ._holder import Holder
from ._job import Job
from ._mirror import reason_in_child
from ._monitor import longest_wait
from ._native import deliver_at_once
from ._state import Tenure

T = TypeVar("T")

_CHILD_POLLS_EVERY = 0.01  # seconds


class Outcome(NamedTuple, Generic[T]):
    """What once returns. ran is false only if the key has succeeded before, and result is then None."""

    ran: bool
    result: T | None


class BaseLease:
    """One leadership of a scope. Send fence, the fencing token, with every write."""

    def __init__(self, holder: Holder, tenure: Tenure, job: Job | None = None) -> None:
        self._holder, self._tenure = holder, tenure
        self.scope: str = tenure.scope
        self.fence: int = tenure.fence
        self.term: int = tenure.token.get("term", 0)
        self.labels: Mapping[str, str] = tenure.token.get("labels", {})
        self.headers: dict[str, str] = {"leadership-scope": self.scope, "leadership-fence": str(self.fence)}
        self.key: str = job.key.name if job else ""
        self.period_start: datetime | None = job.key.period_start if job else None
        self.attempt: int = job.attempt if job else 0

    def __repr__(self) -> str:
        return f"<Lease of {self.scope} under fencing token {self.fence}>"

    def held(self) -> bool:
        """Return whether the work may go on. It reads the clock, so call it before every action."""
        if self._holder.forked:
            return not reason_in_child(self._tenure)
        with self._holder.monitor.lock:
            holds = self._holder.state.holds(self._tenure, self._holder.now())
            self._tenure.told |= not holds
            return holds

    def check(self) -> None:
        """Raise LeaseEnded unless the work may go on."""
        if not self.held():
            reason = reason_in_child(self._tenure) if self._holder.forked else self._tenure.reason
            raise LeaseEnded(f"the lease of {self.scope} under fencing token {self.fence} has ended: {reason}")

    def mark_finished(self) -> None:
        """Say that a job's work is complete, so that a return succeeds even if the work was told to stop.

        An exception is still a failure. Outside a job, the call has no effect.
        """
        if isinstance(self._holder, Job):
            if self._holder.forked:
                raise LeadershipError(f"a forked child cannot finish the job of {self.scope}; call mark_finished in its parent")
            self._holder.is_marked_finished = True


class Lease(BaseLease):
    """One leadership of a scope, for work in a thread. Send fence, the fencing token, with every write."""

    def __init__(self, holder: Holder, tenure: Tenure, job: Job | None = None) -> None:
        super().__init__(holder, tenure, job)
        self._ended = threading.Event()
        tenure.on_end.append(functools.partial(deliver_at_once, self._ended.set))  # sleep sees an earlier end by itself

    def sleep(self, seconds: float | None = None) -> bool:
        """Sleep, but wake when the work must stop. Without seconds, sleep until then. Return held()."""
        end = math.inf if seconds is None else time.monotonic() + seconds
        while self.held() and (left := end - time.monotonic()) > 0:
            if self._holder.forked:  # nothing sets the event here, and its lock may have been held during the fork
                time.sleep(min(left, _CHILD_POLLS_EVERY))
            elif self._ended.wait(min(left, longest_wait())):
                break
        return self.held()
