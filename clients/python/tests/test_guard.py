"""The middleware, called directly. tests/guards, in the root of the repository, runs it in real servers."""

import asyncio
import io
import json
import threading
import wsgiref.util
import wsgiref.validate
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

from leadership._marks import Admission, Marks
from leadership.guard import ASGIGuard, Authority, WSGIGuard

from .support import Case

Headers = list[tuple[str, str]]


def under(fence: object, scope: str = "a") -> Headers:
    return [("leadership-scope", scope), ("leadership-fence", str(fence))]


class WSGITest(Case):
    def setUp(self) -> None:
        super().setUp()
        self.admitted: list[Authority | None] = []

    def call(self, headers: Headers, path: str = "/a", during: Callable[[], object] = int) -> tuple[int, Any]:
        """Send a request to a new guard on the same marks. The application calls during before it ends."""

        def app(environ: dict[str, Any], start_response: Any) -> Iterator[bytes]:
            start_response("200 OK", [("content-type", "application/json")])
            self.admitted.append(environ.get("leadership.authority"))
            yield b"{}"
            during()

        environ: dict[str, Any] = {"PATH_INFO": path, "SCRIPT_NAME": "", "QUERY_STRING": ""}
        wsgiref.util.setup_testing_defaults(environ)
        for name, _ in headers:
            environ["HTTP_" + name.upper().replace("-", "_")] = ",".join(v for n, v in headers if n == name)
        guard = WSGIGuard(app, scope=lambda environ: environ["PATH_INFO"][1:] or None, marks=self.dir, patience=0.02)
        statuses: list[str] = []
        start_response: Any = lambda status, headers: statuses.append(status)  # noqa: E731
        body: Any = wsgiref.validate.validator(guard)(environ, start_response)
        try:
            text = b"".join(body)
        finally:
            body.close()
        return int(statuses[0][:3]), json.loads(text)

    def test_a_stale_token_is_refused_after_a_restart(self) -> None:
        self.assertEqual([self.call(under(fence))[0] for fence in (7, 2**53 - 1, 2**53 - 1)], [200] * 3)
        status, problem = self.call(under(7))
        self.assertEqual((status, problem["code"], problem["fence"], problem["required"]), (409, "stale-token", 7, 2**53 - 1))
        self.assertEqual([self.call(under(1, "b"), "/b")[0], self.call([], "/")[0]], [200, 200])
        self.assertEqual(self.admitted[2:], [Authority("a", 2**53 - 1), Authority("b", 1), None])

    def test_bad_headers_are_refused(self) -> None:
        cases: list[tuple[Headers, int]] = [([], 428), (under(""), 428), (under(1, ""), 428), (under(1, "b"), 403)]
        cases += [(under(fence), 400) for fence in (0, -1, "07", "+7", "1_0", "1e3", 2**53, "9" * 5000, "\u00b2")]
        cases += [(under(1) + under(1), 400), (under(1, "a b"), 400), ([*under(1), ("leadership-term", "x")], 400)]
        for headers, status in cases:
            self.assertEqual(self.call(headers)[0], status, str(headers)[:100])
        self.assertEqual((self.admitted, list(self.dir.iterdir())), ([], []))

    def test_a_successor_waits_for_running_requests_and_shuts_out_new_ones(self) -> None:
        statuses: list[int] = []
        self.call(under(7), during=lambda: statuses.extend(self.call(under(fence))[0] for fence in (7, 8, 7)))
        self.assertEqual([*statuses, self.call(under(8))[0]], [200, 503, 409, 200])

    def test_a_request_that_fails_does_not_block_the_successor(self) -> None:
        self.assertRaises(ZeroDivisionError, self.call, under(7), during=lambda: 1 / 0)
        self.assertEqual(self.call(under(8))[0], 200)

    def test_a_damaged_mark_admits_nobody(self) -> None:
        self.call(under(7))
        next(self.dir.glob("*.mark")).write_text("7")
        with self.assertLogs("leadership", "ERROR"):
            self.assertEqual(self.call(under(7))[0], 503)


