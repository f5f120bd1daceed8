"""High-water marks in a directory that the processes of one machine share.

Each scope has two files. NAME.mark holds the highest fencing token seen, and is locked only for a decision. NAME.run holds
the token under which requests are running, and each of those requests holds a shared lock on it.
"""

import contextlib
import fcntl
import hashlib
import io
import os

from ._options import Path

_DIGITS = 16  # every value has the same length, so one small write replaces it


class Stale(Exception):
    def __init__(self, required: int) -> None:
        self.required = required


class Admission:
    """Keeps higher fencing tokens waiting until it is closed."""

    def __init__(self, file: io.FileIO, mark_path: str, fence: int) -> None:
        self._file, self._pid = file, os.getpid()
        self._mark_path, self.fence = mark_path, fence

    def mark(self) -> int:
        """Return the scope's high-water mark, which a successor in any process raises before it waits."""
        try:
            with io.FileIO(self._mark_path) as file:
                return _read(file)
        except OSError:  # the next admission reports it
            return self.fence

    def overtaken(self) -> bool:
        return self.mark() > self.fence

    def close(self) -> None:
        if not self._file.closed and os.getpid() == self._pid:  # a forked child shares the lock, and must leave it alone
            _unlock(self._file)
        self._file.close()

    __del__ = close  # for a request whose event loop has stopped


class Marks:
    def __init__(self, directory: Path) -> None:
        self._directory = os.path.abspath(directory)
        os.makedirs(self._directory, exist_ok=True)
        _sync(os.path.dirname(self._directory))

    def admit(self, scope: str, fence: int) -> Admission | None:
        """Admit a request, or return None while requests under a lower token are running. Raise Stale for a lower token."""
        path = os.path.join(self._directory, hashlib.sha256(scope.encode()).hexdigest())
        with contextlib.ExitStack() as cleanup:
            mark = _open(path + ".mark")
            cleanup.callback(_unlock, mark)
            fcntl.flock(mark, fcntl.LOCK_EX)
            highest = _read(mark)
            if fence < highest:
                raise Stale(highest)
            if fence > highest:
                _write(mark, fence)
            run = _open(path + ".run")
            admission = Admission(run, path + ".mark", fence)
            if _read(run) != fence:
                try:
                    fcntl.flock(run, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    admission.close()
                    return None
                os.fsync(mark.fileno())
                _sync(self._directory)
                _write(run, fence)
            fcntl.flock(run, fcntl.LOCK_SH)
            return admission


def _open(path: str) -> io.FileIO:
    return io.FileIO(os.open(path, os.O_RDWR | os.O_CREAT, 0o660), "r+")


def _unlock(file: io.FileIO) -> None:
    fcntl.flock(file, fcntl.LOCK_UN)  # closing is not enough if the process has forked meanwhile
    file.close()


def _read(file: io.FileIO) -> int:
    text = os.pread(file.fileno(), _DIGITS + 1, 0)
    if text and not (len(text) == _DIGITS and text.isdigit()):
        raise OSError(f"a file of marks is damaged: it holds {text!r} instead of {_DIGITS} digits")
    return int(text or 0)


def _write(file: io.FileIO, fence: int) -> None:
    if os.pwrite(file.fileno(), b"%0*d" % (_DIGITS, fence), 0) != _DIGITS:
        raise OSError("a mark was written only in part")


def _sync(directory: str) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
