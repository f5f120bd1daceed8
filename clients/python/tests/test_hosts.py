"""The recipes of the manual, as printed, in real gunicorn, uvicorn and APScheduler processes."""

import http.client
import os
import signal
import socket
import sys

import leadership

from .support import PATIENCE, ClusterCase, Program, printed, until

PAGE = "docs/build/python.md"

WSGI_APP = """
import os
def app(environ, start_response):
    start_response("200 OK", [])
    return [b"ok"]
def consume(lease):
    os.write(1, f"leading {os.getpid()} {lease.fence}\\n".encode())
    lease.sleep()
    os.write(1, f"stopped {os.getpid()}\\n".encode())
"""

CAMPAIGN_AT_IMPORT = """
import leadership, threading
threading.Thread(target=leadership.run, args=("billing/eu", consume), daemon=True).start()
"""

ASGI_APP = """
import os
from leadership.guard import ASGIGuard
async def consume(lease):
    try:
        os.write(1, f"leading {os.getpid()} {lease.fence}\\n".encode())
        await asyncio.Future()
    finally:
        os.write(1, f"stopped {os.getpid()}\\n".encode())
async def inner(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200})
        return await send({"type": "http.response.body"})
    async with lifespan(None):
        await receive()
        await send({"type": "lifespan.startup.complete"})
        await receive()
    await send({"type": "lifespan.shutdown.complete"})
app = ASGIGuard(inner, scope="billing/eu", marks="marks")
"""


class HostTest(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

    def write(self, name: str, source: str) -> None:
        (self.dir / name).write_text(source.replace("billing/eu", self.scope).replace("/var/lib/billing/", ""))

    def serve(self, command: str) -> Program:
        fd = self.listener.fileno()
        return self.start(sys.executable, "-m", *command.format(fd=fd).split(), fds=(fd,))

    def status(self, fence: int) -> int:
        connection = http.client.HTTPConnection("127.0.0.1", self.listener.getsockname()[1], timeout=PATIENCE)
        self.addCleanup(connection.close)
        connection.request("POST", "/", headers={"leadership-scope": self.scope, "leadership-fence": str(fence)})
        return connection.getresponse().status

    def check_two_workers(self, server: Program) -> None:
        """A worker leads, another one follows when it is killed, all workers refuse the old token, and a shutdown releases."""
        pid, old = map(int, server.expect(r"leading (\d+) (\d+)").groups())
        self.assertNotEqual(pid, server.process.pid)
        self.await_candidates(2)
        self.assertEqual(self.status(old), 200)
        os.kill(pid, signal.SIGKILL)
        pid, new = map(int, server.expect(r"leading (\d+) (\d+)").groups())
        self.assertEqual([self.status(fence) for fence in (new, *[old] * 10, new)], [200, *[409] * 10, 200])
        self.await_candidates(2)
        server.process.terminate()
        server.expect(f"stopped {pid}")
        server.wait()
        self.assertNotIn("Traceback", server.output)
        until(lambda: not leadership.leader(self.scope))
        until(lambda: "process-exited" in [r["reason"] for r in self.cluster.call(f"audit?scope={self.scope}")["records"]])

    def test_gunicorn_with_preload(self) -> None:
        self.write("app.py", WSGI_APP + printed(PAGE, "WSGIGuard("))
        self.write("gunicorn.conf.py", printed(PAGE, "import consume"))
        self.check_two_workers(self.serve("gunicorn --preload --no-control-socket --workers 2 --bind fd://{fd} app:app"))

    def test_gunicorn_with_a_campaign_in_its_master(self) -> None:
        self.write("app.py", WSGI_APP + CAMPAIGN_AT_IMPORT)
        server = self.serve("gunicorn --preload --no-control-socket --workers 2 --max-requests 1 --bind fd://{fd} app:app")
        pid, fence = map(int, server.expect(r"leading (\d+) (\d+)").groups())
        self.assertEqual([self.status(fence) for _ in range(5)], [200] * 5)  # each ends a worker, and forks a new one
        leader = leadership.leader(self.scope)
        self.assertEqual((pid, fence), (server.process.pid, leader and leader.fence))
        server.process.terminate()
        server.expect(f"stopped {pid}")
        self.assertEqual((server.wait(), leadership.leader(self.scope)), (0, None))

    def test_uvicorn(self) -> None:
        self.write("app.py", printed(PAGE, "def lifespan") + ASGI_APP)
        # If a worker is killed during a health check, uvicorn replaces it only after that check has timed out.
        check = f"--timeout-worker-healthcheck {PATIENCE // 3}"
        self.check_two_workers(self.serve(f"uvicorn --workers 2 {check} --lifespan on --fd {{fd}} app:app"))

    def test_apscheduler(self) -> None:
        recipe = printed(PAGE, "BlockingScheduler").replace('minute="*/15"', 'second="*"').replace('"15m"', '"1s"')
        source = "import os\ndef report(lease): os.write(1, f'ran {lease.key}\\n'.encode())\nprint('ready')\n"
        hosts = [self.python(source + recipe.replace("reports/sales", self.scope)) for _ in range(2)]

        def keys() -> list[str]:
            return [line for host in hosts for line in host.output.splitlines() if line.startswith("ran ")]

        for host in hosts:
            host.expect("ready")
        before = len(keys())
        until(lambda: len(keys()) >= before + 3)
        self.assertEqual(sorted(keys()), sorted(set(keys())))
