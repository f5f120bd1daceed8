"""The gate of a set of shards under WSGI, ASGI and asyncio."""

import asyncio
import contextlib
import functools
import http.client
import io
import threading
from collections.abc import AsyncIterator, Iterable
from typing import Any
from unittest import mock

import leadership
from leadership import Misrouted, Shards, aio

from .shard_support import SetCase
from .support import LONG_TTL, PATIENCE, background, printed, until

SCOPE, FENCE = "leadership-to-scope", "leadership-to-fence"
Answer = tuple[int, dict[str, str], bytes]


def wsgi_app(environ: Any, start_response: Any) -> Iterable[bytes]:
    start_response("200 OK", [])
    yield str(getattr(environ.get("leadership.lease"), "fence", "open")).encode()


async def asgi_app(scope: Any, receive: Any, send: Any) -> None:
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": str(getattr(scope.get("leadership.lease"), "fence", "open")).encode()})


def call_wsgi(shards: Shards, key: str | None, headers: dict[str, str]) -> Answer:
    started: list[Any] = []
    environ: Any = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in headers.items()}
    response: Any = shards.wsgi(wsgi_app, key=lambda _: key)(environ, lambda *start: started.extend(start))  # type: ignore[arg-type]
    body = b"".join(response)
    getattr(response, "close", bool)()
    return int(started[0][:3]), dict(started[1]), body


def call_asgi(shards: Shards, key: str | None, headers: dict[str, str]) -> Answer:
    sent: list[Any] = []

    async def receive() -> Any:
        return {"type": "http.request"}

    async def send(message: Any) -> None:
        sent.append(message)

    async def call() -> None:
        request = {"type": "http", "method": "POST", "headers": [(k.encode(), v.encode()) for k, v in headers.items()]}
        await shards.asgi(asgi_app, key=lambda _: key)(request, receive, send)

    asyncio.run(call())
    return sent[0]["status"], {k.decode(): v.decode() for k, v in sent[0]["headers"]}, sent[1]["body"]


class MiddlewareTest(SetCase):
    def test_the_answers_are_those_of_go(self) -> None:
        owner, other = self.owning("a").shards, Shards(self.name, 1)
        with owner.serving("k") as lease:
            scope, fence, older = lease.scope, str(lease.fence), str(lease.fence - 1)
        stale = f'"{scope}" is not served here under fence {{}}: call its current leader\n'
        nameless = f"the call names no leadership: set {SCOPE} and {FENCE}\n"
        for shards, key, headers, *wanted in (
            (owner, "k", {SCOPE: scope, FENCE: fence}, 200, None, fence),
            (owner, "k", {}, 200, None, fence),
            (other, None, {}, 200, None, "open"),
            (owner, "k", {SCOPE: scope, FENCE: older}, 421, older, stale.format(older)),
            (other, "k", {SCOPE: scope, FENCE: fence}, 421, fence, stale.format(fence)),
            (other, "k", {}, 421, "0", f'"{scope}" is not served here: call its leader\n'),
            (owner, "k", {SCOPE: scope}, 421, "0", nameless),
            (owner, "k", {SCOPE: scope, FENCE: f"{fence},{fence}"}, 421, "0", nameless),
            (
                owner,
                "k",
                {SCOPE: "shard/x/0001", FENCE: fence},
                400,
                None,
                f"{SCOPE}: the key belongs to {scope}, one of 1 shards\n",
            ),
        ):
            for call in call_wsgi, call_asgi:
                with self.subTest(call=call.__name__, headers=headers, owner=shards is owner):
                    status, answered, body = call(shards, key, headers)
                    self.assertEqual([status, answered.get(FENCE), body.decode()], wanted)

    def test_a_call_that_names_a_loading_leadership_waits_for_it(self) -> None:
        loaded = threading.Event()
        self.addCleanup(loaded.set)
        self.enterContext(mock.patch("leadership._shard_gate._EARLY", PATIENCE))
        shards = self.worker("a", gained=lambda shard, lease: loaded.wait(PATIENCE)).shards
        owner = until(lambda: shards.owner("k"))
        headers = {SCOPE: owner.scope, FENCE: str(owner.fence)}
        calls = [background(functools.partial(call, shards, "k", headers)) for call in (call_wsgi, call_asgi)]
        until(lambda: shards._campaign and len(shards._campaign.openings.wakers) == 2, "both calls to wait")
        loaded.set()
        self.assertEqual([call.result(PATIENCE)[0] for call in calls], [200, 200])

    def test_a_wsgi_response_keeps_the_shard_until_it_is_closed(self) -> None:
        worker = self.owning("a", linger=3 * PATIENCE)
        app: Any = worker.shards.wsgi(wsgi_app, key=lambda _: "k")
        with contextlib.closing(app({}, lambda *_: None)):
            worker.stop.set()
            until(lambda: not worker.shards.owns("k"), "the closed gate")
            refused = {"CONTENT_LENGTH": "4", "wsgi.input": (body := io.BytesIO(b"data"))}
            self.assertIn(b"is not served here", b"".join(app(refused, lambda *_: None)))
            self.assertEqual((body.read(), worker.events), (b"", [("gained", 0, True)]))
        worker.end()
        self.assertEqual(worker.events[1:], [("lost", 0, True)])

    def test_the_manuals_worker_serves_and_stops(self) -> None:
        source = printed("docs/build/python.md", "make_server(").replace('"orders", 64', f'"{self.name}", 2')
        program = self.python(source.replace("time.sleep(1)", "").replace("stop=stop", f"stop=stop, ttl={LONG_TTL}"))
        caller = Shards(self.name, 2)
        self.addCleanup(caller.close)
        owner = until(lambda: caller.owner("/Zoë"), "the owner")

        def get(path: str, fence: int) -> tuple[int, str | None, str]:
            with contextlib.closing(http.client.HTTPConnection(owner.address, timeout=PATIENCE)) as connection:
                connection.request("GET", path, headers={SCOPE: owner.scope, FENCE: str(fence)})
                response = connection.getresponse()
                return response.status, response.getheader(FENCE), response.read().decode()

        until(lambda: get("/Zo%C3%AB", owner.fence) == (200, None, f"served under fence {owner.fence}"), "the answer")
        self.assertEqual(get("/Zo%C3%AB", owner.fence - 1)[:2], (421, str(owner.fence - 1)))
        self.assertEqual(get("/readyz", 0), (200, None, "ready"))
        program.process.terminate()
        self.assertEqual(program.wait(), 0, program.output)


