"""Leader election with fencing tokens. Copy this file into your project; it needs only Python 3.9 or later.

The package in clients/python accepts the same calls, and adds types, asyncio and more (docs/build/python.md).

    leadership.run("billing/eu", consume)             # one process at a time runs consume(lease)
    leadership.once("db/migrate", "v42", migrate)     # one process runs migrate(lease) to success

The cluster file named by OMNIRELAY_CLUSTER gives the nodes and the member's certificate. The numbered rules in the
comments are the timing rules of docs/build/members.md.
"""

import asyncio
import concurrent.futures
import contextlib
import hashlib
import http.client
import inspect
import json
import logging
import os
import random
import re
import secrets
import signal
import socket
import ssl
import sys
import threading
import time
import traceback
import urllib.parse
from collections.abc import Callable

__all__ = ["GaveUp", "Lease", "LeaseEnded", "NotRecorded", "Refused", "once", "once_per", "run"]

_log = logging.getLogger("leadership")
_MAX_ANSWER = 1 << 20  # bytes
_MAX_ERROR = 128  # bytes
_RECORD_WITHIN = 30  # seconds
_LOOKUP_WITHIN = 0.1  # seconds
_LONG_POLL = 4  # seconds
_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]")


class Refused(Exception):
    """The cluster refused a request, and a retry would not help. code is one of those in docs/reference/errors.md."""

    def __init__(self, code, detail):
        super().__init__(f"{code}: {detail}")
        self.code = code


class LeaseEnded(Exception):
    """Raised by Lease.check when the work must stop."""


class GaveUp(Exception):
    """The work of once was not run here, and its key is not known to have succeeded."""


class NotRecorded(Exception):
    """The work of once succeeded, but the cluster did not confirm the record. The work may run again."""


class _Unavailable(Exception):
    """The outcome of a request is unknown, or the request may succeed later."""


class Lease:
    """One leadership of a scope. Send fence, the fencing token, with every write (rule 9)."""

    def __init__(self, session):
        self.scope, self.fence, self._session = session.scope, session.fence, session
        self.headers = {"leadership-scope": self.scope, "leadership-fence": str(self.fence)}
        self._told = False  # the work has learned that it must stop

    def held(self):
        """Return whether the work may go on. It reads the clock, so call it before every action (rule 4)."""
        self._told = self._told or not self._session.valid() or self._session.must_stop()
        return not self._told

    def check(self):
        """Raise LeaseEnded unless the work may go on."""
        if not self.held():
            raise LeaseEnded(f"this process no longer leads {self.scope} under fencing token {self.fence}")

    def sleep(self, seconds):
        """Sleep, but wake when the work must stop. Return held()."""
        _sleep(seconds, lambda: not self.held())
        return self.held()


def run(scope, work, *, ttl=5, kind="", stop=None):
    """Campaign for scope, and call work(lease) whenever this process leads it.

    work must stop all activity and return soon after lease.held() turns false. The scope is then released, and the
    campaign continues. An exception from work is logged. run returns when stop, a threading.Event, is set. It raises
    Refused if the cluster does not allow the campaign. ttl is in seconds, and kind is the kind of the scope.
    """
    member, pause = _Member(scope, ttl, kind, stop), 0.1
    while not member.stop.is_set():
        with member.campaign() as lease:
            if not lease:
                continue
            began, failed = _now(), False
            try:
                _call(work, lease)
            except Exception as error:
                failed = not isinstance(error, LeaseEnded) or bool(error.__cause__ or error.__context__) or lease.held()
                if failed:
                    _log.exception("the work for %s failed", scope)
            back_off = lease.held() and (failed or _now() - began < 0.2)
        if back_off:
            member.stop.wait(pause * random.uniform(0.5, 1))
        pause = min(2 * pause, 30) if back_off else 0.1


def once(scope, key, work, *, ttl=5, kind="", stop=None):
    """Run work(lease) to success once for key, across all processes. Return (ran, result).

    ran is false only if the key has succeeded before. GaveUp is raised if the wait ends for another reason, such as
    stop. Returning from work, or sys.exit(0), completes the key, unless the lease has told the work to stop. Any other
    ending is a failure: it is raised here, and a waiting process runs the work. A process that dies after its effect and
    before the record causes a second run.
    """
    return _once(_Member(scope, ttl, kind, stop), {"key": key}, work)


