"""Under real servers, the gate of a set of shards cuts a caller that stalls a handover, and waits for a slow view.

The manual's workers each get their own port there.
"""

import contextlib
import http.client
import socket
import sys

from leadership import Shards

from .shard_support import SetCase
from .support import LONG_TTL, PATIENCE, Program, printed, until

WORKER = f"""
import asyncio, os, threading, time, leadership
shards, stop, CHUNK = leadership.Shards(os.environ["SET"], 1), threading.Event(), bytes(1 << 20)
SLOW = 2  # seconds, for which a stalled caller is not tolerated

def work():
    shards.run(lost=lambda _, lease: say(f"lost {{lease.held()}}"), stop=stop, drain=0, linger=0, ttl={LONG_TTL})
threading.Thread(target=work, daemon=True).start()

def say(text):
    os.write(1, text.encode() + b"\\n")

def begin():
    say("began")
    arrived.append(None)
    if len(arrived) == 3:
        stop.set()
arrived = []

def plain_wsgi(environ, start_response):
    begin()
    if environ["PATH_INFO"] == "/upload":
        environ["wsgi.input"].read(10)
    start_response("200 OK", [])
    while environ["PATH_INFO"] == "/download":
        yield CHUNK
    while environ["leadership.lease"].held():
        time.sleep(0.01)
    time.sleep(SLOW)
    say("finished")
    yield b"done"

async def slowly(scope):
    while scope["leadership.lease"].held():
        await asyncio.sleep(0.01)
    await asyncio.sleep(SLOW)
    say("finished")

async def plain_asgi(scope, receive, send):
    begin()
    while (await receive()).get("more_body"):
        pass
    await send({{"type": "http.response.start", "status": 200, "headers": []}})
    while scope["path"] == "/download":
        await send({{"type": "http.response.body", "body": CHUNK, "more_body": True}})
    await slowly(scope)

async def starlette_asgi(scope, receive, send):
    from starlette.requests import Request
    from starlette.responses import Response, StreamingResponse
    begin()
    await Request(scope, receive).body()
    if scope["path"] == "/download":
        return await StreamingResponse(iter(lambda: CHUNK, None))(scope, receive, send)
    await slowly(scope)
    await Response("done")(scope, receive, send)

wsgi = shards.wsgi(plain_wsgi, key=lambda _: "k")
asgi, starlette = (shards.asgi(app, key=lambda _: "k") for app in (plain_asgi, starlette_asgi))
while not shards.owns("k"):
    time.sleep(0.01)
say("open")
"""

WSGIREF = """
import socket, socketserver, sys, worker, wsgiref.simple_server as simple
class Server(socketserver.ThreadingMixIn, simple.WSGIServer):
    def server_bind(self):
        self.socket, self.server_name, self.server_port = socket.socket(fileno=int(sys.argv[1])), "test", 80
        self.setup_environ()
simple.make_server("127.0.0.1", 0, worker.wsgi, Server).serve_forever()
"""

GEVENT = """
import gevent.monkey; gevent.monkey.patch_all()
import gevent.pywsgi, socket, sys, worker
gevent.pywsgi.WSGIServer(socket.socket(fileno=int(sys.argv[1])), worker.wsgi).serve_forever()
"""

APP = """
import os, leadership
orders = leadership.Shards(os.environ["SET"], 2)
gained, lost = None, lambda shard, lease: os.write(1, b"saved\\n")
application = orders.wsgi(lambda _, start: start("200 OK", []) and [], key=lambda environ: environ["PATH_INFO"])
async def app(scope, receive, send):
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body"})
"""


class ServerTest(SetCase):
    def check(self, *arguments: str, answers: bool = True) -> None:
        """One caller never sends its body, one never reads its response, and one waits for a slow view."""
        (self.dir / "worker.py").write_text(WORKER)
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        command = [each.replace("{fd}", str(listener.fileno())) for each in arguments]
        program: Program = self.start(sys.executable, *command, fds=(listener.fileno(),), SET=self.name)
        program.expect("^open")
        for path, length in ("/upload", 10), ("/download", 0), ("/slow", 0):
            caller = self.enterContext(contextlib.closing(socket.create_connection(listener.getsockname(), PATIENCE)))
            caller.sendall(f"POST {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n".encode())
            program.expect("^began")
        program.expect("^finished")
        program.expect("^lost True")
        until(lambda: not self.statuses()[0].get("leader"), "the release")
        if answers:
            with caller.makefile("rb") as response:
                self.assertIn(b"done", response.read())

    def test_uvicorn_with_a_slow_view_that_has_begun_its_response(self) -> None:
        self.check("-m", "uvicorn", "--lifespan=off", "--fd={fd}", "worker:asgi", answers=False)

    def test_uvicorn_with_starlette(self) -> None:
        self.check("-m", "uvicorn", "--lifespan=off", "--fd={fd}", "worker:starlette")

    def test_gunicorn(self) -> None:
        self.check("-m", "gunicorn", "--no-control-socket", "--threads=4", "--bind=fd://{fd}", "worker:wsgi")

    def test_wsgiref(self) -> None:
        self.check("-c", WSGIREF, "{fd}")

    def test_gevent(self) -> None:
        self.check("-c", GEVENT, "{fd}")


class ManualTest(SetCase):
    def write(self, name: str, containing: str) -> None:
        (self.dir / "app.py").write_text(APP)
        (self.dir / name).write_text(printed("docs/build/python.md", containing).replace('"orders", 64', f'"{self.name}", 2'))

    def check(self, *programs: Program) -> None:
        """Two workers own one shard each, and each answers every call to its address."""
        caller = self.enterContext(contextlib.closing(Shards(self.name, 2)))
        paths = list({caller.of(path): path for path in (f"/{n}" for n in range(50))}.values())

        def status(path: str) -> int:
            owner = until(lambda: caller.owner(path))
            with contextlib.closing(http.client.HTTPConnection(owner.address, timeout=PATIENCE)) as connection:
                connection.request("GET", path)
                return connection.getresponse().status

        until(lambda: len({owner.address for path in paths if (owner := caller.owner(path))}) == 2, "two addresses")
        until(lambda: all(status(path) == 200 for path in paths), "both shards")
        self.assertEqual({status(path) for path in 10 * paths}, {200})
        for program in programs:
            program.process.terminate()
        for program in programs:
            self.assertEqual(program.wait(), 0, program.output)
            self.assertIn("saved", program.output)

    def test_uvicorn(self) -> None:
        self.write("worker.py", "uvicorn.Server(")
        self.check(*(self.start(sys.executable, "worker.py", SET=self.name) for _ in range(2)))

    def test_gunicorn(self) -> None:
        self.write("gunicorn.conf.py", "TCPSocket(")
        command = "-m gunicorn --no-control-socket --bind=127.0.0.1:0 --workers=2 --threads=2 app:application"
        self.check(self.start(sys.executable, *command.split(), SET=self.name))