class AsyncioTest(SetCase):
    def setUp(self) -> None:
        super().setUp()
        self.shards, self.events = aio.Shards(self.name, 1), list[tuple[str, bool]]()
        self.addCleanup(self.shards.close)

    async def gained(self, shard: int, lease: aio.Lease) -> None:
        self.events.append(("gained", lease.held()))

    async def lost(self, shard: int, lease: aio.Lease) -> None:
        await asyncio.sleep(0)
        self.events.append(("lost", lease.held()))

    @contextlib.asynccontextmanager
    async def running(self, **options: Any) -> AsyncIterator[asyncio.Task[None]]:
        task = asyncio.create_task(self.shards.run(**{"gained": self.gained, "lost": self.lost, **options}, ttl=LONG_TTL))
        yield task
        await asyncio.wait([task])
        self.assertTrue(task.cancelled())

    async def await_shard(self) -> None:
        await asyncio.to_thread(until, lambda: self.shards.owns("k"))

    def test_cancelling_run_drains_and_cancels_a_call_after_the_linger(self) -> None:
        async def main() -> None:
            async with self.running(address="here:80", linger=0.01) as task:
                await self.await_shard()
                while not (owner := await self.shards.owner("k")):  # noqa: ASYNC110
                    await asyncio.sleep(0.01)
                self.assertEqual(owner.address, "here:80")
                with self.assertRaisesRegex(leadership.LeaseEnded, "shutdown"):
                    async with self.shards.serving("k"):
                        task.cancel()
                        await asyncio.Event().wait()
            with self.assertRaises(Misrouted):
                async with self.shards.serving("k"):
                    pass

        asyncio.run(main())
        self.assertEqual(self.events, [("gained", True), ("lost", True)])

    def test_a_cancelled_call_leaves_the_shard_open_and_its_thread_delays_lost(self) -> None:
        began, finish = threading.Event(), threading.Event()
        self.addCleanup(finish.set)

        def write() -> None:
            began.set()
            finish.wait(PATIENCE)
            self.events.append(("written", True))

        async def call() -> None:
            async with self.shards.serving("k"):
                await asyncio.to_thread(write)

        async def main() -> None:
            async with self.running(drain=0) as task:
                await self.await_shard()
                calling = asyncio.create_task(call())
                await asyncio.to_thread(began.wait, PATIENCE)
                calling.cancel()
                await asyncio.wait([calling])
                self.assertTrue(self.shards.owns("k"))
                task.cancel()
                await asyncio.to_thread(until, lambda: not self.shards.owns("k"))
                await aio.leader(self.shards.scope(0))  # a round trip, in which lost would run
                finish.set()

        asyncio.run(main())
        self.assertEqual(self.events, [("gained", True), ("written", True), ("lost", True)])

    def test_gained_is_cancelled_at_its_timeout(self) -> None:
        async def main() -> None:
            async with self.running(gained=lambda shard, lease: asyncio.Event().wait(), open_timeout=0.05) as task:
                await asyncio.to_thread(until, lambda: self.statuses() and self.statuses()[0].get("failedAttempts"))
                self.assertIn("timed out", self.shards.why_not_ready())
                task.cancel()

        with self.assertLogs("leadership", "ERROR"):
            asyncio.run(main())
        self.assertEqual(self.events, [])
