"""Shows operators the work of run that does not stop, by making the registry request a handover of its scope.

Only the withdrawal of a candidacy can do that, and it concerns every scope that its selector matches. So the member campaigns
for the one scope first (docs/build/members.md).
"""

import contextlib
import weakref

from . import _clock, _native
from ._errors import Refused
from ._holder import Holder
from ._identity import Identity
from ._nodes import Nodes, Unavailable
from ._options import Json
from ._state import Session, Tenure

_TIMEOUT, _RETRY_AFTER = 5, 1  # seconds


class StuckWork:
    """Reports one scope at a time, in a thread of its own, so that no release waits for a report."""

    def __init__(self, holder: Holder, identity: Identity) -> None:
        self._holder, self._cluster, self._stands = holder, identity.cluster, identity.request["stands"]
        self._reported: weakref.WeakSet[Tenure] = weakref.WeakSet()

    def tick(self) -> None:
        """Start the next report, if one is due. The caller holds the lock."""
        state = self._holder.state
        due = (tenure for tenure in state.working.values() if state.must_report(tenure) and tenure not in self._reported)
        if not state.reporting and (tenure := next(due, None)):
            token = tenure.session.grants[tenure.scope]["token"]
            with contextlib.suppress(RuntimeError):  # Python starts no threads while it exits
                _native.start(lambda: self._report(tenure.session, token))
                self._reported.add(tenure)
                state.reporting = tenure.scope

    def _report(self, session: Session, token: Json) -> None:
        try:
            matching = [stand for stand in reversed(self._stands) if _selects(stand["selector"], token)]
            if stand := max(matching, key=lambda stand: bool(stand["selector"]["id"]), default=None):
                with contextlib.closing(Nodes(self._cluster, _TIMEOUT, warns=False)) as nodes:
                    self._drain(nodes, session, stand, token["scope"])
        finally:
            with self._holder.monitor.lock:
                self._holder.state.reporting = ""
                self._holder.monitor.notify()

    def _drain(self, nodes: Nodes, session: Session, stand: Json, scope: str) -> None:
        def send(verb: str, body: Json) -> bool:
            path, request = f"/control/sessions/{session.id}/{verb}", {**body, "base": session.cursor}
            with contextlib.suppress(Unavailable, Refused):
                return bool(nodes.command(path, request, lambda: session.ended or bool(nodes.limit)))
            return False

        selector = {**stand["selector"], "id": scope}
        is_own = selector == stand["selector"]
        if not is_own:
            send("stand", {**stand, "selector": selector})
        send("withdraw", {"selector": selector, "drain": True})
        while is_own and not (session.ended or self._holder.state.stopping or send("stand", stand)):
            self._pause(session, _clock.now() + _RETRY_AFTER)

    def _pause(self, session: Session, until: float) -> None:
        self._holder.monitor.wait(lambda: session.ended or _clock.now() >= until, lambda: until)


def _selects(selector: Json, token: Json) -> bool:
    labels = token.get("labels", {})
    actual = {"id": token["scope"], "kind": token.get("scopeKind"), "namespace": labels.get("namespace")}
    has_fields = all(not selector[name] or selector[name] == value for name, value in actual.items())
    return has_fields and selector["labels"].items() <= labels.items()
