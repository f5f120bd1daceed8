"""The middleware, called directly. test_hosts.py runs it in real servers."""

import asyncio
import json
import wsgiref.util
import wsgiref.validate
from collections.abc import Callable, Iterator
from typing import Any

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
