"""The one background thread that runs the coroutines of a pool's calls.

asyncio cannot do this, because its sockets and selectors belong to the greenlets of a program that has patched them.
"""

import _socket
import _thread
import collections
import contextlib
import math
import socket
import types
from collections.abc import Callable, Coroutine, Generator
from typing import NamedTuple, TypeVar

from . import _clock, _native
from ._monitor import Monitor

T = TypeVar("T")
Condition = Callable[[], object]

_TICK, _LONGEST_TICK = 0.05, 0.15  # seconds; bounds how late a condition is seen that nobody announces, such as a stop event
_TASKS_PER_SECOND = 10_000  # whose conditions the ticks may check
_MAX_HELPERS = 8


class _Wait(NamedTuple):
    condition: Condition
    deadline: float
    descriptor: int | None


_NO_WAIT = _Wait(bool, -math.inf, None)


@types.coroutine
def _suspend(wait: _Wait) -> Generator[_Wait, None, None]:
    yield wait


async def until(condition: Condition, deadline: float = math.inf, readable: int | None = None) -> bool:
    """Wait for a condition, a time or a descriptor, and return the condition. It is checked when the task's monitor notifies."""
    if not condition():
        await _suspend(_Wait(condition, deadline, readable))
    return bool(condition())


class _Task:
    def __init__(self, loop: "Loop", start: Callable[[], Coroutine[_Wait, None, None]], monitor: Monitor) -> None:
        self.loop, self.start, self.monitor, self.wait = loop, start, monitor, _NO_WAIT
        self.steps: Coroutine[_Wait, None, None] | None = None

    def wake(self) -> None:
        self.loop.wake(self)


class _Readers:
    """The descriptors that the loop waits for, and a socket with which other threads end that wait."""

    def __init__(self) -> None:
        self.tasks: dict[int, _Task] = {}
        self._select, poll = _native.selectors()
        self._poll = poll and poll()
        self._bell, self._ringer = _socket.socketpair() if hasattr(_socket, "socketpair") else socket.socketpair()
        self._ringer.setblocking(False)
        if self._poll:
            self._poll.register(self._bell, 1)

    def add(self, descriptor: int, task: _Task) -> None:
        self.tasks[descriptor] = task
        if self._poll:
            self._poll.register(descriptor, 1)  # POLLIN

    def remove(self, descriptor: int) -> None:
        del self.tasks[descriptor]
        if self._poll:
            self._poll.unregister(descriptor)

    def ring(self) -> None:
        with contextlib.suppress(OSError):
            self._ringer.send(b"!")

    def wait(self, seconds: float) -> list[_Task]:
        if self._poll:
            ready = [descriptor for descriptor, _ in self._poll.poll(1000 * seconds)]
        else:  # Windows takes 512 sockets at a time
            every = [self._bell.fileno(), *self.tasks]
            ready = [
                d for at in range(0, len(every), 512) for d in self._select(every[at : at + 512], [], [], 0 if at else seconds)[0]
            ]
        if self._bell.fileno() in ready:
            self._bell.recv(4096)
        return [self.tasks[descriptor] for descriptor in ready if descriptor in self.tasks]

    def close(self) -> None:
        self._bell.close()
        self._ringer.close()


