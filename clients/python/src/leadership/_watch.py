"""Reads who leads, once or as a stream of events."""

import collections
import contextlib
import dataclasses
import json
import os
import urllib.parse
from collections.abc import Mapping

from . import _clock, _native
from ._backoff import doubled, jitter
from ._errors import GaveUp, LeadershipError, Refused
from ._monitor import Monitor
from ._nodes import Nodes, Unavailable
from ._options import ClusterOptions, Json, Options, check_names, seconds
from ._store import route

_TIMEOUT = 2  # seconds for which one node may be silent before it has answered
_DEFAULT_HEARTBEAT = 10_000  # milliseconds; in case a proxy drops the header that announces it
_MAX_LINE = 1 << 20  # bytes
_MAX_QUEUED = 1024  # events
_MAX_SNAPSHOT = 100_000  # events; the most scopes that a cluster holds
_MIN_PAUSE, _MAX_PAUSE = 0.05, 5  # seconds between two streams


@dataclasses.dataclass(frozen=True)
class Leader:
    """A leadership, as others see it."""

    scope: str
    member: str
    process: str
    fence: int
    term: int
    address: str
    labels: Mapping[str, str]


@dataclasses.dataclass(frozen=True)
class Event:
    """An event of the cluster. leader is the leadership that it concerns, which may be one that has just ended."""

    kind: str
    scope: str
    reason: str
    leader: Leader | None


def _leader_of(token: Json) -> Leader:
    process, address, labels = token.get("process", ""), token.get("address", ""), token.get("labels", {})
    return Leader(token["scope"], token["leaderId"], process, token["fenceToken"], token["term"], address, labels)


def _connect(options: ClusterOptions) -> Nodes:
    check_names(options, Options)  # a program may pass the same options to every call
    (cluster := route(options, only_reads=True)).prepare()
    return Nodes(cluster, _TIMEOUT)


def read_leader(scope: str, timeout: float, options: ClusterOptions) -> Leader | None:
    if not scope:
        raise ValueError("the scope is empty; give an id such as billing/eu")
    deadline = _clock.now() + seconds("timeout", timeout)
    with contextlib.closing(_connect(options)) as nodes:
        nodes.deadline = deadline
        while True:
            try:
                tokens = nodes.get("/control/leaders", scope=scope, linearizable="true")["tokens"]
                return _leader_of(tokens[0]) if tokens else None
            except Refused as refusal:
                if refusal.code != "not-found":
                    raise
                return None
            except Unavailable as error:
                if _clock.now() >= deadline:
                    raise GaveUp(f"no node has reported the leader of {scope} within {timeout:g} s: {error}") from None


class Stream:
    """Reads events in a background thread, and resumes on another node after a failure."""

    def __init__(self, pattern: str, options: ClusterOptions) -> None:
        self.monitor, self._nodes, self._pid = Monitor(), _connect(options), os.getpid()
        self._path = "/control/events/leadership" + ("?" + urllib.parse.urlencode({"scope": pattern}) if pattern else "")
        self._events: collections.deque[Event | Exception] = collections.deque()
        self._cursor, self._in_snapshot, self._closed = "", False, False
        self._unfinished = 0  # snapshots in a row that were begun and not completed
        _native.start(self._run)

    def check_process(self) -> None:
        if os.getpid() != self._pid:
            raise LeadershipError("a forked child cannot continue its parent's watch; call watch again")

    def poll(self) -> Event | None:
        if not self._events:
            return None
        self.monitor.notify()
        if isinstance(event := self._events.popleft(), Exception):
            raise event
        return event

    def close(self) -> None:
        if os.getpid() == self._pid:
            self._closed = True
            self._nodes.abort()
            self.monitor.notify()

    def _put(self, event: Event | Exception) -> None:
        # A node closes a stream that is not read, and a snapshot cannot be resumed.
        room = _MAX_QUEUED + (_MAX_SNAPSHOT if self._in_snapshot else 0)
        self.monitor.wait(lambda: self._closed or len(self._events) < room)
        with self.monitor.lock:
            self._events.append(event)
            self.monitor.notify()

    def _run(self) -> None:
        try:
            while not self._closed:
                before = self._unfinished
                with contextlib.suppress(Unavailable):
                    self._read()
                self._nodes.sleep(jitter(doubled(_MIN_PAUSE, before if self._unfinished > before else 0, _MAX_PAUSE)))
        except Exception as error:
            self._put(error)
        finally:
            self._nodes.close()

    def _read(self) -> None:
        headers = {"Accept": "text/event-stream", **({"Last-Event-ID": self._cursor} if self._cursor else {})}
        with self._nodes.response(self._path, None, headers, 0) as response, response:
            self._nodes.set_timeout(3 * int(response.header("leadership-heartbeat-ms") or _DEFAULT_HEARTBEAT) / 1000)
            self._unfinished += not self._cursor
            if self._in_snapshot:  # it starts again
                self._put(Event("OBSERVED", "", "resync", None))
            fields: dict[str, str] = {}
            while (line := response.readline(_MAX_LINE).decode()).endswith("\n"):
                name, _, value = line.partition(":")
                if name in ("id", "data"):
                    fields[name] = value.strip()
                elif not line.strip() and "data" in fields:
                    self._receive(json.loads(fields.pop("data")), fields.pop("id", self._cursor))
                if not self._in_snapshot and self._nodes.is_outdated():
                    return
            raise Unavailable("the event stream has ended")

    def _receive(self, event: Json, cursor: str) -> None:
        self._in_snapshot = event["kind"] == "SNAPSHOT" or event["reason"] == "resync"
        self._cursor = "" if self._in_snapshot else cursor
        self._unfinished = self._unfinished if self._in_snapshot else 0
        self._put(Event(event["kind"], event["scope"], event["reason"], _leader_of(event["token"]) if "token" in event else None))