class ForkTest(Case):
    def test_a_child_that_exits_does_not_end_its_parents_request(self) -> None:
        source = """
import contextlib, os
from leadership._marks import Marks
with contextlib.closing(Marks(".").admit("a", 7)):
    if os.fork():
        os.wait()
        print("successor:", Marks(".").admit("a", 8))
"""
        self.assertEqual(self.python(source).expect("successor: (.*)")[1], "None")


class ExitTest(Case):
    def test_a_response_does_not_wait_for_a_thread_that_the_exit_has_stopped(self) -> None:
        source = """
import threading, wsgiref.util
from leadership.guard import WSGIGuard
request = {"HTTP_LEADERSHIP_SCOPE": "a", "HTTP_LEADERSHIP_FENCE": "7"}
wsgiref.util.setup_testing_defaults(request)
body = WSGIGuard(lambda environ, start: [], scope=lambda environ: "a", marks=".")(request, print)
body.close()
(holder := threading.Thread(target=body._client._lock.acquire)).start()
holder.join()
class Last:
    def __del__(self): self.body = None; print("exited", flush=True)
last = Last()
last.body, body = body, None
"""
        self.python(source).expect("exited")


class ASGITest(WSGITest):
    def call(self, headers: Headers, path: str = "/a", during: Callable[[], object] = int) -> tuple[int, Any]:
        async def app(scope: Any, receive: Any, send: Any) -> None:
            self.admitted.append(scope.get("leadership.authority"))
            await send({"status": 200})
            await send({"body": b"{}"})
            await asyncio.to_thread(during)

        encoded = [(name.encode(), value.encode("latin-1")) for name, value in headers]
        start, body = self.serve(app, {"type": "http", "path": path, "headers": encoded})
        return start["status"], json.loads(body["body"])

    def serve(self, app: Any, request: dict[str, Any]) -> list[Any]:
        sent: asyncio.Queue[Any] = asyncio.Queue()
        guard = ASGIGuard(app, scope=lambda scope: scope["path"][1:] or None, marks=self.dir, patience=0.02)
        asyncio.run(guard(request, asyncio.Future, sent.put))
        return [sent.get_nowait() for _ in range(sent.qsize())]

    def test_a_websocket_does_not_bypass_the_guard(self) -> None:
        self.assertEqual(self.serve(self.fail, {"type": "websocket", "path": "/a"}), [{"type": "websocket.close", "code": 1008}])


class WSGIRequestTest(Case):
    def serve(self, app: Callable[[dict[str, Any]], Any], stream: object = None, length: int = 0) -> Any:
        environ = {
            "HTTP_LEADERSHIP_SCOPE": "a",
            "HTTP_LEADERSHIP_FENCE": "7",
            "wsgi.input": stream,
            "CONTENT_LENGTH": str(length),
        }
        return WSGIGuard(lambda environ, _: app(environ), scope="a", marks=self.dir)(environ, mock.Mock())

    def test_every_way_to_read_reports_a_truncated_body(self) -> None:
        def into(body: Any) -> bytes:
            buffer = bytearray(9)
            return bytes(buffer[: body.readinto(buffer)])

        def read(way: Callable[[Any], bytes], length: int) -> bytes:
            return b"".join(self.serve(lambda environ: [way(environ["wsgi.input"])], io.BytesIO(b"a\nbc"), length))

        ways: list[Callable[[Any], bytes]] = [into, b"".join, lambda body: b"".join(body.readlines())]
        ways += [lambda body: body.read(), lambda body: body.read(-1), lambda body: body.read(0) + body.read(5)]
        ways += [lambda body: body.readline(1) + body.readline() + body.readline(9)]
        for way in ways:
            self.assertEqual(read(way, 4), b"a\nbc")
            self.assertRaisesRegex(OSError, "1 bytes early", read, way, 5)

    def test_a_response_that_is_dropped_unclosed_does_not_block_the_successor(self) -> None:
        response = self.serve(lambda _: [b""])
        self.assertIsNone(Marks(self.dir).admit("a", 8))
        del response
        self.assertIsNotNone(Marks(self.dir).admit("a", 8))


