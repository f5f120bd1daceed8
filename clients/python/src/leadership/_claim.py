"""What one call has in the registry: a slot in a session, a candidacy, a leadership and a run. It runs in the pool's loop."""

import contextlib
import json

from . import _clock
from ._call import Call
from ._campaign import SESSION_IS_OVER
from ._errors import Refused
from ._loop import Condition, until
from ._nodes import Command, Unavailable
from ._options import Json
from ._pool import Offer
from ._shared_session import UNSTARTED, SharedSession, Slot
from ._state import Session

_MIN_SIZE = 64  # bytes of a session's room
_RETRY_AFTER = 1  # seconds


class Claim:
    def __init__(self, call: Call) -> None:
        self._call, self._pool, self.link = call, call.pool, call.pool.link()
        self._size = max(_MIN_SIZE, len(json.dumps(list(call.stand["selector"].values()))))
        self.slot: Slot | None = None

    def session_fields(self, base: int) -> Json:
        """Return the fields of TakeRun that describe the caller's sessions."""
        opening = {**self._pool.identity.request, "stands": [], "base": base, "requestId": self._pool.opening}
        return {"open": opening, "sessions": [shared.id for shared in self._pool.usable(self._size)]}

    async def take(self, request: Json, give_up: Condition) -> Json:
        """Ask for the scope. If the answer is run, the call has a slot."""
        pool, link, answer = self._pool, self.link, {}
        offer = pool.offers[self._call.scope] = Offer(self._call.scope, self._size, request.get("open", {}).get("requestId", ""))
        command = Command(request, pool.new_id())

        def offer_sessions() -> None:  # for each attempt, so that no run begins under a lease that has lapsed meanwhile
            command.body["sessions"] = [offer.include(shared) for shared in pool.usable(0 if offer.sessions else self._size)]

        try:
            if not pool.sessions:
                pool.identity.witness.connect()
            link.before_sending = offer_sessions
            answer = await pool.batches.take(link, command, give_up)
            link.steer()
            if opened := answer.get("session"):
                shared = pool.session_of(opened, link, offer.opening)
                if answer["next"] == "run":
                    self._occupy(shared, self._call.scope, answer)
            return answer
        finally:
            link.before_sending = bool
            del pool.offers[offer.scope]
            offer.end(in_doubt=link.in_doubt and not answer)
            if answer.get("next", "take") == "take":  # it may have opened a session that is of no use
                pool.spend_opening(offer.opening)

    def _occupy(self, shared: SharedSession, scope: str, taken: Json | None = None) -> Slot:
        call = self._call
        own = call.state.session = Session(shared.id, 0, shared.state.session.interval, ended=self._pool.is_too_short(shared))
        slot = self.slot = Slot(call, shared, scope, call.stand, self._size, own)
        if taken:
            slot.fence, slot.has_run = taken["fenceToken"], bool(call.key)
            own.cursor = max(taken["revision"], taken["session"]["revision"])
            if grant := taken.get("grant"):
                own.has_view, own.grants = True, {scope: grant}
        if self._pool.is_direct:  # a long lease is meant to outlast an outage of the store
            call.record_within = max(call.record_within, shared.granted_ttl)
        shared.add(slot)
        return slot

    async def join(self, scope: str, give_up: Condition) -> Slot:
        """Take a slot in a session, which is opened if necessary. A candidate must not have a job's long lease."""
        pool = self._pool
        while not give_up():
            for shared in pool.usable(self._size):
                if not scope or shared.granted_ttl == round(pool.identity.ttl, 3):
                    return self._occupy(shared, scope)
            if not pool.is_opening:
                slot = self._occupy(await pool.open_session(self.link, [self._call.stand] if scope else [], give_up), scope)
                slot.stands = bool(scope)
                return slot
            await until(lambda: not pool.is_opening or give_up())
        raise Unavailable("no session was opened in time")

    async def stand(self, slot: Slot, give_up: Condition) -> None:
        if slot.stands:
            return
        request = {**self._call.stand, "base": slot.shared.state.session.cursor}
        try:
            await slot.shared.command(self.link, "stand", request, lambda: slot.session.ended or give_up())
            slot.stands = True
        except Refused as refusal:
            if refusal.code not in SESSION_IS_OVER:
                raise
        finally:
            if self.link.in_doubt and not slot.stands:
                slot.stands = True
                slot.shared.retire()

    async def report_stuck_work(self, slot: Slot, give_up: Condition) -> None:
        """Make the registry request a handover, which operators see. Only the withdrawal of a candidacy can do that."""
        with contextlib.suppress(Unavailable, Refused):
            await self.stand(slot, give_up)
        if slot.stands:
            request = {"selector": self._call.stand["selector"], "drain": True, "base": slot.shared.state.session.cursor}
            with contextlib.suppress(Unavailable, Refused):  # the release then withdraws
                await slot.shared.command(self.link, "withdraw", request, give_up)
                slot.stands = False

    async def release(self) -> None:
        """Give up the slot. A run whose work has not begun gets its attempt back."""
        if (slot := self.slot) and slot.has_run and not self._call.has_begun:
            await self.report(slot.fence, UNSTARTED)
        elif slot:
            slot.shared.begin_release(slot, {})
            is_late, soon = self._pool.patience(self._call.record_within), _clock.now() + _RETRY_AFTER
            with contextlib.suppress(Unavailable, Refused):  # the session does it later, or closes
                await self._vacate(slot, None, lambda: is_late() or (slot.shared.state.session.ended and _clock.now() >= soon))

    async def report(self, fence: int, result: Json) -> str:
        """Record a result and release the scope. Return why that has failed, or "". Any session of the member can do it."""
        give_up, outcome = (
            self._pool.patience(self._call.record_within),
            {"scope": self._call.scope, "fenceToken": fence, **result},
        )
        if self.slot and self.slot.fence == fence:
            self.slot.shared.begin_release(self.slot, result)
        while not give_up():
            slot = self.slot
            try:
                await self._vacate(slot := slot or await self.join("", give_up), outcome, give_up)
                return ""
            except Unavailable:
                if not result["succeeded"]:  # the run counts as interrupted
                    break
                await until(give_up, _clock.now() + _RETRY_AFTER)
            except Refused as refusal:
                if not slot or not (refusal.code in SESSION_IS_OVER or (slot.scope and slot.shared.state.session.ended)):
                    may_be_recorded = result["succeeded"] and refusal.code == "not-leader"
                    return "" if may_be_recorded and await self._was_recorded(give_up) else str(refusal)
        return self.link.limit or "no node answered in time"

    async def _was_recorded(self, give_up: Condition) -> bool:
        """Ask the history whether an earlier request has recorded the success, as a shared one does even if it is refused.

        The registry confirms a repeated result only until a later run of the scope has succeeded.
        """
        call = self._call
        while call.key and call.permit and not give_up():
            try:
                answer = await self.link.get("/control/jobs", give_up, scope=call.scope, linearizable="true")
                return any(call.key.has_succeeded_in(job, call.permit.get("attempts", 0)) for job in answer["jobs"])
            except Unavailable:
                await until(give_up, _clock.now() + _RETRY_AFTER)
            except Refused:
                break
        return False

    async def _vacate(self, slot: Slot, outcome: Json | None, give_up: Condition) -> None:
        """Withdraw first, so that the session is not elected again."""
        shared = slot.shared
        try:
            if slot.stands:
                with contextlib.suppress(Refused):  # it has no candidacy, or the session has ended
                    request = {"selector": self._call.stand["selector"], "base": shared.state.session.cursor}
                    await shared.command(self.link, "withdraw", request, give_up)
                slot.stands = False
            slot.session.ended = True
            if outcome or slot.fence:
                request = {"finished": [outcome]} if outcome else {"givenUp": [{"scope": slot.scope, "fenceToken": slot.fence}]}
                # The result of a leadership that has ended may be refused, and would then cost the others a second request.
                may_share = bool(slot.session.grants) and not shared.state.session.ended
                await shared.command(self.link, "resign", request, give_up, may_share=may_share)
        finally:
            if slot.stands:
                shared.retire()
            self.slot, slot.session.ended = None, True
            shared.remove(slot)
