"""WSGI and ASGI middleware that rejects requests with a stale fencing token. It needs a Unix system.

Once a request has run under one token, none runs under a lower token of that scope. That holds across restarts, and among
all processes that share the directory of marks. An admitted request has its Authority under the key "leadership.authority".
"""

import asyncio
import contextlib
import http
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, MutableMapping
from typing import Any
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from . import _clock
from ._gate import RETRY_EVERY, Authority, Gate, Rejection, read_authority
from ._marks import Admission
from ._options import Path

__all__ = ["ASGIGuard", "Authority", "WSGIGuard"]

_KEY = "leadership.authority"

_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]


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
            authority = read_authority(lambda name: environ.get("HTTP_" + name.upper().replace("-", "_"), ""), wanted)
            arrived = _clock.now()
            while not (admission := self._gate.try_enter(authority, arrived)):
                time.sleep(RETRY_EVERY)
        except Rejection as rejection:
            start_response(f"{rejection.status} {http.HTTPStatus(rejection.status).phrase}", rejection.headers)
            return [rejection.body]
        try:
            environ[_KEY] = authority
            return _GuardedBody(self._app(environ, start_response), admission)
        except BaseException:
            admission.close()
            raise


class _GuardedBody:
    """Keeps the admission until the server closes the body, because an application can still act while it is iterated."""

    def __init__(self, body: Iterable[bytes], admission: Admission) -> None:
        self._body, self._admission = body, admission

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._body)

    def close(self) -> None:
        with contextlib.closing(self._admission):
            if hasattr(self._body, "close"):
                self._body.close()


class ASGIGuard:
    """Like WSGIGuard, for an ASGI application under asyncio. A scope function gets the ASGI connection scope.

    A WebSocket on a guarded path is refused, because it would keep the next leader waiting for as long as it is open.
    """

    def __init__(
        self,
        app: Callable[[Any, Any, Any], Awaitable[None]],
        *,
        scope: str | Callable[[_Message], str | None],
        marks: Path,
        patience: float = 5,
    ) -> None:
        self._app, self._scope, self._gate = app, scope, Gate(marks, patience)

    async def __call__(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        wanted = None if scope["type"] == "lifespan" else self._scope(scope) if callable(self._scope) else self._scope
        if wanted is None:
            await self._app(scope, receive, send)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close", "code": 1008})
        else:
            await self._guard(wanted, scope, receive, send)

    async def _guard(self, wanted: str, request: _Message, receive: _Receive, send: _Send) -> None:
        def header(name: str) -> str:
            return b",".join(value for key, value in request["headers"] if key.lower() == name.encode()).decode("latin-1")

        try:
            authority = read_authority(header, wanted)
            arrived = _clock.now()
            while not (admission := await asyncio.to_thread(self._gate.try_enter, authority, arrived)):  # noqa: ASYNC110
                await asyncio.sleep(RETRY_EVERY)  # the earlier request may be in another process
        except Rejection as rejection:
            headers = [(name.encode(), value.encode()) for name, value in rejection.headers]
            await send({"type": "http.response.start", "status": rejection.status, "headers": headers})
            await send({"type": "http.response.body", "body": rejection.body})
            return
        with contextlib.closing(admission):
            await self._app({**request, _KEY: authority}, receive, send)
