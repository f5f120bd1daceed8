"""The decisions of a guard. Headers, codes and problem documents are those of the Go package adapters/fence."""

import dataclasses
import json
import re
from collections.abc import Callable

from . import _clock
from ._marks import Admission, Marks, Stale
from ._nodes import log
from ._options import Path, seconds

RETRY_EVERY = 0.01  # seconds between a successor's attempts to enter

_MAX_FENCE = 2**53 - 1
_NUMBER = "[1-9][0-9]{0,15}", f"a number from 1 to {_MAX_FENCE}"
_SYNTAX = {
    "leadership-scope": ("[A-Za-z0-9._/-]{1,256}", "a scope id such as billing/eu"),
    "leadership-fence": _NUMBER,
    "leadership-term": _NUMBER,
    "leadership-leader": ("[A-Za-z0-9._-]{1,128}", "a member id"),
}
_VERDICTS = {
    "stale-token": (409, "The leader was replaced"),
    "authority-missing": (428, "Only a leader may do this"),
    "authority-invalid": (400, "The authority is malformed"),
    "scope-mismatch": (403, "The caller leads another scope"),
    "guard-not-ready": (503, "The guard is not ready"),
}


@dataclasses.dataclass(frozen=True)
class Authority:
    """The leadership under which a guard has admitted a request."""

    scope: str
    fence: int


class Rejection(Exception):
    """The response to a request that is not admitted."""

    def __init__(self, code: str, detail: str, **fields: object) -> None:
        self.status, title = _VERDICTS[code]
        problem = {"type": f"urn:omnirelay:problem:{code}", "title": title, "status": self.status, "code": code, "detail": detail}
        self.body = json.dumps(problem | fields).encode()
        self.headers = [
            ("content-type", "application/problem+json"),
            ("content-length", str(len(self.body))),
            ("cache-control", "no-store"),
            ("x-content-type-options", "nosniff"),
            *([("retry-after", "1")] if self.status == 503 else []),
        ]


def read_authority(header: Callable[[str], str], scope: str) -> Authority:
    """Return what a request for scope claims. header joins repeated values with commas, which makes them invalid."""
    for name, (pattern, wanted) in _SYNTAX.items():
        value = header(name)
        if value and (not re.fullmatch(pattern, value) or (pattern == _NUMBER[0] and int(value) > _MAX_FENCE)):
            raise Rejection("authority-invalid", f"invalid {name} {value[:40]!r}; send {wanted}, once", field=name)
    for name in "leadership-scope", "leadership-fence":
        if not header(name):
            raise Rejection("authority-missing", f"{name} is missing; send the headers of the lease", field=name)
    if (claimed := header("leadership-scope")) != scope:
        raise Rejection("scope-mismatch", f"the caller leads {claimed}, but the request acts on {scope[:256]!r}")
    return Authority(scope, int(header("leadership-fence")))


def stale_token(authority: Authority, required: int) -> Rejection:
    detail = f"fencing token {authority.fence} of {authority.scope} is stale; at least {required} is required"
    return Rejection("stale-token", detail, scope=authority.scope, fence=authority.fence, required=required)


class Gate:
    def __init__(self, marks: Path, patience: float) -> None:
        self.patience = seconds("patience", patience)
        self._marks = Marks(marks)

    def try_enter(self, authority: Authority, arrived: float) -> Admission | None:
        """Return an admission, or None if the caller should try again shortly."""
        scope, fence = authority.scope, authority.fence
        try:
            admission = self._marks.admit(scope, fence)
        except Stale as stale:
            raise stale_token(authority, stale.required) from None
        except OSError as error:
            log.error("cannot read or save the high-water mark of %s: %s", scope, error)
            raise Rejection("guard-not-ready", "the high-water mark cannot be read or saved; see the server's log") from None
        if not admission and _clock.now() - arrived >= self.patience:
            raise Rejection("guard-not-ready", f"a request of the previous leader of {scope} is still running; retry")
        return admission
