"""The gate of a set of shards as WSGI and ASGI middleware. Its answers are those of the Go package adapters/shards."""

import contextlib
import http
import re
from collections.abc import Callable, Iterable
from typing import Any, Protocol
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from . import _asgi, _wsgi
from ._asgi import ABANDON_AFTER, App, Exchange, Message, Receive, Send
from ._errors import Misrouted
from ._shard_gate import Arrival

Key = str | bytes

_SCOPE, _FENCE, _LEASE = "leadership-to-scope", "leadership-to-fence", "leadership.lease"
_MAX_REPEATED = 1 << 20  # bytes of a body that Go's Transport sends again


class _Set(Protocol):
    @property
    def count(self) -> int: ...

    def _scope_of(self, key: Key) -> str: ...

    def _arrive(self, scope: str, fence: int = 0) -> Arrival[Any]: ...


class _Answer(Exception):
    """The response to a request that the application does not serve."""

    def __init__(self, status: int, text: str, *headers: tuple[str, str]) -> None:
        self.status, self.body = status, f"{text}\n".encode()
        self.headers = [
            *headers,
            ("content-type", "text/plain; charset=utf-8"),
            ("content-length", str(len(self.body))),
            ("x-content-type-options", "nosniff"),
        ]


def _answer_to(refusal: Misrouted | _Answer) -> _Answer:
    """A caller retries only if the answer repeats its fencing token."""
    return refusal if isinstance(refusal, _Answer) else _Answer(421, str(refusal), (_FENCE, str(refusal.fence)))


def _arrive(shards: _Set, key: Key, header: Callable[[str], str]) -> Arrival[Any]:
    scope, named = shards._scope_of(key), header(_SCOPE)
    if not named:
        return shards._arrive(scope)
    if named != scope:
        raise _Answer(400, f"{_SCOPE}: the key belongs to {scope}, one of {shards.count} shards")
    if not re.fullmatch("[0-9]{1,20}", fence := header(_FENCE)) or not 0 < int(fence) < 1 << 64:
        raise Misrouted("")
    return shards._arrive(scope, int(fence))


def wsgi(shards: _Set, app: WSGIApplication, key: Callable[[WSGIEnvironment], Key | None]) -> WSGIApplication:
    def gate(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if (wanted := key(environ)) is None:
            return app(environ, start_response)
        try:
            admitted = _arrive(shards, wanted, lambda name: _wsgi.header(environ, name)).enter()
        except (Misrouted, _Answer) as refusal:
            answer = _answer_to(refusal)
            _discard_body(environ)
            start_response(f"{answer.status} {http.HTTPStatus(answer.status).phrase}", answer.headers)
            return [answer.body]
        environ[_LEASE] = admitted.lease
        return _wsgi.serve(app, environ, start_response, admitted)

    return gate


def _discard_body(environ: WSGIEnvironment) -> None:
    """A server that closes a connection with unread data resets it, and the caller may then miss the answer."""
    length = str(environ.get("CONTENT_LENGTH", ""))
    if length.isdecimal() and 0 < int(length) <= _MAX_REPEATED:
        with contextlib.suppress(OSError):
            environ["wsgi.input"].read(int(length))


def asgi(shards: _Set, app: App, key: Callable[[Message], Key | None]) -> App:
    async def gate(scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan" or (wanted := key(scope)) is None:
            await app(scope, receive, send)
        elif scope["type"] == "websocket":  # it would hold up every handover
            await send({"type": "websocket.close", "code": 1008})
        elif answer := await serve(wanted, scope, receive, send):
            await _asgi.refuse(answer.status, answer.headers, answer.body, receive, send)

    async def serve(wanted: Key, request: Message, receive: Receive, send: Send) -> _Answer | None:
        try:
            admitted = await _arrive(shards, wanted, lambda name: _asgi.header(request, name)).enter_async()
        except (Misrouted, _Answer) as refusal:
            return _answer_to(refusal)
        exchange = Exchange(admitted, receive, send, ABANDON_AFTER, cancels=False)  # a handover waits for a slow view
        if await exchange.run(app, {**request, _LEASE: admitted.lease}):
            return None
        return _Answer(503, f"{admitted.lease.scope} has moved before the request's body was complete")  # the view has begun

    return gate
