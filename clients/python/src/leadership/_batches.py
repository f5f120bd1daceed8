"""Lets the takes, and the releases, that a pool's calls make in one iteration of its loop share a request.

No request waits for an earlier one. A task of its own sends each batch, so the end of one call does not concern the others.
A call that gets no answer from its batch sends its request alone, and so meets only its own refusal.
"""

import contextlib
import dataclasses
from collections.abc import Awaitable, Callable, Sized

from ._errors import Refused
from ._link import Link
from ._loop import Condition, Loop, until
from ._monitor import Monitor
from ._nodes import Command, leaves_doubt
from ._options import Json

TAKE, _TAKES = "/control/jobs/take", "/control/jobs/batch"
MAX_CLAIMS = 40  # in one request, which may have to hold each scope twice, and its error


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

    async def take(self, link: Link, command: Command, give_up: Condition) -> Json:
        """Like Link.command, for TakeRun."""
        part = _Part(link, command.body, give_up, self._loop.current.wake)
        if self._shares_takes:
            await self._share(_TAKES, part, self._send_takes)
        try:
            return part.answer or await link.command(TAKE, command, give_up)
        finally:
            link.in_doubt |= part.in_doubt

    async def release(self, link: Link, path: str, body: Json, give_up: Condition) -> Json:
        """Like Link.command, for a Resign that has only one claim, in givenUp or finished."""
        await self._share(path, part := _Part(link, body, give_up, self._loop.current.wake), _send_releases)
        return await link.command(path, body, give_up) if part.answer is None else part.answer

    async def _share(self, path: str, part: _Part, send: _Send) -> None:
        if len(self._calls) < 2 or part.link.trouble:  # a link that has failed keeps to its own pauses
            return
        parts = self._open.get(path)
        if parts is None or len(parts) == MAX_CLAIMS:
            batch = parts = self._open[path] = []
            self._loop.spawn(lambda: self._run(path, batch, send), self._monitor)
        parts.append(part)
        await until(lambda: part.is_done or (not part.in_doubt and part.give_up()))
        if not part.is_done:
            parts.remove(part)

    async def _run(self, path: str, parts: list[_Part], send: _Send) -> None:
        if self._open.get(path) is parts:
            del self._open[path]
        if len(parts) > 1:
            link = self._new_link()
            with contextlib.suppress(Exception):  # each call meets the problem again, and can raise it
                await send(link, path, parts)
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
