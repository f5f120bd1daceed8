"""The exceptions of the package."""


class LeadershipError(Exception):
    """The base class of the package's exceptions."""


class Refused(LeadershipError):
    """The cluster refused a request, and a retry would not help. code is one of those in docs/reference/errors.md."""

    def __init__(self, code: str, detail: str, field: str = "") -> None:
        super().__init__(code, detail, field)  # task queues and process pools rebuild an exception from its arguments
        self.code, self.detail, self.field = code, detail, field

    def __str__(self) -> str:
        return ": ".join(filter(None, (self.code, self.field, self.detail)))


class LeaseEnded(LeadershipError):
    """The work must stop, may have stopped early, or has outlasted its lock, because its leadership ended."""


class StaleToken(LeadershipError):
    """A guard refused a fencing token, because the scope has a newer leader. The work must stop."""

    def __init__(self, scope: str, fence: int, required: int) -> None:
        super().__init__(scope, fence, required)
        self.scope, self.fence, self.required = scope, fence, required

    def __str__(self) -> str:
        return f'stale leader of "{self.scope}": fence {self.fence}, at least {self.required} is required'


class Misrouted(LeadershipError):
    """The work was not run, because this process does not serve the key's shard. fence is 0 if the call named none."""

    def __init__(self, scope: str, fence: int = 0) -> None:
        super().__init__(scope, fence)
        self.scope, self.fence = scope, fence

    def __str__(self) -> str:
        if not self.scope:
            return "the call names no leadership: set leadership-to-scope and leadership-to-fence"
        if not self.fence:
            return f'"{self.scope}" is not served here: call its leader'
        return f'"{self.scope}" is not served here under fence {self.fence}: call its current leader'


class Busy(LeadershipError):
    """Another process leads the scope, and the caller passed wait=False."""


class GaveUp(LeadershipError):
    """The wait ended before the work began, or wait=False met a cordon or a limit. Another process may still be running it."""


class Superseded(LeadershipError):
    """The work was not run, because a later period of the job is waiting or has begun."""


class NoAttemptsLeft(LeadershipError):
    """The work was not run, because the key has used all of its attempts without a success."""


class HistoryLost(LeadershipError):
    """The work was not run, because the cluster forgot keys of the job during the wait. The key may have succeeded."""


class NotRecorded(LeadershipError):
    """The work succeeded, but the cluster did not confirm the record. The work may run again.

    The call tries for a minute, or in direct mode for the run's TTL if that is longer. It also fails if a later run has begun.
    """
