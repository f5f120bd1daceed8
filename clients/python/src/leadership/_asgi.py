"""One admitted ASGI request."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, TypeVar

from ._handoffs import Handoffs
from ._nodes import log
from ._stall import CHECK_EVERY, Admission, Stall

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Any, Any, Any], Awaitable[None]]

T = TypeVar("T")

ABANDON_AFTER = 30  # seconds for which a disconnect is withheld from a view that may be writing


def header(request: Message, name: str) -> str:
    """Return a header of a request, with repeated values joined by commas."""
    return b",".join(value for key, value in request["headers"] if key.lower() == name.encode()).decode("latin-1")


async def refuse(status: int, headers: list[tuple[str, str]], body: bytes, receive: Receive, send: Send) -> None:
    """Answer a request that the application does not serve."""

    async def discard_body() -> None:  # Hypercorn cannot end a response while its queue of unread messages is full
        while (await receive()).get("more_body"):
            pass

    encoded = [(name.encode(), value.encode()) for name, value in headers]
    await send({"type": "http.response.start", "status": status, "headers": encoded})
    discarding = asyncio.create_task(discard_body())
    try:
        await send({"type": "http.response.body", "body": body})
    finally:
        discarding.cancel()


class Exchange:
    """Runs the application, and closes the admission when the application and its threads have ended.

    To stop an application, the exchange is cut: the application sees a client that has gone. Cancelling it is the last resort,
    because Quart and Django then return without stopping the task that runs the view. Without cancels, only the server does that.
    """

    def __init__(self, admission: Admission, receive: Receive, send: Send, abandon_after: float, *, cancels: bool = True) -> None:
        self._admission, self._server_receive, self._server_send = admission, receive, send
        self._abandon_after, self._stall, self._handoffs = abandon_after, Stall(admission), Handoffs(admission)
        self._waits: set[asyncio.Timeout] = set()
        self._started = asyncio.Event()  # the response has begun
        self._uploaded = self._responded = self._disconnected = False
        self._cut = self._told = False
        self._cancels = cancels

    async def run(self, app: App, request: Message) -> bool:
        """Return False if the request was cut before its response began."""
        if request.get("method") in ("GET", "HEAD"):  # such as a long poll, which must end with its client
            self._abandon_after = 0
        self._task = asyncio.create_task(self._serve(app, request))
        self._timer = asyncio.get_running_loop().call_later(CHECK_EVERY, self._check)  # also keeps the task alive
        self._task.add_done_callback(lambda _: self._check())
        try:
            await asyncio.wait([self._task])
        except asyncio.CancelledError:
            self._cancels = True
            self._cut_off()
            raise
        if not self._cut:
            self._task.result()
        return self._started.is_set() or not self._cut

    async def _serve(self, app: App, request: Message) -> None:
        self._handoffs.track()
        try:
            await app(request, self._receive, self._send)
        except Exception:
            if not self._cut:
                raise
            log.info("a request that the guard has ended raised an exception", exc_info=True)

    def _check(self) -> None:
        self._timer.cancel()
        if self._task.done() and not self._handoffs.abandoned():
            self._admission.close()
            return
        self._timer = asyncio.get_running_loop().call_later(CHECK_EVERY, self._check)
        if not self._cut:
            responding = self._started.is_set() and not self._responded
            if self._stall.too_long(reading=bool(self._waits) and not self._uploaded, responding=responding):
                self._cut_off()
        elif self._cancels and not self._told and not self._waits:
            self._told = self._task.cancel()

    def _cut_off(self) -> None:
        self._cut = True
        for wait in self._waits:
            if not wait.expired():
                wait.reschedule(0)

    async def _unless_cut(self, transfer: Callable[[], Awaitable[T]]) -> T | None:
        if not self._cut:
            wait = asyncio.timeout(None)
            try:
                async with wait:
                    self._waits.add(wait)
                    return await transfer()
            except TimeoutError:
                if not wait.expired():
                    raise
            finally:
                self._waits.discard(wait)
        self._told = True
        return None

    async def _receive(self) -> Message:
        message = await self._unless_cut(self._next_message)
        if message is None and not self._uploaded:  # a careless reader would take a disconnect for the end of the body
            raise ConnectionAbortedError("the guard has ended this request before its body was complete")
        return {"type": "http.disconnect"} if message is None else message

    async def _next_message(self) -> Message:
        message = await self._server_receive()
        if message["type"] == "http.request":
            self._uploaded = not message.get("more_body")
        elif message["type"] == "http.disconnect" and self._uploaded and not self._disconnected:
            # Frameworks would cancel the view, but a write that it has sent can still take effect. Only the first call
            # waits, so a view that polls for a disconnect finds it.
            self._disconnected = True
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._abandon_after):
                    await self._started.wait()
        return message

    async def _send(self, message: Message) -> None:
        async def transfer() -> bool:
            self._started.set()
            await self._server_send(message)
            return True

        if not await self._unless_cut(transfer):
            await asyncio.sleep(CHECK_EVERY)  # frameworks clean up better if they see the disconnect first
            raise ConnectionAbortedError("the guard has ended this request")
        if message.get("type") != "http.response.start":
            self._responded = not message.get("more_body")
