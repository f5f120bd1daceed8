"""A real cluster for the tests, or a real PostgreSQL with LEADERSHIP_TEST_MODE=direct.

leaderd, omnirelay and PostgreSQL's programs must be on the PATH, as ci/clients-python arranges.
"""

import atexit
import concurrent.futures
import contextlib
import faulthandler
import functools
import json
import os
import pathlib
import queue
import re
import secrets
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.parse
import urllib.request
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar
from unittest import mock

import leadership
from leadership._link import Link
from leadership._nodes import Nodes, Unavailable
from leadership._options import Json
from leadership._store import Store

T = TypeVar("T")
Send = Callable[[], Awaitable[Json]]

ROOT = pathlib.Path(__file__).resolve().parents[3]
PATIENCE = 60  # seconds for any one step
# With this TTL, the second keepalive comes after the test has given up. A test that passes has not waited for one.
# Direct mode allows only a minute.
DIRECT = os.environ.get("LEADERSHIP_TEST_MODE") == "direct"
LONG_TTL = 60 if DIRECT else 3000

needs_nodes = unittest.skipIf(DIRECT, "it concerns nodes")


def until(condition: Callable[[], T | None], what: str = "the condition") -> T:
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"gave up waiting for {what}")
        time.sleep(0.01)
    return result


def background(function: Callable[[], T]) -> "concurrent.futures.Future[T]":
    future: concurrent.futures.Future[T] = concurrent.futures.Future()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def intercepting(instead: Callable[[str, Json, Send], Awaitable[Json]]) -> contextlib.AbstractContextManager[object]:
    """Pass each request of jobs and locks to a coroutine in their loop, with the last word of its path and a way to send it."""
    real = Link.send

    async def send(link: Link, path: str, body: Json | None, *rest: Any) -> Json:
        return await instead(path.rpartition("/")[2], body or {}, lambda: real(link, path, body, *rest))

    return mock.patch.object(Link, "send", send)


def printed(page: str, containing: str) -> str:
    """Return the Python example of a page that contains a text."""
    (block,) = (b for b in re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.S) if containing in b)
    return str(block)


class Cluster:
    def __init__(self) -> None:
        self.dir = pathlib.Path(tempfile.mkdtemp())
        self.path = self.dir / "cluster.json"
        with open(self.dir / "output", "w") as output:
            command = ["leaderd", "dev", "--nodes", "1", "--base-port", "0", "--dir", str(self.dir)]
            self.process = subprocess.Popen(command, stdout=output, stderr=output)
        atexit.register(self.stop)
        atexit.register(leadership.close)
        until(self.path.exists, f"leaderd dev in {self.dir}")
        self.file = json.loads(self.path.read_text())
        self.url: str = self.file["nodes"][0]["http"]
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(self.dir / self.file["ca"])
        self.tls.load_cert_chain(*(self.dir / self.file["clients"]["admin"][name] for name in ("cert", "key")))
        os.environ.update(OMNIRELAY_CLUSTER=str(self.path), OMNIRELAY_WITNESS="", OMNIRELAY_PROCESS="")

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()
        shutil.rmtree(self.dir)

    def call(self, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/control/{path}", data, {"Content-Type": "application/json"})
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls))
        with opener.open(request, timeout=PATIENCE) as response:
            return json.load(response)