def once_per(scope, seconds, work, *, ttl=5, kind="", stop=None):
    """Like once, with the start of the current period as the key. Periods count from the Unix epoch."""
    if seconds < 1 or seconds != int(seconds):
        raise ValueError(f"invalid period {seconds!r}; use a whole number of seconds")
    key = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() // seconds * seconds))
    return _once(_Member(scope, ttl, kind, stop), {"key": key, "period": f"{int(seconds)}s"}, work)


def _once(member, job, work):
    job = {**job, "scope": member.selector["id"]}
    with contextlib.closing(member.nodes):
        member.ask(member.nodes, job, {})
    threading.Thread(target=member.watch, args=(job,), name="leadership-job", daemon=True).start()
    try:
        ran, result = _run_when_elected(member, job, work)
    finally:
        member.released.set()
    if not ran and member.verdict != "completed":
        why = "stop is set" if member.verdict == "due" else f"the cluster's verdict is {member.verdict}"
        raise GaveUp(f"gave up waiting for {job['key']} of {job['scope']}: {why}")
    return ran, result


def _run_when_elected(member: "_Member", job: "dict[str, object]", work: "Callable[[Lease], object]") -> "tuple[bool, object]":
    while not member.gives_up():
        if member.crowded:
            member.released.wait(member.ttl / 20)
            continue
        with member.campaign() as lease:
            if not lease:
                continue
            claim = {"scope": lease.scope, "fenceToken": lease.fence}
            try:
                answer = member.command(f"/{member.session}/begin", {**claim, **job}, lambda: not lease.held())
            except _Unavailable:
                continue
            except Refused as refusal:
                if refusal.code not in ("not-leader", "session-ended"):
                    raise
                continue
            if answer["completed"]:
                member.verdict = answer.get("verdict") or "completed"
                break
            if not lease.held():
                continue
            member.released.set()
            try:
                result = _call(work, lease)
                _refuse_unfinished(result)
                if lease._told:
                    raise LeaseEnded(f"the work for {lease.scope} was told to stop, so its key is not completed")
            except BaseException as error:
                if _is_clean_exit(error) and not lease._told and os.getpid() == member.pid:
                    member.finish({**claim, "succeeded": True})
                    raise
                with contextlib.suppress(NotRecorded):  # the run then counts as interrupted
                    member.finish({**claim, "succeeded": False, "error": _describe(error)})
                raise
            member.finish({**claim, "succeeded": True})
            return True, result
    return False, None


def _call(work, lease):
    """Run work to its end. An async function gets an event loop of its own."""

    async def finish(pending):
        while inspect.isawaitable(pending):
            pending = await pending
        return pending

    result = work(lease)
    if inspect.isawaitable(result):
        result = asyncio.run(finish(result))
    if inspect.isgenerator(result) or inspect.isasyncgen(result) or isinstance(result, concurrent.futures.Future):
        raise TypeError(f"the work returned a {type(result).__name__}; finish the work before you return")
    return result


def _refuse_unfinished(result):
    """Raise TypeError if the result of a job has work that is still to do, in collections at any depth."""
    pending, seen = [result], set()
    while pending:
        part = pending.pop()
        if isinstance(part, (dict, list, tuple, set, frozenset)):
            if id(part) not in seen:
                seen.add(id(part))
                pending += [*part, *part.values()] if isinstance(part, dict) else part
            continue
        if asyncio.isfuture(part) or isinstance(part, concurrent.futures.Future):
            unfinished = not part.done()
        elif inspect.iscoroutine(part) or inspect.isgenerator(part) or inspect.isasyncgen(part):
            unfinished = any(getattr(part, name, None) for name in ("cr_frame", "gi_frame", "ag_frame"))
        else:
            unfinished = inspect.isawaitable(part) or isinstance(part, map)
        if unfinished:
            raise TypeError(f"the result of the work has an unfinished {type(part).__name__}; finish the work before you return")


