"""Decides when to leave a connection whose certificate was renewed, so that the nodes do not warn of the old one."""

import base64
import calendar
import http.client
import math
import random
import re
import ssl
import time
from typing import NamedTuple

from ._options import Path

_NOTICE = 7 * 86400  # seconds; nodes warn this early, or in the last quarter of a short lifetime
_CHECK_EVERY = 5  # seconds
_MAX_FILE = 1 << 20  # bytes
_TIME = rb"(?:\x17\x0d|\x18\x0f)(\d{2,4})(\d{10})Z"  # in DER; the standard library cannot parse a client's certificate


class Validity(NamedTuple):
    start: float
    end: float


def validity_of(path: Path | None) -> Validity | None:
    """Return the dates of the first certificate in a file, or None if it cannot be read."""
    try:
        with open(path or "", "rb") as file:
            der = base64.b64decode(file.read(_MAX_FILE).partition(b"-----BEGIN CERTIFICATE-----")[2].partition(b"-")[0])
        found = re.search(_TIME * 2, der)
        return Validity(_seconds(found[1], found[2]), _seconds(found[3], found[4])) if found else None
    except (OSError, ValueError):
        return None


def _seconds(year: bytes, rest: bytes) -> float:
    full_year = int(year) if len(year) == 4 else 1950 + (int(year) + 50) % 100
    return calendar.timegm((full_year, *(int(rest[i : i + 2]) for i in range(0, 10, 2))))


class DatedConnection(http.client.HTTPSConnection):
    """Knows the certificate of its handshake. That one is proven, so it is kept until shortly before the nodes would warn."""

    def __init__(self, host: str, port: int, context: ssl.SSLContext, path: Path | None, validity: Validity | None) -> None:
        super().__init__(host, port, context=context)
        self._path, self._end, self._check_at, self._outdated = path, math.inf, math.inf, False
        if validity:
            notice = min(_NOTICE, (validity.end - validity.start) / 4) * random.uniform(1.125, 1.25)  # not all hosts at once
            self._end, self._check_at = validity.end, max(validity.end - notice, time.time() + _CHECK_EVERY)

    def is_outdated(self) -> bool:
        if not self._outdated and (now := time.time()) >= self._check_at:
            self._check_at, current = now + _CHECK_EVERY, validity_of(self._path)
            self._outdated = current is not None and current.start <= now and current.end > self._end
        return self._outdated
