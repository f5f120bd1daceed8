"""Lets the takes, and the releases, of a pool's concurrent calls share a request.

A batch has what one iteration of the loop brings, and grows for a moment while earlier requests are pending. A task of its own
sends it, so the end of one call does not concern the others. A call that gets no answer from its batch sends its request
alone, and so meets only its own refusal.
"""

import collections
import contextlib
import dataclasses
from collections.abc import Awaitable, Callable, Sized
from typing import TypeVar

from . import _clock
from ._errors import Refused
from ._link import Link
from ._loop import Condition, Loop, until
from ._monitor import Monitor
from ._nodes import Command, leaves_doubt
from ._options import Json

T = TypeVar("T")

TAKE, _TAKES = "/control/jobs/take", "/control/jobs/batch"
MAX_CLAIMS = 40  # in one request, which may have to hold each scope twice, and its error

_MAX_PENDING = 2  # requests to one path, beyond which a batch waits
_PATIENCE = 0.02  # seconds; the loop's next tick then sends it, so that a slow request does not hold up later calls


@dataclasses.dataclass(eq=False)
class _Part:
    link: Link
    body: Json
    give_up: Condition
    wake: Callable[[], None]
    answer: Json | None = None
    in_doubt: bool = False  # it was sent as a take, and may have taken effect
    is_done: bool = False


_Send = Callable[[Link, str, list[_Part]], Awaitable[None]]


class Batches:
    def __init__(self, loop: Loop, monitor: Monitor, calls: Sized, new_link: Callable[[], Link], *, shares_takes: bool) -> None:
        self._loop, self._monitor, self._calls, self._new_link = loop, monitor, calls, new_link
        self._shares_takes = shares_takes
        self._open: dict[str, list[_Part]] = {}  # by path, the batch that takes further parts
        self._pending = collections.Counter[str]()  # by path, the requests in flight

    async def take(self, link: Link, command: Command, give_up: Condition) -> Json:
        """Like Link.command, for TakeRun."""
        part = _Part(link, command.body, give_up, self._loop.current.wake)
        if self._shares_takes:
            await self._share(_TAKES, part, self._send_takes)
        if part.answer:
            return part.answer
        try:
            return await self._counted(_TAKES, link.command(TAKE, command, give_up))
        finally:
            link.in_doubt |= part.in_doubt

    async def release(self, link: Link, path: str, body: Json, give_up: Condition) -> Json:
        """Like Link.command, for a Resign that has only one claim, in givenUp or finished."""
        await self._share(path, part := _Part(link, body, give_up, self._loop.current.wake), _send_releases)
        return await self._counted(path, link.command(path, body, give_up)) if part.answer is None else part.answer

    async def _counted(self, path: str, request: Awaitable[T]) -> T:
        self._pending[path] += 1
        try:
            return await request
        finally:
            self._pending[path] -= 1
            if not self._pending[path]:
                del self._pending[path]
            if path in self._open:
                self._monitor.notify()

    async def _share(self, path: str, part: _Part, send: _Send) -> None:
        if len(self._calls) < 2 or part.link.trouble:  # a link that has failed keeps to its own pauses
            return
        parts = self._open.get(path)
        if parts is None or len(parts) == MAX_CLAIMS:
            batch = parts = self._open[path] = []
            self._loop.spawn(lambda: self._run(path, batch, send), self._monitor)
        parts.append(part)
        if len(parts) == MAX_CLAIMS:
            self._monitor.notify()
        await until(lambda: part.is_done or (not part.in_doubt and part.give_up()))
        if not part.is_done:
            parts.remove(part)

    async def _run(self, path: str, parts: list[_Part], send: _Send) -> None:
        latest = _clock.now() + _PATIENCE
        await until(lambda: self._pending[path] < _MAX_PENDING or len(parts) == MAX_CLAIMS or _clock.now() >= latest)
        if self._open.get(path) is parts:
            del self._open[path]
        if len(parts) > 1:
            link = self._new_link()
            with contextlib.suppress(Exception):  # each call meets the problem again, and can raise it
                await self._counted(path, send(link, path, parts))
            for part in parts:
                part.link.continue_from(link)
        for part in parts:
            part.is_done = True
            part.wake()

    async def _send_takes(self, link: Link, path: str, parts: list[_Part]) -> None:
        """Make one attempt. Each take has its own id, under which it is repeated alone."""
        body: Json = {"calls": []}
        sent: list[_Part] = []

        def fill() -> None:
            sent.extend(part for part in parts if not part.give_up())
            for part in sent:
                part.link.before_sending()
                part.in_doubt = True
            body["calls"] = [{"take": part.body} for part in sent]

        link.before_sending = fill
        try:
            results = (await link.send(path, body, _all_give_up(parts)))["results"]
        except Exception as error:
            if isinstance(error, Refused) and sent:  # as by a node that is older than this package
                self._shares_takes = False
            for part in sent:
                part.in_doubt = link.may_have_served(error)
            raise
        for part, result in zip(sent, results, strict=True):
            part.answer = result.get("take")
            part.in_doubt = not part.answer and leaves_doubt(result["refusal"].get("code"))


async def _send_releases(link: Link, path: str, parts: list[_Part]) -> None:
    """A refusal does not say which result has caused it. The registry has recorded the others, and confirms each again."""
    body = {name: [claim for part in parts for claim in part.body.get(name, ())] for name in ("givenUp", "finished")}
    answer = await link.command(path, body, _all_give_up(parts))
    for part in parts:
        part.answer = answer


def _all_give_up(parts: list[_Part]) -> Condition:
    return lambda: all(part.give_up() for part in parts)
