"""One piece of a job's work, and the cluster's verdict on it."""

import re
import time
from datetime import datetime

from ._errors import HistoryLost, NoAttemptsLeft, Refused, Superseded
from ._options import Json
from ._period import Period, key_of


class AlreadyDone(Exception):
    """The key has succeeded."""


def check_key(key: object) -> None:
    """Refuse a key whose text would be the same for different work, or would differ between processes."""
    if key is None or (not isinstance(key, str | Period) and re.search(r" at 0x[0-9a-fA-F]+>", str(key))):
        raise TypeError(f"the key must name the piece of work, such as v42, but it is a {type(key).__name__}")


class Key:
    def __init__(self, scope: str, work: str | Period, attempts: int | None) -> None:
        self._scope, self.forgotten = scope, 0
        self.runs = 0  # that this call has asked to begin
        self.period_start: datetime | None = None
        self.timer: Json | None = None  # set if a timer in local time can fire twice in the period
        self.fields: Json = {"scope": scope, **({"maxAttempts": attempts} if attempts else {})}
        if isinstance(work, Period):
            now = time.time()
            self.period_start, self.timer = work.current(now), work.local_timer(now)
            self.fields |= {"period": f"{work.length}s", "schedule": work.schedule}
        self.name = self.fields["key"] = key_of(self.period_start) if self.period_start else str(work)

    def accept(self, answer: Json) -> None:
        """Raise unless an answer says that the key is due. It can only end a wait; beginning the run is what allows it."""
        if answer["verdict"] != "due":
            raise self.error_of(answer["verdict"])
        self.fields["since"], self.forgotten = answer.get("revision", 0), answer.get("forgottenKeys", 0)

    def has_succeeded_in(self, job: Json, attempt: int) -> bool:
        """Report whether a job's history shows that the key has succeeded in this attempt, and not in a later one."""
        entries = [e for e in job["keys"] if e["key"] == self.name and bool(e["schedule"]) == bool(self.period_start)]
        return {(entry["state"], entry["attempts"]) for entry in entries} == {("succeeded", attempt)}

    def error_of(self, verdict: str) -> Exception:
        not_run = f"{self.name} of {self._scope} was not run"
        return {
            "completed": AlreadyDone(),
            "superseded": Superseded(f"{not_run}: a later period is waiting or has begun"),
            "exhausted": NoAttemptsLeft(f"{not_run}: it has used all of its attempts; see `omnirelay jobs forget`"),
            "uncertain": HistoryLost(f"{not_run}: the cluster forgot keys during the wait; check whether it has succeeded"),
            "retired": Refused("retiring", f"{not_run}: an administrator retired the scope during the wait"),
        }.get(verdict) or Refused("unsupported", f"{not_run}: unknown verdict {verdict[:40]!r}; upgrade this package")
