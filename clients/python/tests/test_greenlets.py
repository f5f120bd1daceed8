"""The package under gevent and eventlet, and in real Celery and gunicorn workers."""

import os
import signal
import socket
import sys

import leadership

from .support import ClusterCase, Program, printed, until

PATCHES = {
    "gevent": "import gevent.monkey; gevent.monkey.patch_all()\n",
    "eventlet": "import eventlet; eventlet.monkey_patch()\n",
}
PREAMBLES = {
    **{f"{name}-first": f"{patch}import leadership\n" for name, patch in PATCHES.items()},
    **{f"{name}-last": f"import leadership\n{patch}" for name, patch in PATCHES.items()},
}

# The work blocks in C, as a query of psycopg2 does, until the test opens a named pipe.
JOB = """
import ctypes, os, leadership
from leadership._state import State

def say(*words):
    os.write(1, " ".join([*map(str, words), "\\n"]).encode())

def acknowledged(*arguments, original=State.acknowledged):
    original(*arguments)
    ctypes.CDLL(None).write(1, b"renewed\\n", 8)
State.acknowledged = acknowledged

def migrate(lease):
    say("blocking")
    ctypes.CDLL(None).open(os.environ["PIPE"].encode(), os.O_RDONLY)
    return lease.held()

def job():
    say("outcome", *leadership.once(os.environ["SCOPE"], "v42", migrate, ttl=15))
"""

CELERY_APP = """
import celery, celery.signals
app = celery.Celery(broker=os.environ["BROKER"])
app.conf.task_default_queue = os.environ["SCOPE"]
task = app.task(job)
celery.signals.worker_ready.connect(lambda **_: task.delay(), weak=False)
"""

WSGI_APP = """
def app(environ, start_response):
    job()
    start_response("200 OK", [])
    return []
"""

TURNS = """
import logging, os, sys, threading, time
scope, options, main = sys.argv[1], {"ttl": 3000}, threading.get_native_id()
class Handler(logging.Handler):
    def emit(self, record):
        print("logged", threading.get_native_id() == main, record.getMessage())
logging.getLogger().addHandler(Handler())

def work(lease):
    print("leading", os.getpid() == parent, leadership.leader(scope).fence == lease.fence)
    print("woken", lease.sleep())
def watch():
    print("saw", next(event.kind for event in leadership.watch(scope) if event.kind == "STEPPED_DOWN"))
def until(name):
    while not os.path.exists(name):
        time.sleep(0.01)

parent = os.getpid()
with leadership.lead(scope, **options):
    for target in watch, lambda: leadership.run(scope, work, **options):
        threading.Thread(target=target, daemon=True).start()
    until("waiting")  # only if the other greenlets let this one run
    if not os.fork():
        until("done")
        os._exit(0)
until("done")
"""


class GreenletTest(ClusterCase):
    def host(self, name: str, *arguments: str, fds: tuple[int, ...] = (), **env: str) -> Program:
        os.mkfifo(self.dir / name)
        return self.start(sys.executable, *arguments, fds=fds, PIPE=name, SCOPE=f"{self.scope}/{name}", **env)

    def celery_workers(self) -> dict[str, Program]:
        path = self.dir / "redis.sock"
        self.start("redis-server", "--port", "0", "--unixsocket", str(path), "--save", "")
        until(path.exists, "Redis")
        (self.dir / "tasks.py").write_text(JOB + CELERY_APP)
        command = "-m celery -A tasks worker --concurrency 1 --without-mingle --without-gossip --pool"
        pools = "prefork", "threads", "solo", "gevent", "eventlet"
        return {f"celery-{p}": self.host(f"celery-{p}", *command.split(), p, BROKER=f"redis+socket://{path}") for p in pools}

    def gunicorn(self, name: str, *flags: str) -> Program:
        (self.dir / "app.py").write_text(JOB + WSGI_APP)
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.enterContext(socket.create_connection(listener.getsockname())).sendall(b"GET / HTTP/1.0\r\n\r\n")
        command = f"-m gunicorn --no-control-socket --timeout 0 --worker-class gevent --bind fd://{listener.fileno()} app:app"
        return self.host(name, *command.split(), *flags, fds=(listener.fileno(),))

    def test_keepalives_continue_during_a_call_that_blocks(self) -> None:
        hosts = {name: self.host(name, "-c", preamble + JOB + "job()") for name, preamble in PREAMBLES.items()}
        hosts |= {"gunicorn": self.gunicorn("gunicorn"), "preload": self.gunicorn("preload", "--preload")}
        hosts |= self.celery_workers()
        for name, host in hosts.items():
            with self.subTest(name):
                for line in "blocking", "renewed", "renewed":
                    host.expect(line)
                (self.dir / name).write_text("")
                host.expect("outcome True True")
                self.assertEqual(leadership.once(f"{self.scope}/{name}", "v42", self.fail), (False, None))

    def test_waits_let_other_greenlets_run_and_a_forked_child_stays_out(self) -> None:
        programs = {f"{self.scope}/{n}": self.python(preamble + TURNS, f"{self.scope}/{n}") for n, preamble in PREAMBLES.items()}
        for scope in programs:
            self.await_candidates(2, scope)
        (self.dir / "waiting").touch()
        for scope, program in programs.items():
            program.expect("leading True True")
            self.cluster.call("transfer", {"scope": scope, "within": "0s"})
            program.expect("woken False")
            program.expect("leading True True")
        for program in programs.values():
            until(lambda: "saw STEPPED_DOWN" in program.output)  # noqa: B023
        (self.dir / "done").touch()
        for scope, program in programs.items():
            self.assertEqual(program.wait(), 0, program.output)
            self.assertEqual(program.output.count(f"logged True lost the lease of {scope}"), 1, program.output)
            self.assertNotRegex(program.output, "Traceback|leading False")
            until(lambda: not leadership.leader(scope))  # noqa: B023

    def test_the_recipe_for_gunicorn_and_the_witness_work_in_a_gevent_worker(self) -> None:
        consume = "def consume(lease):\n    say('leading', os.getpid())\n    lease.sleep()\n"
        recipe = printed("docs/build/python.md", "import consume").replace("billing/eu", self.scope)
        (self.dir / "gunicorn.conf.py").write_text(recipe)
        (self.dir / "app.py").write_text(JOB + consume + "app = print")
        command = "-m gunicorn --no-control-socket --worker-class gevent --bind unix:socket app:app"
        server = self.start(sys.executable, *command.split())
        pid = int(server.expect(r"leading (\d+)")[1])
        server.expect("renewed")
        os.kill(pid, signal.SIGKILL)
        server.expect("leading")
        self.assertIn("process-exited", [r["reason"] for r in self.cluster.call(f"audit?scope={self.scope}")["records"]])

    def test_a_job_that_returns_greenlets_must_have_joined_them(self) -> None:
        source = """
import gevent, leadership, sys
print(leadership.once(sys.argv[1], "joined", lambda _: gevent.joinall([gevent.spawn(int)])).ran)
leadership.once(sys.argv[1], "spawned", lambda _: [gevent.spawn(int)])
"""
        program = self.python(PATCHES["gevent"] + source, self.scope)
        program.expect("True")
        program.expect("UnfinishedWork: .* unfinished Greenlet")
