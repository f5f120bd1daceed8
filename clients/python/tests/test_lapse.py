"""How the audit trail records work that stops because its lease was not renewed."""

from .support import LONG_TTL, ClusterCase, until

# The work moves the clock into the end of its lease, while the registry still holds the session.
PROGRAM = f"""
import contextlib, sys, threading, leadership
from leadership import _clock
call, scope = sys.argv[1:]
stop, real = threading.Event(), _clock.now

def work(lease):
    stop.set()
    _clock.now = lambda: real() + 0.85 * {LONG_TTL}
    lease.check()

with contextlib.suppress(leadership.LeaseEnded):
    if call == "run":
        leadership.run(scope, work, ttl={LONG_TTL}, stop=stop)
    elif call == "once":
        leadership.once(scope, "k", work, ttl={LONG_TTL})
    else:
        with leadership.lead(scope, ttl={LONG_TTL}) as lease:
            work(lease)
input()
"""

# The first release is lost, and the lease lapses meanwhile.
LATE_RELEASE = f"""
import contextlib, sys, leadership
from leadership import _clock, _link, _nodes
real, command = _clock.now, _link.Link.command

async def losing(self, path, *rest):
    if path.endswith("/resign") and _clock.now is real:
        _clock.now = lambda: real() + 0.85 * {LONG_TTL}
        raise _nodes.Unavailable("lost")
    return await command(self, path, *rest)
_link.Link.command = losing

call, scope = sys.argv[1:]
with contextlib.suppress(ZeroDivisionError):
    if call == "once":
        leadership.once(scope, "k", lambda lease: 1 / 0, ttl={LONG_TTL})
    else:
        with leadership.lead(scope, ttl={LONG_TTL}):
            pass
input()
"""


class LapseTest(ClusterCase):
    def end_of(self, call: str) -> str:
        scope = f"{self.scope}/{call}"
        self.python(PROGRAM, call, scope)
        return self.recorded_end(scope)

    def recorded_end(self, scope: str) -> str:
        def ends() -> list[str]:
            records = self.cluster.call(f"audit?scope={scope}")["records"]
            return [f"{r['kind']} {r['reason']}" for r in records if r["kind"] in ("EXPIRED", "STEPPED_DOWN")]

        return until(ends, "the end of the leadership")[0]

    def test_a_lapse_is_recorded_as_an_expiry(self) -> None:
        for call in "run", "once", "lead":
            self.assertEqual(self.end_of(call), "EXPIRED lease-lapsed", call)

    def test_work_that_ended_in_time_is_released_in_order_although_the_lease_lapses_first(self) -> None:
        for call, result in ("lead", None), ("once", "failed"):
            self.python(LATE_RELEASE, call, scope := f"{self.scope}/{call}")
            self.assertEqual(self.recorded_end(scope), "STEPPED_DOWN resigned", call)
            self.assertEqual(self.last_run(scope).get("result"), result)