def _is_clean_exit(error):
    """Return whether the work ended itself with exit code 0. A signal handler that calls sys.exit(0) interrupts it instead."""
    if not isinstance(error, SystemExit) or error.code not in (None, 0):
        return False
    handlers = [getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()]
    while error is not None:  # a framework may catch an interrupt and exit with code 0
        frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
        for caller, frame in zip(frames, frames[1:]):  # a handler gets the interrupted frame as an argument
            values = [v for local in list(frame.f_locals.values()) for v in (local if type(local) is tuple else (local,))]
            if frame.f_code in handlers or any(value is caller for value in values):
                return False
        if not isinstance(error, (Exception, SystemExit)):
            return False
        error = error.__context__
    return True


def _describe(error):
    """Return an exception as text that the cluster accepts: short, and without control characters."""
    text = _CONTROLS.sub(" ", f"{type(error).__name__}: {error}")
    return text.encode(errors="replace")[:_MAX_ERROR].decode(errors="ignore")


def _await_key(nodes, request):
    """Return the verdict on a key. Release 0.3 offers only the list of completed keys."""
    try:
        return nodes.request("POST", "/control/jobs/await", json.dumps(request).encode())
    except Refused as refusal:
        if refusal.code not in ("not-found", "unsupported"):
            raise
    jobs = nodes.request("GET", "/control/jobs?linearizable=true&scope=" + urllib.parse.quote(request["scope"]))["jobs"]
    return {"verdict": "completed" if any(request["key"] in job["completedKeys"] for job in jobs) else "due"}


class _Member:
    """The candidacy of one call to run or once. Each leadership has its own session."""

    def __init__(self, scope, ttl, kind, stop):
        self.selector, self.ttl, self.stop = {"id": scope, "kind": kind}, ttl, stop or threading.Event()
        if not scope:
            raise ValueError("the scope is empty; give a name such as billing/eu")
        if not inspect.isbuiltin(time.sleep) and {"gevent.monkey", "eventlet.patcher"} & sys.modules.keys():
            _log.warning("under gevent or eventlet, a call that blocks for the TTL loses the lease of %s; "
                         "install the package omnirelay-leadership instead of this file", scope)
        self.cluster, self.pid, self.session = _Cluster(), os.getpid(), 0
        self.nodes = _Nodes(self.cluster, ttl)
        self.released = threading.Event()  # a job has nothing left to wait for
        self.crowded = False  # a job must wait without a session
        self.verdict = "due"  # on a job's key
        self.current = None  # the latest _Session

    def gives_up(self) -> bool:
        return self.stop.is_set() or self.released.is_set()

    def command(self, path, body, give_up):
        """Repeat a request under one id until a node answers it, or until give_up() is true."""
        if os.getpid() != self.pid:  # a forked child must not release what its parent leads
            raise _Unavailable("the session belongs to the parent process")
        body = {**body, "requestId": secrets.token_hex(16)}
        while True:
            try:
                return self.nodes.post(path, body)
            except _Unavailable:
                if give_up():
                    raise
            except Refused as refusal:
                if refusal.code != "too-old":
                    raise
                body.update(base=int(str(refusal).rpartition(" ")[2]), requestId=secrets.token_hex(16))  # rule 13

    def ask(self, nodes: "_Nodes", job: "dict[str, object]", wait: "dict[str, str]") -> None:
        """End the wait if the job's key must not run. If no node says so, the campaign decides."""
        with contextlib.suppress(Refused):
            for _ in self.cluster.urls:
                if self.gives_up():
                    break
                with contextlib.suppress(_Unavailable):
                    answer = _await_key(nodes, {**job, **wait})
                    if answer["verdict"] != "due":
                        self.verdict = answer["verdict"]
                        self.released.set()
                    elif "revision" in answer:
                        job["since"], self.crowded = answer["revision"], answer.get("crowded", False)
                    break

    def watch(self, job: "dict[str, object]") -> None:
        """End the wait to be elected once the job's key must not run. That does not affect work that has begun."""
        with contextlib.closing(_Nodes(self.cluster, 4 * (_LONG_POLL + 2))) as nodes:  # the timeout is a quarter of that
            asked = _now()
            while not self.released.wait(asked + 0.25 - _now()):
                asked = _now()
                self.ask(nodes, job, {"wait": f"{_LONG_POLL}s"})

    def open(self, stands, give_up):
        opened = self.command("", {"memberId": self.cluster.member, "ttl": f"{self.ttl:.3f}s", "stands": stands,
                                   "base": 1, "replaces": self.session, "labels": _Witness.of(self.cluster).labels}, give_up)
        self.session = opened["session"]
        return opened

    @contextlib.contextmanager
    def campaign(self):
        """Yield a Lease when elected, or None if the session ends first. Release the scope on exit (rule 7)."""
        try:
            session = self.current = _Session(self, self.open([{"selector": self.selector}], self.gives_up))
        except _Unavailable:
            if os.getpid() != self.pid:
                raise
            session = None
        if not session:
            yield None
            return
        try:
            _sleep(float("inf"), lambda: session.fence or session.ended.is_set() or self.gives_up())
            lease = Lease(session)
            yield lease if lease.fence and lease.held() else None
            if session.refusal and not lease.fence:
                raise session.refusal
        finally:
            session.valid()  # reports a lease that has just expired
            session.ended.set()
            with contextlib.suppress(_Unavailable, Refused):  # the session then expires
                self.command(f"/{self.session}/close", {}, _after(self.ttl))
            self.nodes.close()

    def finish(self, result):
        """Record the result of a run and release the scope, in one step."""
        self.current.valid()  # reports a lease that has just expired
        self.current.lost.acquire(blocking=False)  # what follows is no loss
        give_up = _after(_RECORD_WITHIN)
        try:
            try:
                self.command(f"/{self.session}/withdraw", {"selector": self.selector}, give_up)
                self.command(f"/{self.session}/resign", {"finished": [result]}, give_up)
            except Refused:  # the session has expired; a new one may report the result until another run begins
                self.open([], give_up)
                self.command(f"/{self.session}/resign", {"finished": [result]}, give_up)
        except (_Unavailable, Refused) as error:
            raise NotRecorded(f"the result of {result['scope']} was not recorded: {error}") from error


