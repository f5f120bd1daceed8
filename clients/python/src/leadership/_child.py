"""The child process of direct mode, and the private channel to it (cmd/internal/child).

Background threads use this module, so it must bypass the patches of gevent and eventlet.
"""

import _socket
import array
import contextlib
import errno
import os
import shutil
import signal
import socket

from . import _clock, _native
from ._errors import Refused
from ._witness import exit_key

REGISTRY_VARIABLE = "LEADERSHIP_REGISTRY"

_ARGUMENTS = ("serve-package", "sockets-1")
_GREET_WITHIN, _QUIT_WITHIN, _CHECK_EVERY = 60, 10, 0.02  # seconds
_MAX_CHILDREN = 64
_REMEDY = "install omnirelay-leadership from a wheel for this platform, or put omnirelay of the package's release on the PATH"


def find_program() -> str:
    if os.name != "posix":
        raise OSError("direct mode needs a Unix system; use a cluster, or `omnirelay run`")
    bundled = os.path.join(os.path.dirname(__file__), "omnirelay-direct")
    if program := os.environ.get("OMNIRELAY_PROGRAM") or (bundled if os.path.exists(bundled) else shutil.which("omnirelay")):
        return os.path.abspath(program)
    raise FileNotFoundError(f"direct mode needs a program that this installation lacks; {_REMEDY}")


class _Child:
    def __init__(self, registry: str | None) -> None:
        self._registry = registry
        self._lock, self._pid, self._has_served = _native.new_lock(), 0, False
        self._channel = -1  # not a socket object, which Python would close before the process has ended

    def connect(self, program: str, timeout: float) -> _socket.socket:
        near, far = _socket.socketpair()
        try:
            with self._lock:
                if not self._is_running():
                    self._start(program)
                with contextlib.closing(_socket.socket(fileno=os.dup(self._channel))) as channel:
                    channel.settimeout(timeout)
                    channel.sendmsg([b"c"], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [far.fileno()]))])
                pid = self._pid
            self._await_receipt(near, pid, _clock.now() + timeout)
        except BaseException:
            near.close()
            raise
        finally:
            far.close()
        return near

    def _await_receipt(self, near: _socket.socket, pid: int, deadline: float) -> None:
        """Return once the child has answered on a new connection. macOS can discard a socket that is closed in transit."""
        near.settimeout(_CHECK_EVERY)
        near.sendall(b"OPTIONS * HTTP/1.1\r\nHost: child\r\n\r\n")
        answer = b""
        while not answer.endswith(b"\r\n\r\n"):
            with contextlib.suppress(TimeoutError):
                if part := near.recv(1024):
                    answer += part
                    continue
            with self._lock:
                if not self._is_running() or self._pid != pid:
                    raise ConnectionError("the child process has ended")
            if _clock.now() >= deadline:
                raise TimeoutError("the child process accepts no connection")
            if _native.in_greenlet():
                _native.nap()

    def close(self) -> None:
        """Return when the child has closed its connections and exited. Closing the channel would not do, if a fork has it too."""
        with self._lock:
            if not self._is_running():
                return
            pid, channel, self._pid = self._pid, self._channel, 0
        with contextlib.suppress(OSError):
            os.write(channel, b"q")
        _socket.close(channel)
        deadline = _clock.now() + _QUIT_WITHIN
        while _exit_code(pid, os.WNOHANG) is None:
            if _clock.now() >= deadline:
                os.kill(pid, signal.SIGKILL)
            _native.sleep(0.002)

    def _is_running(self) -> bool:
        if self._pid and _exit_code(self._pid, os.WNOHANG) is not None:
            _socket.close(self._channel)
            self._pid = 0
        return self._pid != 0

    def _start(self, program: str) -> None:
        channel, far = _socket.socketpair()
        with contextlib.closing(channel):
            with contextlib.closing(far):
                pid = self._spawn(program, far)
            answer = b""
            with contextlib.suppress(OSError):
                channel.settimeout(_GREET_WITHIN)
                channel.sendall(f"watch {exit_key()} {os.getpid()}\n".encode())
                answer = channel.recv(1024)
            if answer.startswith(b"ok "):
                self._pid, self._channel, self._has_served = pid, channel.detach(), True
                return
        if (code := _exit_code(pid, os.WNOHANG)) is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
            code = _exit_code(pid, 0)
        if self._has_served or code == -signal.SIGTERM:  # a service manager's signal came before the child could ignore it
            raise ConnectionError(f"{program} has ended during its start")
        raise Refused("unsupported", f"{program} cannot serve this package, and may be of another release; {_REMEDY}")

    def _spawn(self, program: str, channel: _socket.socket) -> int:
        import posix

        actions = [(os.POSIX_SPAWN_DUP2, channel.fileno(), 0), (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
        environment = {**os.environ, REGISTRY_VARIABLE: self._registry or ""}
        if self._registry is None:
            del environment[REGISTRY_VARIABLE]
        try:
            return posix.posix_spawn(program, [program, *_ARGUMENTS], environment, file_actions=actions, setpgroup=0)
        except OSError as error:
            if self._has_served or error.errno in (errno.EAGAIN, errno.ENOMEM):
                raise
            raise Refused("unsupported", f"cannot start {program}: {error.strerror}; {_REMEDY}") from None


def _exit_code(pid: int, options: int) -> int | None:
    """Reap a child. Return None if it is still running."""
    import posix

    try:
        reaped, status = posix.waitpid(pid, options)
    except ChildProcessError:  # the application has reaped it, as gunicorn's master does
        return 0
    return os.waitstatus_to_exitcode(status) if reaped else None


# A fork starts a child of its own. It keeps its parent's channel open, because it may be doing a part of the parent's work.
_children: dict[int, dict[str | None, _Child]] = {}


def connect(program: str, registry: str | None, timeout: float) -> _socket.socket:
    """Return a new connection to this process's child for a registry, which is started first if it is not running."""
    children = _children.setdefault(os.getpid(), {})
    if registry not in children and len(children) >= _MAX_CHILDREN:
        raise Refused(
            "invalid", f"this process uses {_MAX_CHILDREN} registries, each with a child; call close() first", "registry"
        )
    return children.setdefault(registry, _Child(registry)).connect(program, timeout)


def close() -> None:
    for child in list(_children.pop(os.getpid(), {}).values()):
        child.close()
