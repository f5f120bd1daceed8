"""How long a call may outlast its timeout to finish its first try, a take that it has sent, or its release.

It may do so only while the registry keeps answering (internal/network/overtime). All times are in seconds.
"""

import math

from . import _clock

LATE_BY = 0.25  # that a call waits for a pending request after its cancellation, or after its timeout if the registry is silent
OVERTIME, SENDS_WITHIN = 5, 2  # the longest overtime, and the part of it in which a take may be sent
SILENCE = 0.4  # that the registry may take for its next answer; above a round trip of 300 ms, and below half a second

_ASK_WITHIN = 0.1


def patience_after(took: float) -> float:
    """Return how long to wait for the answer to a last request, given how long an earlier request took."""
    return min(max(1.5 * took, LATE_BY), SILENCE)


class Contact:
    """Knows whether a registry keeps answering. Any thread may use it."""

    def __init__(self, *, is_direct: bool = False) -> None:
        self._until = -math.inf
        # When the child process's latest answer is too old to give up on, as after a stall of this process.
        self._stale_at = -math.inf if is_direct else math.inf

    def told(self, remaining: float, asked: float) -> None:
        """Note an answer of the child process."""
        self.heard(remaining)
        self._stale_at = asked + _ASK_WITHIN

    def heard(self, remaining: float = SILENCE) -> None:
        self._until = max(_clock.now() + remaining, self._until)

    def connected(self, began: float) -> None:
        """A node that cannot serve completes handshakes too, so each step shows only how far away the next answer is."""
        self.heard(min(3 * (_clock.now() - began), SILENCE))

    def extend(self, least: float, limit: float) -> float:
        """Return when a wait ends unless the registry answers again."""
        if max(least, self._until, self._stale_at) <= _clock.now() < limit:
            self._stale_at = math.inf
            self.heard(_ASK_WITHIN)
        return max(least, min(self._until, limit))
