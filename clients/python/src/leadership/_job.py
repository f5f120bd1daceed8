"""The wait for one run of a job, and the record of its result (docs/build/jobs.md)."""

import contextlib
import math
import time
from collections.abc import Iterator
from datetime import datetime

from ._campaign import LONG_POLL
from ._completion import describe, is_clean_exit
from ._errors import Busy, HistoryLost, LeaseEnded, NoAttemptsLeft, NotRecorded, Refused, Superseded
from ._native import deliver
from ._nodes import Nodes, Overloaded, Unavailable, log
from ._options import JobOptions, Json, Scope, check_names, seconds
from ._period import Period, key_of
from ._state import Tenure
from ._turn import Turn

_POLL_EVERY = 0.25  # seconds
_NEW_FIELDS = ("schedule", "since", "maxRunTime", "overdueAfter")  # an older node runs a job correctly without them


class AlreadyDone(Exception):
    """The key has succeeded."""


class Job(Turn):
    def __init__(self, scope: str | Scope, work: str | Period, options: JobOptions) -> None:
        check_names(options, JobOptions)
        attempts, limit = options.get("attempts"), options.get("max_run_time")
        if attempts is not None and (type(attempts) is not int or not 0 < attempts < 2**31):
            raise ValueError(f"invalid attempts {attempts!r}; use a positive whole number, or None for no limit")
        self._limit = None if limit is None else seconds("max_run_time", limit, 0.001, 1e9)
        overdue = options.get("overdue_after")
        self._overdue = None if overdue is None else seconds("overdue_after", overdue, 1, 1e9)
        super().__init__(scope, options, is_job=True)
        self.campaign.standing = False
        self.period_start: datetime | None = None
        self._fields: Json = {"scope": self.scope, **({"maxAttempts": attempts} if attempts else {})}
        if isinstance(work, Period):
            self.period_start = work.current(time.time())
            self._fields |= {"period": f"{work.length}s", "schedule": work.schedule}
        self.key = self._fields["key"] = key_of(self.period_start) if self.period_start else str(work)
        self.attempt = self._forgotten = 0
        self._waiter = self.campaign.connect()

    def start(self) -> None:
        super().start()
        self.campaign.spawn(self._prepare)

    @contextlib.contextmanager
    def recording(self, tenure: Tenure) -> Iterator[None]:
        """Surround the work, and queue its result for the cluster."""
        try:
            yield
            if tenure.told:
                raise LeaseEnded(f"the work for {self.scope} was told to stop, so its key is not completed: {tenure.reason}")
        except BaseException as error:
            self._report(tenure, None if is_clean_exit(error) and not tenure.told else error)
            raise
        self._report(tenure, None)

    @contextlib.contextmanager
    def confirming(self) -> Iterator[None]:
        """Surround the whole call, and raise NotRecorded if it would otherwise pass for a recorded success."""
        try:
            yield
        except SystemExit as error:
            if self.tenure and not self.tenure.told and not self.campaign.forked and is_clean_exit(error):
                self._confirm()
            raise
        self._confirm()

    def _confirm(self) -> None:
        if objection := "a forked child cannot record it" if self.campaign.forked else self.campaign.objection:
            raise NotRecorded(f"{self.key} of {self.scope} succeeded, but may run again: {objection}")

    def _report(self, tenure: Tenure, error: BaseException | None) -> None:
        if not self.campaign.forked:
            outcome = {"succeeded": True} if error is None else {"succeeded": False, "error": describe(error)}
            with self.campaign.changing():
                self.campaign.result = {"scope": self.scope, "fenceToken": tenure.fence, **outcome}
                self.campaign.close(idle=True)

    def _take(self, now: float) -> Tenure | None:
        return self.tenure

    def _prepare(self) -> None:
        """Campaign while the key is due, and ask for permission to run it."""
        with contextlib.closing(self.campaign.connect(warns=True)) as nodes:
            if self.period_start:
                self.pause(self.period_start.timestamp() - time.time())
            while self.is_waiting() and not self._ask(nodes, 0):
                pass
            if self.is_waiting():
                self.campaign.spawn(self._watch)
            try:
                while isinstance(tenure := self.campaign.monitor.wait(self._next_tenure), Tenure):
                    if not self._begin(nodes, tenure):
                        self.campaign.give_back(tenure, failed=True)
            finally:
                self._waiter.abort()

    def _next_tenure(self) -> Tenure | bool:
        return not self.is_waiting() or self.campaign.next_tenure()

    def _watch(self) -> None:
        """End the wait as soon as the key must not run."""
        with contextlib.closing(self._waiter):
            while self.is_waiting():
                asked = time.monotonic()
                self._ask(self._waiter, LONG_POLL if self.waits else 0)  # a caller that will not wait must supersede nobody
                self.pause(asked + _POLL_EVERY - time.monotonic())

    def _ask(self, nodes: Nodes, wait: float) -> bool:
        """Ask whether the key is due, and report whether a node has answered."""
        try:
            answer = self._await_key(nodes, wait)
        except Unavailable as error:
            self.pause(LONG_POLL if isinstance(error, Overloaded) else 0)
            return False
        except Refused as refusal:
            self.decide(refusal)
            return True
        with self.campaign.changing():
            if self.campaign.state.working:  # the answer to begin decides, and this one may describe the caller's own run
                return True
            if answer["verdict"] != "due":
                self.decide(self._error_of(answer["verdict"]))
            elif answer.get("running") and not self.waits:
                self.decide(Busy(f"{answer['running']['memberId']} is running {answer['running']['key']} of {self.scope}"))
            else:
                self._fields["since"], self._forgotten = answer.get("revision", 0), answer.get("forgottenKeys", 0)
                self.campaign.standing |= not answer.get("crowded")
        return True

    def _await_key(self, nodes: Nodes, wait: float) -> Json:
        try:
            return nodes.post("/control/jobs/await", {**self._fields, **({"wait": f"{wait}s"} if wait else {})}, wait)
        except Refused as refusal:
            if refusal.code != "unsupported" and refusal.field != "path":
                raise
        if "maxAttempts" in self._fields:
            raise Refused("unsupported", "this cluster cannot limit attempts yet; upgrade all of its nodes to release 0.4")
        jobs = nodes.get("/control/jobs", scope=self.scope, linearizable="true")["jobs"]
        return {"verdict": "completed" if any(self.key in job["completedKeys"] for job in jobs) else "due"}

    def _begin(self, nodes: Nodes, tenure: Tenure) -> bool:
        """Hand the leadership to the caller if the cluster lets the key run."""
        times = {"maxRunTime": self._limit, "overdueAfter": self._overdue}
        request = {
            **self._fields,
            "fenceToken": tenure.fence,
            **{name: f"{value:.3f}s" for name, value in times.items() if value},
        }
        try:
            path = f"/control/sessions/{tenure.session.id}/begin"
            answer = nodes.command(path, request, lambda: bool(tenure.reason), optional=_NEW_FIELDS)
        except Unavailable:
            return False
        except Refused as refusal:
            if refusal.code not in ("not-leader", "session-ended", "not-found"):
                self.decide(refusal)
            return False
        with self.campaign.changing() as now:
            if answer["completed"]:
                self.decide(self._error_of(answer.get("verdict") or "completed"))
            elif self.campaign.state.holds(tenure, now):
                tenure.deadline, self.attempt = now + (self._limit or math.inf), answer.get("attempts", 0)
                self.tenure = tenure
        if self.tenure and self._forgotten and self.attempt == 1 and not self.period_start:
            message = "the cluster has forgotten old keys of %s; if %s is one of them, it runs again"
            deliver(log.warning, message, self.scope, self.key)
        if self.tenure and self._overdue and not answer.get("traced"):
            deliver(log.warning, "overdue_after of %s is ignored; upgrade all nodes to release 0.5", self.scope)
        return self.tenure is not None

    def _error_of(self, verdict: str) -> Exception:
        not_run = f"{self.key} of {self.scope} was not run"
        return {
            "completed": AlreadyDone(),
            "superseded": Superseded(f"{not_run}: a later period is waiting or has begun"),
            "exhausted": NoAttemptsLeft(f"{not_run}: it has used all of its attempts; see `omnirelay jobs forget`"),
            "uncertain": HistoryLost(f"{not_run}: the cluster forgot keys during the wait; check whether it has succeeded"),
            "retired": Refused("retiring", f"{not_run}: an administrator retired the scope during the wait"),
        }.get(verdict) or Refused("unsupported", f"{not_run}: unknown verdict {verdict[:40]!r}; upgrade this package")