class _Session:
    """Renews a session in a thread, and tracks its lease and its grant."""

    def __init__(self, member, opened):
        self.member, self.scope = member, member.selector["id"]
        self.until = self.fence = self.refusal = None
        self.asked, self.ended = False, threading.Event()
        self.lost = threading.Lock()  # taken for good once no loss is left to log
        threading.Thread(target=self._renew, args=(opened,), name="leadership", daemon=True).start()

    def valid(self):
        if os.getpid() != self.member.pid:
            self.ended.set()
        elif self.until is not None and _now() >= self.until:
            self._lose("the lease is over")  # rule 5
        return not self.ended.is_set()

    def _lose(self, why, *, ends=True):
        led = self.fence and not self.ended.is_set()
        if ends:
            self.ended.set()
        if led and self.lost.acquire(blocking=False):
            _log.warning("lost the lease of %s under fencing token %d: %s", self.scope, self.fence, why)

    def must_stop(self):
        return self.asked or self.member.stop.is_set()

    def _renew(self, opened):
        nodes, ttl = _Nodes(self.member.cluster, self.member.ttl), self.member.ttl
        number, cursor = 0, opened["revision"]
        try:
            while self.valid():
                _Witness.of(self.member.cluster).connect()
                number, sent = number + 1, _now()  # rules 2 and 8
                try:
                    answer = nodes.post(f"/{opened['session']}/keepalive", {"number": number, "cursor": cursor})
                except _Unavailable:
                    continue
                if not self.valid():
                    break
                # Rule 3. The last fifth of the TTL is left for the work to stop.
                self.until = sent + float(answer["lease"][:-1]) - ttl / 5
                view = answer.get("view")
                if view and view["revision"] >= cursor:  # rule 6
                    cursor = view["revision"]
                    self._apply(view)
                self.ended.wait(sent + ttl / 5 - _now())
        except Refused as refusal:
            if refusal.code not in ("session-ended", "not-found"):
                self.refusal = refusal
            self._lose(refusal)
        finally:
            self.ended.set()
            nodes.close()

    def _apply(self, view):
        grant = next((g for g in view["grants"] if g["token"]["scope"] == self.scope), None)
        fence = grant["token"]["fenceToken"] if grant else None
        if not view["live"] or self.fence not in (None, fence):
            self._lose("the cluster has ended the leadership")
        elif grant:
            self.asked = self.asked or ("handOver" in grant and not grant["handOver"].get("preparing"))
            if grant.get("handOver", {}).get("final"):
                self._lose("the cluster demands it at once", ends=False)
            self.fence = fence


