"""Leader election with fencing tokens.

    leadership.run("billing/eu", consume)               # one process at a time runs consume(lease)
    leadership.once("billing/migrate", "v42", migrate)  # one process runs migrate(lease) to success
    leadership.Shards("orders", 64).run(gained=load)    # the processes share the shards of a service

Give every call store=DATABASE_URL, or let it find a cluster.
leadership.aio has the same calls for asyncio, and leadership.guard has middleware that rejects former leaders.
"""

from ._errors import (
    Busy,
    GaveUp,
    HistoryLost,
    LeadershipError,
    LeaseEnded,
    Misrouted,
    NoAttemptsLeft,
    NotRecorded,
    Refused,
    StaleToken,
    Superseded,
)
from ._lease import Lease, Outcome
from ._migration import guard_sql
from ._options import ClusterOptions, JobOptions, LeadOptions, LockOptions, Options, Scope
from ._postgres import fenced
from ._shard_threads import Shards
from ._testing import close, end_lease
from ._threads import lead, leader, once, once_per, run, watch
from ._watch import Event, Leader

__all__ = [
    "Busy",
    "ClusterOptions",
    "Event",
    "GaveUp",
    "HistoryLost",
    "JobOptions",
    "LeadOptions",
    "Leader",
    "LeadershipError",
    "Lease",
    "LeaseEnded",
    "LockOptions",
    "Misrouted",
    "NoAttemptsLeft",
    "NotRecorded",
    "Options",
    "Outcome",
    "Refused",
    "Scope",
    "Shards",
    "StaleToken",
    "Superseded",
    "close",
    "end_lease",
    "fenced",
    "guard_sql",
    "lead",
    "leader",
    "once",
    "once_per",
    "run",
    "watch",
]
