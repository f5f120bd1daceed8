"""What callers pass in: scopes and options."""

import dataclasses
import logging
import math
import os
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypedDict

Json = dict[str, Any]
Path = str | os.PathLike[str]

_MAX_SCOPES = 256


@dataclasses.dataclass(frozen=True)
class Scope:
    """Selects every scope that matches all fields that are set. The candidate with the highest priority is elected."""

    id: str = ""
    _: dataclasses.KW_ONLY
    kind: str = ""
    namespace: str = ""
    labels: Mapping[str, str] = dataclasses.field(default_factory=dict)
    priority: int = 0

    def __post_init__(self) -> None:
        if not (self.id or self.kind or self.namespace or self.labels):
            raise ValueError("the scope is empty; give an id such as billing/eu, a kind, a namespace or labels")
        if None in (self.id, self.kind, self.namespace) and not self.id:
            logging.getLogger("leadership").warning("%r has a field that is None, and so matches any value of it", self)


class ClusterOptions(TypedDict, total=False):
    """How to reach the store or the cluster.

    store: The URL of a PostgreSQL, etcd or Redis. The default is OMNIRELAY_STORE.
        In tests, memory://NAME is a store that is private to this process.
    registry: The name of the registry in the store. The default is LEADERSHIP_REGISTRY.
    cluster: The cluster file. The default is OMNIRELAY_CLUSTER, else that of leaderd dev, else /etc/omnirelay/cluster.json.
    endpoints: The nodes' https://host:port addresses. The default is the cluster file's.
    ca, cert, cert_key: PEM files, by default the cluster file's. They are read again for each connection, so a renewal keeps
        the leases. While they are unusable, the last good ones stay in use. An expired certificate is logged and retried.
    bearer: A bearer token, or a function that returns one. Background threads call it for each request, so it should cache.
    token_file: A file that contains the bearer token, by default the cluster file's. It is read again for each request.
    """

    store: str
    registry: str
    cluster: Path
    endpoints: Sequence[str]
    ca: Path
    cert: Path
    cert_key: Path
    bearer: str | Callable[[], str]
    token_file: Path


class Options(ClusterOptions, total=False):
    """The options of every call that campaigns. Durations are in seconds.

    ttl: How long the session lasts without a keepalive. The default is 4, or the cluster's safe TTL if that is longer.
        In direct mode the limit is 60. A job there may set up to 600, and by default can get a longer lease
        (docs/build/direct.md).
    grace: How long work may take to return after it was told to stop. The scope is then released, although the work still
        runs. By default there is no limit: while the lease is renewed, the successor waits for the work.
    stop: Ends the call and tells its work to stop. A signal handler may set it.
    kind: The kind of a scope that is given as an id, if the access grant names one.
    member: The member id. The default is the credential's, and in direct mode the program's name.
    process: The name by which operators address this process. The default is OMNIRELAY_PROCESS, or else HOST-PID.
    labels: Describe the process, by default with its host and process id. The label zone names its zone.
    address: The address that is published in this process's tokens.
    weight: This process's relative share of balanced scopes, by default 1.
    witness: The socket of the witness, by default the host's, or "off".

    Jobs and locks with equal options share their sessions and connections. One background thread serves all of those calls,
    and each session uses three more. A slow keepalive takes up to two more threads and connections. With a TTL below 0.5 s,
    one of those connections is kept open in advance.
    """

    ttl: float
    grace: float | None
    stop: threading.Event | None
    kind: str
    member: str
    process: str
    labels: Mapping[str, str]
    address: str
    weight: int
    witness: Path


class LeadOptions(Options, total=False):
    """The options of a call that waits for one leadership.

    wait: If false, raise Busy while another process leads, and GaveUp if the scope, this process, its member or its zone is
        cordoned, or a limit is reached. The call still waits for an unreachable cluster.
    timeout: Raise GaveUp if the work has not begun by then. While the registry answers, the call waits up to 5 s more
        for a pending request, and still runs if that wins the scope. A scope that is won later is released in the background.
        With 0, the call tries once, for up to 5 s.
    """

    wait: bool
    timeout: float | None


class LockOptions(LeadOptions, total=False):
    """The options of lead.

    lock: True if the scope needs a leader only while somebody wants it. If this process dies inside the block, an undeclared
        scope then alerts for an hour, and not until it is led again or retired.
    """

    lock: bool


class JobOptions(LeadOptions, total=False):
    """The options of once and once_per.

    attempts: How many runs of the key may begin, among all processes. With 1, the key runs at most once.
    max_run_time: The work is told to stop after this time. Work that never sees that and returns still succeeds.
        Without a grace, the scope is released 30 s later.
    overdue_after: The job is reported as overdue after this time without a success.
    """

    attempts: int | None
    max_run_time: float | None
    overdue_after: float | None


def check_names(options: Mapping[str, object], known: type, *named: str) -> None:
    """Refuse a misspelled option, as Python does for a named parameter. The message also lists the caller's named parameters."""
    if unknown := options.keys() - known.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)!r}; use one of {', '.join(sorted([*known.__annotations__, *named]))}")


def seconds(name: str, value: object, least: float = 0, most: float = math.inf) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float) or not least <= value <= most:
        raise ValueError(f"invalid {name} {value!r}; use a number of seconds from {least:g} to {most:g}")
    return value


def scope_list(scopes: str | Scope | Iterable[str | Scope], kind: str) -> list[Scope]:
    given = [scopes] if isinstance(scopes, str | Scope) else list(scopes)
    if not 0 < len(given) <= _MAX_SCOPES:
        raise ValueError(f"got {len(given)} scopes; give 1 to {_MAX_SCOPES}, or select more by kind or labels")
    if not all(given):
        raise ValueError("the scope is empty; give an id such as billing/eu")
    return [scope if isinstance(scope, Scope) else Scope(scope, kind=kind) for scope in given]


def refuse_bare_decorator(scope: object) -> None:
    """Raise if lead was given the function in place of a scope. That function would never run."""
    if callable(scope):
        raise TypeError('lead needs a scope; write the decorator as @lead("SCOPE")')
