"""WSGI and ASGI middleware that rejects requests with a stale fencing token. It needs a Unix system.

Once a request has run under one token, none runs under a lower token of that scope. That holds across restarts, and among
all processes that share the directory of marks. An admitted request has its Authority under the key "leadership.authority".
Under "leadership.overtaken" it has a function that reports whether a newer leader has arrived.
docs/build/fencing.md has the rules.
"""

import asyncio
import concurrent.futures
import http
import time
from collections.abc import Callable, Iterable
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from . import _clock, _wsgi
from ._asgi import ABANDON_AFTER, App, Exchange, Message, Receive, Send, header, refuse
from ._gate import RETRY_EVERY, Authority, Gate, Rejection, read_authority, stale_token
from ._marks import Admission
from ._options import Path, seconds

__all__ = ["ASGIGuard", "Authority", "WSGIGuard"]


def _entries(authority: Authority, admission: Admission) -> dict[str, object]:
    return {"leadership.authority": authority, "leadership.overtaken": admission.overtaken}


class WSGIGuard:
    """Admits only the current leader of a scope to a WSGI application.

    scope is an id, or a function of the environment that returns an id, or None for a request that needs no leader. A
    higher token waits up to patience seconds for requests under lower tokens, and then gets status 503.
    """

    def __init__(
        self, app: WSGIApplication, *, scope: str | Callable[[WSGIEnvironment], str | None], marks: Path, patience: float = 5
    ) -> None:
        self._app, self._scope, self._gate = app, scope, Gate(marks, patience)

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        wanted = self._scope(environ) if callable(self._scope) else self._scope
        if wanted is None:
            return self._app(environ, start_response)
        try:
            authority = read_authority(lambda name: _wsgi.header(environ, name), wanted)
            arrived = _clock.now()
            while not (admission := self._gate.try_enter(authority, arrived)):
                time.sleep(RETRY_EVERY)
        except Rejection as rejection:
            start_response(f"{rejection.status} {http.HTTPStatus(rejection.status).phrase}", rejection.headers)
            return [rejection.body]
        environ.update(_entries(authority, admission))
        return _wsgi.serve(self._app, environ, start_response, admission)


class ASGIGuard:
    """Like WSGIGuard, for an ASGI application under asyncio. A scope function gets the ASGI connection scope.

    If the client disconnects after its upload, the framework learns of it when the response begins, or after abandon_after
    seconds; for GET and HEAD, at once. A WebSocket on a guarded path is refused, because it would keep the next leader waiting
    for as long as it is open.
    """

    def __init__(
        self,
        app: App,
        *,
        scope: str | Callable[[Message], str | None],
        marks: Path,
        patience: float = 5,
        abandon_after: float = ABANDON_AFTER,
    ) -> None:
        self._app, self._scope, self._gate = app, scope, Gate(marks, patience)
        self._abandon_after = seconds("abandon_after", abandon_after)
        # The views of a former leader can occupy every thread of the loop's own pool.
        self._threads = concurrent.futures.ThreadPoolExecutor(thread_name_prefix="leadership guard")

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        wanted = None if scope["type"] == "lifespan" else self._scope(scope) if callable(self._scope) else self._scope
        if wanted is None:
            await self._app(scope, receive, send)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close", "code": 1008})
        else:
            await self._guard(wanted, scope, receive, send)

    async def _guard(self, wanted: str, request: Message, receive: Receive, send: Send) -> None:
        try:
            authority = read_authority(lambda name: header(request, name), wanted)
            arrived = _clock.now()
            while not (admission := await self._try_enter(authority, arrived)):  # noqa: ASYNC110
                await asyncio.sleep(RETRY_EVERY)  # the earlier request may be in another process
        except Rejection as rejection:
            await _reject(rejection, receive, send)
            return
        exchange = Exchange(admission, receive, send, self._abandon_after)
        if not await exchange.run(self._app, {**request, **_entries(authority, admission)}):
            await _reject(stale_token(authority, admission.mark()), receive, send)

    async def _try_enter(self, authority: Authority, arrived: float) -> Admission | None:
        attempt = self._threads.submit(self._gate.try_enter, authority, arrived)
        try:
            return await asyncio.wrap_future(attempt)
        except asyncio.CancelledError:
            attempt.add_done_callback(_discard)
            raise


def _discard(attempt: concurrent.futures.Future[Admission | None]) -> None:
    if not attempt.cancelled() and not attempt.exception() and (admission := attempt.result()):
        admission.close()


async def _reject(rejection: Rejection, receive: Receive, send: Send) -> None:
    await refuse(rejection.status, rejection.headers, rejection.body, receive, send)
