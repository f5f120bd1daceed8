"""Decides when to leave a connection whose certificate was renewed, so that the nodes do not warn of the old one."""

import calendar
import contextlib
import http.client
import logging
import math
import random
import re
import ssl
import time
from collections.abc import Callable
from typing import NamedTuple

from . import _clock, _native
from ._input_files import content_of, first_certificate
from ._options import Path

log = logging.getLogger("leadership")

TRIAL_TIMEOUT = 5  # seconds for each step of a connection that shows whether a node accepts a renewed certificate
_LONGEST_PAUSE = 60  # seconds between trials
_ACCEPTED_FOR = 600  # seconds
_WARN_EVERY = 3600  # seconds
_REFUSED = (
    "cannot connect with the renewed certificate; keeping the open connections and retrying; "
    "make the nodes accept it before the old one expires: %s"
)
_NOTICE = 7 * 86400  # seconds; nodes warn this early, or in the last quarter of a short lifetime
_CHECK_EVERY = 5  # seconds
_TIME = rb"(?:\x17\x0d|\x18\x0f)(\d{2,4})(\d{10})Z"  # in DER; the standard library cannot parse a client's certificate


class Validity(NamedTuple):
    start: float
    end: float


def validity_of(path: Path | None) -> Validity | None:
    """Return the dates of the first certificate in a file, or None if it cannot be read."""
    try:
        found = re.search(_TIME * 2, first_certificate(content_of(path or "")))
        return Validity(_seconds(found[1], found[2]), _seconds(found[3], found[4])) if found else None
    except (OSError, ValueError):
        return None


def _seconds(year: bytes, rest: bytes) -> float:
    full_year = int(year) if len(year) == 4 else 1950 + (int(year) + 50) % 100
    return calendar.timegm((full_year, *(int(rest[i : i + 2]) for i in range(0, 10, 2))))


class _Trials:
    """The attempts to connect to one node with one renewed certificate. A race between threads costs at most another attempt."""

    def __init__(self, validity: Validity) -> None:
        self.validity, self._pause = validity, TRIAL_TIMEOUT
        self._next = self._accepted_until = self._quiet_until = -math.inf

    def have_passed(self, attempt: Callable[[], None]) -> bool:
        """Report whether the node has recently accepted the certificate. If not, start an attempt when one is due."""
        if (now := _clock.now()) < self._accepted_until:
            return True
        if now >= self._next:
            self._next, self._pause = now + self._pause, min(2 * self._pause, _LONGEST_PAUSE)
            with contextlib.suppress(RuntimeError):  # Python starts no threads while it exits
                _native.start(lambda: self._run(attempt))
        return False

    def _run(self, attempt: Callable[[], None]) -> None:
        try:
            attempt()
            self._accepted_until = _clock.now() + _ACCEPTED_FOR
        except Exception as error:  # the program's bearer function may raise anything
            if _clock.now() >= self._quiet_until:
                self._quiet_until = _clock.now() + _WARN_EVERY
                _native.deliver(log.warning, _REFUSED, error)


_trials: dict[tuple[Path | None, str, int], _Trials] = {}  # by certificate file and node, so that all connections share them


class DatedConnection(http.client.HTTPSConnection):
    """Knows the certificate of its handshake. That one is proven, so it is kept until shortly before the nodes would warn.

    Even then it is kept until trial, which connects to the same node with the current files, has raised no error.
    """

    def __init__(
        self,
        host: str,
        port: int,
        context: ssl.SSLContext,
        path: Path | None,
        validity: Validity | None,
        trial: Callable[[], None],
    ) -> None:
        super().__init__(host, port, context=context)
        self._path, self._trial, self._end, self._check_at = path, trial, math.inf, math.inf
        self._renewed: Validity | None = None
        if validity:
            notice = min(_NOTICE, (validity.end - validity.start) / 4) * random.uniform(1.125, 1.25)  # not all hosts at once
            self._end, self._check_at = validity.end, max(validity.end - notice, time.time() + _CHECK_EVERY)

    def is_outdated(self) -> bool:
        if (now := time.time()) >= self._check_at:
            self._check_at, current = now + _CHECK_EVERY, validity_of(self._path)
            self._renewed = current if current and current.start <= now and current.end > self._end else None
        if not self._renewed:
            return False
        key = self._path, self.host, self.port
        if not (trials := _trials.get(key)) or trials.validity != self._renewed:
            if validity_of(self._path) != self._renewed:  # the file has changed again
                return False
            trials = _trials[key] = _Trials(self._renewed)
        return trials.have_passed(self._trial)