_lookups, _addresses = {}, {}  # by host name: the latest lookup's thread, and the last good answer


def _look_up(host):
    """Start a lookup in the background, unless one is in progress."""

    def ask():
        try:
            _addresses[host] = [found[4][0] for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
        except OSError as error:
            if error.errno == socket.EAI_NONAME:  # a name server that only fails says nothing about the name
                _addresses.pop(host, None)

    thread = _lookups.get(host)
    if not thread or not thread.is_alive():
        thread = threading.Thread(target=ask, daemon=True)
        thread.start()
        _lookups[host] = thread
    return thread


class _Connection(http.client.HTTPSConnection):
    """Uses the last known addresses of its host if the name server is slow or fails."""

    def __init__(self, address, timeout, tls):
        super().__init__(address, timeout=timeout, context=tls)
        self.tls = tls

    def connect(self):
        _look_up(self.host).join(_LOOKUP_WITHIN if self.host in _addresses else self.timeout)
        failure = OSError(f"cannot resolve {self.host}: the name does not exist, or the name server has not answered")
        for address in _addresses.get(self.host, ()):
            try:
                plain = socket.create_connection((address, self.port), self.timeout)
            except OSError as error:
                failure = error
                continue
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.sock = self.tls.wrap_socket(plain, server_hostname=self.host)
            return
        raise failure


class _Nodes:
    """A connection to one node at a time, for one thread. After a failure it moves on to the next node."""

    def __init__(self, cluster, ttl):
        self.cluster, self.timeout, self.connection, self.failures = cluster, ttl / 4, None, 0
        self.rejected = False

    def post(self, path, body):
        return self.request("POST", "/control/sessions" + path, json.dumps(body).encode())

    def request(self, method, path, body=None):
        urls = self.cluster.urls
        index = self.cluster.current
        url = urllib.parse.urlsplit(urls[index])
        try:
            if not self.connection:
                self.connection = _Connection(url.netloc, self.timeout, self.cluster.tls())
            self.connection.request(method, path, body, {"Content-Type": "application/json"})
            response = self.connection.getresponse()
            answer = json.loads(response.read(_MAX_ANSWER))
            if response.status == 200:
                self.failures, self.rejected = 0, False
                return answer
            why = ": ".join(filter(None, (answer.get("field"), answer.get("detail"))))
            if answer.get("code") == "unauthenticated" and not self.rejected:
                self.rejected = True  # rule 14: a new connection may bring a renewed certificate
            elif answer.get("code") not in (None, "unavailable", "halted", "internal", "overloaded", "limit"):
                raise Refused(answer["code"], why)
        except (OSError, http.client.HTTPException, ValueError) as error:
            why = str(error)
        self.close()  # behind a load balancer, only a new connection reaches another node
        self.cluster.current = (index + 1) % len(urls)
        self.failures += 1
        if self.failures == 2 * len(urls):
            _log.warning("no node serves this member; retrying: %s: %s", url.netloc, why)
        time.sleep(min(0.01 * self.failures, self.timeout / 2) * random.uniform(0.5, 1))
        raise _Unavailable(f"{url.netloc}: {why}")

    def close(self):
        if self.connection:
            self.connection.close()
            self.connection = None


class _Cluster:
    """The cluster file."""

    def __init__(self):
        path = os.environ.get("OMNIRELAY_CLUSTER")
        if not path:
            path = next(filter(os.path.exists, (".dev/cluster.json", _user_cluster(), "/etc/omnirelay/cluster.json")), None)
        if not path:
            raise FileNotFoundError("no cluster file found; start a cluster with `leaderd dev`, or set OMNIRELAY_CLUSTER")
        path = os.path.abspath(os.path.join(path, "cluster.json") if os.path.isdir(path) else path)

        def beside(name):
            return os.path.join(os.path.dirname(path), name)

        try:
            with open(path, "rb") as file:
                content = json.load(file)
            own = content["clients"]["member"]
            self.ca, self.cert, self.key = beside(content["ca"]), beside(own["cert"]), beside(own["key"])
            self.urls = [node["http"] for node in content["nodes"] if node.get("http")]
            self.current = random.randrange(len(self.urls))
        except (KeyError, TypeError, ValueError) as error:
            raise ValueError(f"{path} must be JSON with nodes[].http, ca and clients.member: {error!r}") from None
        witness = content.get("witness") or "/run/omnirelay/witness.sock"
        self.witness = os.environ.get("OMNIRELAY_WITNESS") or (witness if witness == "off" else beside(witness))
        self.context = None
        self.tls()  # report unusable files now
        self.member = _member_of(self.cert)
        for url in self.urls:  # a failover has no time for a slow name server
            _look_up(urllib.parse.urlsplit(url).hostname)

    def tls(self):
        """Read the certificates for each connection, so that renewed ones take effect."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            context.load_verify_locations(self.ca)
            context.load_cert_chain(self.cert, self.key)
        except OSError as error:
            if self.context:  # the last good ones stay in use while the files are being replaced
                return self.context
            raise OSError(f"cannot load {self.ca}, {self.cert} or {self.key}: {error}") from None
        self.context = context
        return context


def _user_cluster():
    base = {"darwin": os.path.expanduser("~/Library/Application Support"), "win32": os.environ.get("APPDATA")}
    directory = base.get(sys.platform) or os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    return os.path.join(directory, "omnirelay", "cluster.json")


def _member_of(cert):
    """Return NAME from the certificate's spiffe://CLUSTER/member/NAME. In DER, a URI's length precedes it."""
    with open(cert, encoding="utf-8-sig") as file:
        der = ssl.PEM_cert_to_DER_cert(re.search(f"{ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", file.read(), re.S)[0])
    for uri in re.finditer(b"spiffe://", der):
        name = re.fullmatch(rb"spiffe://[^/]+/member/(.+)", der[uri.start():uri.start() + der[uri.start() - 1]])
        if name:
            return name[1].decode()
    raise ValueError(f"{cert} is not a member's certificate; issue one with `omnirelay cert issue member NAME`")


class _Witness:
    """Lets the host's witness report the exit of this process, so that a successor need not wait (docs/build/witness.md)."""

    _by_process = {}

    @classmethod
    def of(cls, cluster):
        key = os.getpid(), cluster.witness  # a forked child needs its own secret
        return cls._by_process.get(key) or cls._by_process.setdefault(key, cls(cluster.witness))

    def __init__(self, path):
        self.path, self.secret, self.socket, self.lock = path, secrets.token_hex(32), None, threading.Lock()
        used = path != "off" and hasattr(socket, "AF_UNIX")
        self.labels = {"exit-digest": hashlib.sha256(self.secret.encode()).hexdigest()} if used else {}

    def connect(self):
        """Connect, or connect again if the witness has restarted. It never blocks."""
        if not self.labels:
            return
        with self.lock:
            try:
                if not self.socket:
                    self.socket = socket.socket(socket.AF_UNIX)
                    self.socket.setblocking(False)
                    self.socket.connect(self.path)
                    self.socket.sendall(f"watch {self.secret} {os.getpid()}\n".encode())
                with contextlib.suppress(BlockingIOError):
                    answer = self.socket.recv(1024)
                    if not answer:
                        raise ConnectionResetError
                    if answer.startswith(b"error"):
                        _log.warning("the witness refused this process: %s", answer.decode(errors="replace").strip())
            except OSError:
                if self.socket:
                    self.socket.close()
                self.socket = None


def _now():
    """Return seconds on a clock that no time daemon slews and that includes suspended time (rule 1)."""
    if not hasattr(time, "CLOCK_MONOTONIC_RAW"):
        return time.monotonic()
    now = time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    if hasattr(time, "CLOCK_BOOTTIME"):
        awake = time.clock_gettime(time.CLOCK_MONOTONIC)
        now += time.clock_gettime(time.CLOCK_BOOTTIME) - awake
    return now


def _after(seconds):
    """Return a function that reports whether that much time has passed."""
    end = _now() + seconds
    return lambda: _now() >= end


def _sleep(seconds, done):
    """Sleep until done() is true. Polling also notices a lease that ended while the machine was suspended."""
    end = _now() + seconds
    while not done() and (left := end - _now()) > 0:
        time.sleep(min(left, 0.05))