class ASGIRequestTest(Case):
    """The client has fence 7, sends its body and disconnects."""

    def request(self, app: Any, abandon_after: float = 3600, method: str = "POST") -> "asyncio.Task[None]":
        messages = [{"type": "http.request"}]

        async def receive() -> dict[str, str]:
            return messages.pop() if messages else {"type": "http.disconnect"}

        guard = ASGIGuard(app, scope="a", marks=self.dir, abandon_after=abandon_after)
        headers = [(name.encode(), value.encode()) for name, value in under(7)]
        return asyncio.create_task(guard({"type": "http", "method": method, "headers": headers}, receive, mock.AsyncMock()))

    async def successor(self) -> None:
        async with asyncio.timeout(60):
            while not Marks(self.dir).admit("a", 8):  # noqa: ASYNC110
                await asyncio.sleep(0.01)

    def test_a_request_that_is_cancelled_while_it_enters_leaves_no_admission(self) -> None:
        admit, entered, cancelled = Marks.admit, threading.Event(), threading.Event()
        kept: list[Admission | None] = []  # so that the garbage collector cannot help

        def slowly(marks: Marks, scope: str, fence: int) -> Admission | None:
            kept.append(admit(marks, scope, fence))
            entered.set()
            cancelled.wait()
            return kept[0]

        async def main() -> None:
            with mock.patch.object(Marks, "admit", slowly):
                request = self.request(self.fail)
                await asyncio.to_thread(entered.wait)
            request.cancel()
            await asyncio.wait([request])
            cancelled.set()
            await self.successor()

        asyncio.run(main())

    def test_cancellation_reaches_an_application_that_does_not_listen(self) -> None:
        async def main() -> None:
            async def app(*_: object) -> None:
                request.cancel()
                await asyncio.Future()

            request = self.request(app)
            await asyncio.wait([request])
            self.assertTrue(request.cancelled())
            await self.successor()

        asyncio.run(main())

    def test_a_disconnect_is_reported_after_abandon_after_or_to_a_view_that_polls_or_reads(self) -> None:
        seen: list[str] = []

        async def listens(_: object, receive: Any, send: object) -> None:
            await receive()
            seen.append((await receive())["type"])

        async def polls(_: object, receive: Any, send: object) -> None:
            await receive()
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(receive(), 0.01)
            seen.append((await receive())["type"])

        async def main() -> None:
            requests = self.request(listens, 0.01), self.request(polls), self.request(listens, method="GET")
            await asyncio.wait_for(asyncio.gather(*requests), 60)

        asyncio.run(main())
        self.assertEqual(seen, ["http.disconnect"] * 3)

    def test_a_refusal_ends_on_a_server_that_waits_for_the_body_to_be_read(self) -> None:
        async def main() -> None:
            unread: asyncio.Queue[dict[str, object]] = asyncio.Queue(1)
            unread.put_nowait({"type": "http.request", "more_body": True})

            async def send(message: Any) -> None:
                if message["type"] == "http.response.body":
                    await unread.put({"type": "http.disconnect"})

            guard = ASGIGuard(mock.AsyncMock(), scope="a", marks=self.dir)
            await asyncio.wait_for(guard({"type": "http", "headers": []}, unread.get, send), 60)
            self.assertNotIn("more_body", {} if unread.empty() else unread.get_nowait())

        asyncio.run(main())

    def test_a_thread_that_the_application_detaches_does_not_block_the_successor(self) -> None:
        stop = threading.Event()

        async def app(*_: object) -> None:
            asyncio.get_running_loop().run_in_executor(None, stop.wait)

        async def main() -> None:
            try:
                await self.request(app)
                await self.successor()
            finally:
                stop.set()

        asyncio.run(main())