class Postgres:
    """A server that listens only on a Unix socket."""

    def __init__(self) -> None:
        self.dir = pathlib.Path(tempfile.mkdtemp())
        self.url = f"postgres://test@/postgres?host={self.dir}"
        user = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root
        if user:
            shutil.chown(self.dir, user)
        self._how: Any = {"cwd": self.dir, "user": user, "stdout": subprocess.DEVNULL}
        subprocess.run(["initdb", "--no-sync", "--auth=trust", "--username=test", "-E", "UTF8", "data"], check=True, **self._how)
        self._start()

    def _start(self) -> None:
        options = ["-c", "listen_addresses=", "-c", "log_min_messages=panic"]
        self.process = subprocess.Popen(["postgres", "-F", "-D", "data", "-k", str(self.dir), *options], **self._how)
        until(lambda: subprocess.run(["pg_isready", "-q", "-h", self.dir]).returncode == 0, "PostgreSQL")

    def _halt(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.process.wait()

    def restart(self) -> None:
        self._halt()
        self._start()

    def stop(self) -> None:
        self._halt()
        shutil.rmtree(self.dir)


class Registry(Cluster):
    """Takes the place of the cluster in direct mode."""

    def __init__(self) -> None:
        postgres = Postgres()
        atexit.register(postgres.stop)
        atexit.register(leadership.close)
        self.dir, self.url, self.process = postgres.dir, postgres.url, postgres.process
        os.environ.update(OMNIRELAY_STORE=self.url, XDG_CONFIG_HOME=str(self.dir), OMNIRELAY_WITNESS="", OMNIRELAY_PROCESS="")
        os.environ.pop("OMNIRELAY_CLUSTER", None)

    def call(self, path: str, body: Any = None) -> Any:
        """Ask the copy that also serves the calls with LONG_TTL, because another one may lag."""
        with contextlib.closing(Nodes(Store(self.url, {"ttl": LONG_TTL}), PATIENCE, warns=False)) as child:
            return until(lambda: self._attempt(child, f"/control/{path}", body), path)[0]

    def _attempt(self, child: Nodes, path: str, body: Any) -> tuple[Any] | None:
        with contextlib.suppress(Unavailable):
            return (child._call(path, None if body is None else json.dumps(body).encode(), 0),)
        return None


cluster = functools.cache(Registry if DIRECT else Cluster)


class Relay:
    """A route to the node that a test can cut."""

    def __init__(self) -> None:
        self.listener, self.is_cut = socket.create_server(("127.0.0.1", 0)), False
        self.sockets: list[socket.socket] = []
        self.url = f"https://127.0.0.1:{self.listener.getsockname()[1]}"
        background(self._accept)

    def cut(self) -> None:
        self.is_cut = True
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.cut()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self) -> None:
        while True:
            near, _ = self.listener.accept()
            far = socket.create_connection(("127.0.0.1", urllib.parse.urlsplit(cluster().url).port or 0))
            self.sockets += near, far
            background(functools.partial(self._carry, near, far))
            background(functools.partial(self._carry, far, near))

    def _carry(self, source: socket.socket, target: socket.socket) -> None:
        with source, contextlib.suppress(OSError):
            while (data := source.recv(65536)) and not self.is_cut:
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


class Program:
    """A child process, whose output a test reads line by line."""

    def __init__(self, command: list[str], cwd: pathlib.Path, env: dict[str, str], fds: tuple[int, ...] = ()) -> None:
        environment = {**os.environ, "PYTHONUNBUFFERED": "1", **env}
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(
            command,
            cwd=cwd,
            env=environment,
            stdin=pipe,
            stdout=pipe,
            stderr=subprocess.STDOUT,
            text=True,
            pass_fds=fds,
            process_group=0,
        )
        self.output = ""
        self._lines: queue.Queue[str] = queue.Queue()
        self._reader = background(self._read)

    def _read(self) -> None:
        for line in self.process.stdout or ():
            self.output += line
            self._lines.put(line)
        self._lines.put("")

    def expect(self, pattern: str) -> re.Match[str]:
        with contextlib.suppress(queue.Empty):
            deadline = time.monotonic() + PATIENCE
            while line := self._lines.get(timeout=max(deadline - time.monotonic(), 0)):
                if match := re.search(pattern, line):
                    return match
        raise AssertionError(f"the program has not printed {pattern!r}:\n{self.output}")

    def wait(self) -> int:
        self._reader.result(PATIENCE)
        return self.process.wait(PATIENCE)

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        with self.process:
            self.wait()


def _abort(*_: object) -> None:
    faulthandler.dump_traceback(2)  # --buffer replaces sys.stderr
    raise AssertionError("the test hangs")


class Case(unittest.TestCase):
    def setUp(self) -> None:
        signal.signal(signal.SIGALRM, _abort)
        signal.alarm(3 * PATIENCE)
        self.addCleanup(signal.alarm, 0)
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, *command: str, fds: tuple[int, ...] = (), **env: str) -> Program:
        program = Program(list(command), self.dir, env, fds)
        self.addCleanup(program.kill)
        return program

    def python(self, source: str, *arguments: str, **env: str) -> Program:
        return self.start(sys.executable, "-c", source, *arguments, fds=(), **env)


class ClusterCase(Case):
    def setUp(self) -> None:
        super().setUp()
        self.cluster, self.scope = cluster(), f"test/{secrets.token_hex(8)}"
        self.stop = threading.Event()
        self.addCleanup(self.stop.set)

    def relay(self) -> tuple[Relay, pathlib.Path]:
        """Return a new route to the node, and a cluster file that uses it."""
        relay = self.enterContext(contextlib.closing(Relay()))
        path = self.cluster.dir / f"{secrets.token_hex(8)}.json"
        path.write_text(json.dumps({**self.cluster.file, "nodes": [{"http": relay.url}]}))
        return relay, path

    def last_run(self, scope: str = "") -> Any:
        jobs = self.cluster.call(f"jobs?scope={scope or self.scope}&linearizable=true")["jobs"]
        return jobs[0].get("lastRun", {}) if jobs else {}

    def candidates(self, scope: str = "") -> list[Any]:
        sessions = self.cluster.call("sessions?linearizable=true")["sessions"]
        return [session for session in sessions if f'"{scope or self.scope}"' in json.dumps(session)]

    def await_candidates(self, count: int, scope: str = "") -> None:
        until(lambda: len(self.candidates(scope)) == count, f"{count} candidates")
