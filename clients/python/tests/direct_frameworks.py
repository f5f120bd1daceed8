"""Three copies of an application share a PostgreSQL, which restarts. Then the leader is killed."""

import os
import signal
import socket
import sys
import urllib.request
from typing import ClassVar, NamedTuple

from .support import PATIENCE, Case, Postgres, Program, cluster, printed, until

PAGE = "docs/build/python.md"

ACT = """
import os, time
def act(lease):
    with open(os.environ["ACTS"], "a") as acts:
        acts.write(f"{os.getpgrp()} {lease.fence}\\n")
"""

DJANGO = """
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="test", ALLOWED_HOSTS=["*"])
urlpatterns = [path("", lambda request: HttpResponse("ok"))]
app = get_wsgi_application()
def consume(lease):
    while lease.sleep(0.1):
        act(lease)
"""

STARLETTE = """
from starlette.applications import Starlette
from starlette.responses import Response
async def consume(lease):
    while lease.held():
        act(lease)
        await asyncio.sleep(0.1)
app = Starlette(lifespan=lifespan)
app.add_route("/", lambda request: Response("ok"))
"""

CELERY = """
import celery, leadership
app = celery.Celery("app", broker=f"redis+socket://{os.getcwd()}/redis.sock")
app.conf.task_default_queue = f"queue-{os.getpgrp()}"
app.conf.beat_schedule = {"report": {"task": "app.report", "schedule": 1, "options": {"expires": 5}}}
app.conf.beat_scheduler = "celery.beat:Scheduler"
@app.task
def report():
    leadership.once_per("billing/eu", "1s", act, ttl=8)
"""


class Act(NamedTuple):
    copy: int  # its process group
    fence: int


class FrameworkTest(Case):
    postgres: ClassVar[Postgres]

    @classmethod
    def setUpClass(cls) -> None:
        cluster()  # it keeps the copies from finding a cluster file
        cls.postgres = Postgres()
        cls.addClassCleanup(cls.postgres.stop)

    def acts(self) -> list[Act]:
        return [Act(*map(int, line.split())) for line in (self.dir / "acts").read_text().split("\n")[:-1]]

    def copy(self, command: str, fds: tuple[int, ...] = ()) -> Program:
        store = f"{self.postgres.url}&leadership_schema={self._testMethodName}"
        return self.start(sys.executable, "-m", *command.split(), fds=fds, OMNIRELAY_STORE=store, ACTS=str(self.dir / "acts"))

    def server(self, command: str) -> Program:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            program = self.copy(command.format(fd=listener.fileno()), (listener.fileno(),))
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"http://127.0.0.1:{listener.getsockname()[1]}", timeout=PATIENCE) as response:
                self.assertEqual(response.read(), b"ok")
        return program

    def write(self, source: str) -> None:
        (self.dir / "app.py").write_text(ACT + source)
        (self.dir / "acts").touch()

    def check(self, copies: list[Program]) -> None:
        until(self.acts, "the first leader")
        self.postgres.restart()
        before = len(self.acts())
        until(lambda: len(self.acts()) > before + 1, "work after the restart")
        killed = max(self.acts(), key=lambda act: act.fence)
        os.killpg(killed.copy, signal.SIGKILL)
        until(lambda: any(act.copy != killed.copy and act.fence > killed.fence for act in self.acts()), "a successor")
        acts = set(self.acts())
        self.assertEqual(len({act.fence for act in acts}), len(acts), "two copies have acted under one fencing token")
        others = [c for c in copies if c.process.pid != killed.copy]
        self.assertEqual([c.process.poll() for c in others], [None, None], "\n".join(c.output for c in others))

    def test_django_with_gunicorn(self) -> None:
        self.write(DJANGO)
        (self.dir / "gunicorn.conf.py").write_text(printed(PAGE, "import consume"))
        self.check([self.server("gunicorn --preload --no-control-socket --bind fd://{fd} app:app") for _ in range(3)])

    def test_starlette_with_uvicorn(self) -> None:
        self.write(printed(PAGE, "def lifespan") + STARLETTE)
        self.check([self.server("uvicorn --fd {fd} app:app") for _ in range(3)])

    def test_celery_beat(self) -> None:
        self.write(CELERY)
        # Celery's file broker can read a message before it is written, which ends the worker.
        self.start("redis-server", "--port", "0", "--unixsocket", str(path := self.dir / "redis.sock"), "--save", "")
        until(path.exists, "Redis")
        command = "celery -A app worker --beat --concurrency 1 --without-gossip --without-mingle --without-heartbeat"
        self.check([self.copy(command) for _ in range(3)])
