"""Keeps a slow HTTP client from delaying a successor, behind a guard or the gate of a set of shards."""

from typing import Protocol

CHECK_EVERY = 0.1  # seconds between a running request's checks for a successor

_RESPONSE_GRACE = 1  # seconds that a response may take after a successor has arrived


class Admission(Protocol):
    """A running request, for which a successor waits."""

    def overtaken(self) -> bool:
        """Report whether the request must end."""

    def close(self) -> None:
        """Note that the request has ended. It may be called again."""


class Stall:
    """Decides when to end a request that keeps a successor waiting for its client. Ask it every CHECK_EVERY seconds."""

    def __init__(self, admission: Admission) -> None:
        self._admission, self._waited = admission, 0.0

    def too_long(self, *, reading: bool, responding: bool) -> bool:
        if not (reading or responding) or not self._admission.overtaken():
            return False
        self._waited += CHECK_EVERY
        return reading or self._waited >= _RESPONSE_GRACE
