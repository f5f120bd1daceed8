"""What jobs and locks need only for nodes and children before 0.7. It answers as a current node would. Add nothing here."""

import contextlib
import math
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from . import _clock
from ._errors import Refused
from ._key import Key
from ._link import Link
from ._loop import Condition
from ._options import Json

OF_BEGIN = ("schedule", "since", "maxRunTime", "overdueAfter")  # fields without which an older node runs a job correctly

_ASK_AGAIN = 60  # seconds


def _is_unsupported(refusal: Refused) -> bool:
    """Report whether a node, or the protocol that the cluster runs, is too old for a call."""
    return refusal.code == "unsupported" or refusal.field == "path"


class Asker(NamedTuple):
    """A session that waits for a scope."""

    link: Link
    give_up: Condition
    scope: str
    member: str
    session: int

    async def read(self, what: str, **query: str) -> Json:
        return await self.link.get(f"/control/{what}", self.give_up, **{"linearizable": "true", **query})


class OldNodes:
    """Each method tries the current request first, unless a node has just refused one."""

    def __init__(self, is_direct: bool) -> None:
        self._is_direct, self._met = is_direct, -math.inf

    async def take(self, request: Json, send: Callable[[Json], Awaitable[Json]], ask: Callable[[], Awaitable[Json]]) -> Json:
        if _clock.now() >= self._met + _ASK_AGAIN:
            try:
                return await send(request)
            except Refused as refusal:
                if not (_is_unsupported(refusal) or refusal.field in ("shareSession", "lock")):
                    raise
                self._met = _clock.now()
        if request.get("lock"):
            return {"next": "campaign"}
        omitted = ("shareSession",) if self._is_direct else ("shareSession", "open")  # a cluster's new session would campaign
        try:
            answer = await send({name: value for name, value in request.items() if name not in omitted})
            is_barred = request["noWait"] and answer.get("obstacle", {}).get("kind") == "cordoned"
            return {**answer, "next": "stop"} if is_barred else answer
        except Refused as refusal:
            if not _is_unsupported(refusal):
                raise
        answer = await ask()  # before 0.6
        if request["noWait"] and (run := answer.get("running")):
            return {**answer, "next": "stop", "obstacle": {"kind": "led", "detail": f"{run['memberId']} is running {run['key']}"}}
        return {**answer, "next": "watch" if answer.get("crowded") else "campaign"}

    async def explain(self, asker: Asker, linearizable: bool) -> Json:
        if _clock.now() >= self._met + _ASK_AGAIN:
            try:
                query = {"scope": asker.scope, "session": str(asker.session), "linearizable": str(linearizable).lower()}
                return await asker.read("waiting", **query)
            except Refused as refusal:
                if refusal.field != "path":
                    raise
                self._met = _clock.now()
        if leader := await _other_leader(asker, linearizable):
            return {"stop": True, "reason": {"kind": "led", "detail": leader}}
        cordon = await _cordon(asker)
        return {"stop": True, "reason": {"kind": "cordoned", "detail": cordon}} if cordon else {}


async def ask_key(link: Link, key: Key | None, wait: float, give_up: Condition) -> Json:
    """Return the answer to AwaitKey. Before protocol 5, there is only the list of completed keys."""
    assert key
    try:
        return await link.send(
            "/control/jobs/await", {**key.fields, **({"wait": f"{wait}s"} if wait >= 1 else {})}, give_up, wait
        )
    except Refused as refusal:
        if not _is_unsupported(refusal):
            raise
    if "maxAttempts" in key.fields:
        raise Refused("unsupported", "this cluster cannot limit attempts yet; upgrade all of its nodes to release 0.4")
    jobs = (await link.get("/control/jobs", give_up, scope=key.fields["scope"], linearizable="true"))["jobs"]
    return {"verdict": "completed" if any(key.name in job["completedKeys"] for job in jobs) else "due"}


def without_unstarted(resignation: Json, refusal: Refused) -> Json | None:
    """Return a plain release in place of one that gives an attempt back, if that is what the node has refused."""
    if not (refusal.code == "invalid" and any(outcome.get("unstarted") for outcome in resignation.get("finished", ()))):
        return None
    claims = [{"scope": outcome["scope"], "fenceToken": outcome["fenceToken"]} for outcome in resignation["finished"]]
    return {"givenUp": claims, "rests": resignation.get("rests", [])}


async def _other_leader(asker: Asker, linearizable: bool) -> str | None:
    for token in (await asker.read("leaders", scope=asker.scope, linearizable=str(linearizable).lower()))["tokens"]:
        if linearizable and token["leaderId"] == asker.member:  # tokens do not name their session
            sessions = (await asker.read("sessions", memberId=asker.member))["sessions"]
            if not any(session["id"] != asker.session and asker.scope in session["leads"] for session in sessions):
                continue
        leader = "/".join(filter(None, (token["leaderId"], token.get("process"))))
        return f"it is led by {leader} under fence {token['fenceToken']}"
    return None


async def _cordon(asker: Asker) -> str | None:
    member = asker.member
    with contextlib.suppress(Refused):  # nodes before 0.5 cordon no scopes
        if (await asker.read("scopes/cordons", scope=asker.scope)).get("cordons"):
            return f"the scope {asker.scope} is cordoned"
    with contextlib.suppress(Refused):
        try:
            processes = (await asker.read("processes", memberId=member)).get("processes", [])
        except Refused:  # nodes before 0.4 list no processes, and cordon only members
            cordoned = (await asker.read("sessions", memberId=member)).get("cordoned", [])
            return f"the member {member} is cordoned" if member in cordoned else None
        for process in processes:
            if process["session"] == asker.session:
                return {
                    "cordoned": f"the process {process['name']} or its member {member} is cordoned",
                    "zone-drained": f"the zone of the process {process['name']} is cordoned or drained",
                }.get(process["ineligible"])
    return None
