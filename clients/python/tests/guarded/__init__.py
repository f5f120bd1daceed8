"""What the applications of the suite in tests/guards have in common. That suite describes their routes."""

import asyncio
import pathlib
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any

from leadership.guard import ASGIGuard

App = Callable[[Any, Any, Any], Awaitable[None]]

PATIENCE = 0.2
LARGE = b"x" * (16 << 20)


class Job:
    """The effects of one request."""

    def __init__(self, path: str, fence: str) -> None:
        _, self.style, self.action, self.scope = path.split("/")
        self._fence, self._log = fence, pathlib.Path(f"{self.scope}.log")

    def record(self, event: str) -> None:
        with self._log.open("a") as file:
            file.write(f"{event} {self._fence}\n")

    def write(self) -> None:
        if self.action == "fail":
            raise RuntimeError("the view fails")
        self.record("begun")
        while pathlib.Path(f"{self.scope}.hold{self._fence}").exists():
            time.sleep(0.02)
        self.record("wrote")

    async def write_async(self) -> None:
        if self.action == "remote":  # like a database, which goes on if its caller is cancelled
            database = threading.Thread(target=self.write)
            database.start()
            await until(lambda: not database.is_alive())
        elif self.action == "impatient":
            await self.with_timeout(asyncio.to_thread(self.write))
        else:
            await asyncio.to_thread(self.write)

    async def with_timeout(self, work: Awaitable[None]) -> None:
        """Cancel work as soon as its write has begun."""
        task = asyncio.ensure_future(work)
        await until(lambda: task.done() or (self._log.exists() and f"begun {self._fence}" in self._log.read_text()))
        task.cancel()
        await asyncio.wait([task])

    @property
    def streams(self) -> bool:
        return self.action in ("late", "large", "flood", "stream", "idle")

    def chunks(self) -> Iterator[bytes]:
        yield LARGE if self.action == "large" else b"x"
        if self.action == "late":
            self.write()
        while self.action in ("flood", "stream"):
            time.sleep(0.02)
            yield LARGE[: 1 << 20 if self.action == "flood" else 1]

    async def chunks_async(self) -> AsyncIterator[bytes]:
        chunks = self.chunks()
        while chunk := await asyncio.to_thread(next, chunks, b""):
            yield chunk
        if self.action == "idle":
            await asyncio.Event().wait()


async def until(condition: Callable[[], bool]) -> None:
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.02)


def guarded(app: App) -> App:
    def job_of(request: Any) -> Job:
        return Job(request["path"], dict(request["headers"]).get(b"leadership-fence", b"").decode())

    def timeout(action: str, app: App) -> App:
        async def middleware(request: Any, receive: Any, send: Any) -> None:
            if (job := job_of(request)).action != action:
                await app(request, receive, send)
                return
            await job.with_timeout(app(request, receive, send))
            await send({"type": "http.response.start", "status": 504})
            await send({"type": "http.response.body"})

        return middleware

    async def entered(request: Any, receive: Any, send: Any) -> None:
        job_of(request).record("entered")
        await timeout("inner-timeout", app)(request, receive, send)

    return timeout("timeout", ASGIGuard(entered, scope=lambda request: job_of(request).scope, marks="marks", patience=PATIENCE))