class Loop:
    """Tasks run under the lock, and must neither block nor raise. Every method needs the lock."""

    current: _Task
    _readers: _Readers

    def __init__(self, lock: _thread.RLock, tick: Callable[[float], bool]) -> None:
        """The thread calls tick regularly, and ends once that returns false and no task is left."""
        self._lock, self._tick = lock, tick
        self._tasks: dict[_Task, None] = {}
        self._woken: dict[_Task, None] = {}
        self._chores: collections.deque[Callable[[], None]] = collections.deque()
        self._helpers, self._due = 0, 0.0
        self._is_running = self._sleeps = False

    def spawn(self, steps: Callable[[], Coroutine[_Wait, None, None]], monitor: Monitor) -> None:
        """Start a task. An exception from a signal handler may interrupt this anywhere, and leaves the loop usable."""
        if not self._is_running:
            readers = _Readers()
            _native.start(lambda: self._run(readers))
            self._readers, self._is_running = readers, True
        task = _Task(self, steps, monitor)
        monitor.wakers.add(task.wake)
        self._tasks[task] = None
        self.wake(task)

    def wake(self, task: _Task) -> None:
        self._woken[task] = None
        if self._sleeps:
            self._sleeps = False
            self._readers.ring()

    def unlocked(self, function: Callable[[], T]) -> T:
        """Make a system call for a task. Beside busy threads even a quick one takes long, and keepalives need the lock."""
        self._lock.release()
        try:
            return function()
        finally:
            self._lock.acquire()

    async def in_thread(self, function: Callable[[], T], give_up: Condition = bool) -> T:
        """Call a function that may block in one of a few helper threads. Raise InterruptedError if give_up comes first."""
        task = self.current
        outcome: list[tuple[T] | Exception] = []

        def chore() -> None:
            try:
                outcome.append((function(),))
            except Exception as error:
                outcome.append(error)
            with self._lock:
                task.wake()

        self._chores.append(chore)
        if self._helpers < _MAX_HELPERS:
            self._helpers += 1
            try:
                self.unlocked(lambda: _native.start(self._help))
            except RuntimeError:  # Python starts no threads while it exits
                self.unlocked(self._help)
        await until(lambda: outcome or give_up())
        if not outcome:
            with contextlib.suppress(ValueError):
                self._chores.remove(chore)
            raise InterruptedError("the call has ended")
        if isinstance(result := outcome[0], Exception):
            raise result
        return result[0]

    def _help(self) -> None:
        while True:
            with self._lock:
                if not self._chores:
                    self._helpers -= 1
                    return
                chore = self._chores.popleft()
            chore()

    def _run(self, readers: _Readers) -> None:
        with contextlib.closing(readers):
            with self._lock:
                if not self._is_running or self._readers is not readers:  # its start was interrupted
                    return
            _native.defer_deliveries()
            while (pause := self._pause()) is not None:
                ready = readers.wait(pause)
                with self._lock:
                    self._sleeps = False
                    for task in ready:
                        self._step(task)
                    self._step_woken()

    def _pause(self) -> float | None:
        """Return how long to wait for descriptors, or None if the thread must end."""
        with self._lock:
            if (now := _clock.now()) >= self._due:
                if not (self._tick(now) or self._tasks):
                    self._is_running = False
                    return None
                self._due = now + max(_TICK, min(len(self._tasks) / _TASKS_PER_SECOND, _LONGEST_TICK))
                self._woken |= self._tasks
            self._sleeps = not self._woken
            return self._due - now if self._sleeps else 0

    def _step_woken(self) -> None:
        woken, self._woken, now = self._woken, {}, _clock.now()
        for task in woken:
            if task in self._tasks and (now >= task.wait.deadline or task.wait.condition()):
                self._step(task)
            elif task in self._tasks:
                self._wake_by(task.wait.deadline)

    def _wake_by(self, deadline: float) -> None:
        self._due = min(self._due, deadline + len(self._tasks) / _TASKS_PER_SECOND)  # many timers share one tick

    def _step(self, task: _Task) -> None:
        if task.wait.descriptor is not None:
            self._readers.remove(task.wait.descriptor)
        try:
            self.current, task.steps = task, task.steps or task.start()
            task.wait = task.steps.send(None)
        except StopIteration:
            del self._tasks[task]
            task.monitor.wakers.discard(task.wake)
            task.wait = _NO_WAIT  # its condition may refer to the task, and leave the whole call to the garbage collector
            return
        self._wake_by(task.wait.deadline)
        if task.wait.descriptor is not None:
            self._readers.add(task.wait.descriptor, task)
