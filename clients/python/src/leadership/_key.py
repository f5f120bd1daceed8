"""One piece of a job's work, and the cluster's verdict on it."""

import re
import time
from datetime import datetime

from ._errors import HistoryLost, NoAttemptsLeft, Refused, Superseded
from ._nodes import Nodes
from ._options import Json
from ._period import Period, key_of


class AlreadyDone(Exception):
    """The key has succeeded."""


def is_unsupported(refusal: Refused) -> bool:
    """Report whether a node, or the protocol that the cluster runs, is too old for a call."""
    return refusal.code == "unsupported" or refusal.field == "path"


def check_key(key: object) -> None:
    """Refuse a key whose text would be the same for different work, or would differ between processes."""
    if key is None or (not isinstance(key, str | Period) and re.search(r" at 0x[0-9a-fA-F]+>", str(key))):
        raise TypeError(f"the key must name the piece of work, such as v42, but it is a {type(key).__name__}")


class Key:
    def __init__(self, scope: str, work: str | Period, attempts: int | None) -> None:
        self._scope, self.forgotten = scope, 0
        self.period_start: datetime | None = None
        self.fields: Json = {"scope": scope, **({"maxAttempts": attempts} if attempts else {})}
        if isinstance(work, Period):
            self.period_start = work.current(time.time())
            self.fields |= {"period": f"{work.length}s", "schedule": work.schedule}
        self.name = self.fields["key"] = key_of(self.period_start) if self.period_start else str(work)

    def ask(self, nodes: Nodes, wait: float) -> Json:
        """Return the answer to AwaitKey. It can only end a wait; beginning the run is what allows it."""
        try:
            return nodes.post("/control/jobs/await", {**self.fields, **({"wait": f"{wait}s"} if wait else {})}, wait)
        except Refused as refusal:
            if not is_unsupported(refusal):
                raise
        if "maxAttempts" in self.fields:
            raise Refused("unsupported", "this cluster cannot limit attempts yet; upgrade all of its nodes to release 0.4")
        jobs = nodes.get("/control/jobs", scope=self._scope, linearizable="true")["jobs"]
        return {"verdict": "completed" if any(self.name in job["completedKeys"] for job in jobs) else "due"}

    def note_due(self, answer: Json) -> None:
        self.fields["since"], self.forgotten = answer.get("revision", 0), answer.get("forgottenKeys", 0)

    def error_of(self, verdict: str) -> Exception:
        not_run = f"{self.name} of {self._scope} was not run"
        return {
            "completed": AlreadyDone(),
            "superseded": Superseded(f"{not_run}: a later period is waiting or has begun"),
            "exhausted": NoAttemptsLeft(f"{not_run}: it has used all of its attempts; see `omnirelay jobs forget`"),
            "uncertain": HistoryLost(f"{not_run}: the cluster forgot keys during the wait; check whether it has succeeded"),
            "retired": Refused("retiring", f"{not_run}: an administrator retired the scope during the wait"),
        }.get(verdict) or Refused("unsupported", f"{not_run}: unknown verdict {verdict[:40]!r}; upgrade this package")
