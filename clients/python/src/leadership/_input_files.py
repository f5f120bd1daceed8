"""Reads the files that people supply. It repairs nothing, and its errors quote no part of a secret."""

import base64
import encodings.utf_8_sig  # noqa: F401 - a fork during its first use would copy the lock of the import
import functools
import itertools
import os
import re
import stat
import time

from ._options import Path

_MAX_FILE = 4 << 20  # bytes
_COARSEST_TIME = 2  # seconds; within one step of a file system's clock, a file can change and keep its times

# A line that is meant to begin or end a PEM block, even if an editor has replaced its dashes or spaces.
_BOUNDARY = re.compile(r"^[^#\n]*(?:[-\u2010-\u2015]{2} ?(?:BEGIN|END)\s[A-Z0-9]|\b(?:BEGIN|END).?CERTIFICATE).*", re.M)
_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----[ \t\r]*\n[\w\s+/=:,-]*\n-----END \1-----\s*", re.A)
_CERTIFICATE = re.compile(r"^-----BEGIN CERTIFICATE-----([^-]*)-----END", re.M)
_NOT_ASCII = re.compile(r"[^\0-\x7f]")
_NOT_IN_TOKEN = re.compile(r"""[^!-~]|["']""")


def content_of(path: Path) -> bytes:
    with open(path, "rb", buffering=0) as file:
        content = b""
        while len(content) < _MAX_FILE and (part := file.read(1 << 14)):
            content += part
        return content


def current_content(path: Path) -> bytes:
    """Like content_of, for a file that every call needs. Each system call lets another thread in, so this usually makes one."""
    now, status = time.time(), os.stat(path)
    if not stat.S_ISREG(status.st_mode) or now - max(status.st_mtime, status.st_ctime) < _COARSEST_TIME:
        return content_of(path)
    return _content_at(os.fspath(path), (status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns))


@functools.lru_cache(8)
def _content_at(path: str, version: tuple[int, ...]) -> bytes:
    return content_of(path)


def first_certificate(content: bytes) -> bytes:
    """Return the first certificate of a PEM file in DER, or nothing."""
    found = _CERTIFICATE.search(content.decode("utf-8-sig", errors="replace"))
    return base64.b64decode(found[1]) if found else b""


def read_token(path: Path) -> str:
    token = _read_text(path).strip()
    if (odd := _NOT_IN_TOKEN.search(token)) or not token:
        problem = f"contains {odd[0]!a}" if odd else "is empty"
        raise ValueError(f"the token file {path} {problem}; it must contain only the token")
    return token


def check_pem(path: Path | None) -> None:
    """Raise ValueError for a block that OpenSSL would skip, or refuse without saying why. Leave a missing file to OpenSSL."""
    text = _read_text(path) if path and os.path.isfile(path) else ""
    lines = _BOUNDARY.finditer(text)
    for begin, end in itertools.zip_longest(lines, lines):
        if not _BLOCK.fullmatch(block := text[begin.start() : (end or begin).end()]):
            line = text.count("\n", 0, begin.start()) + 1
            raise ValueError(f"{path}: the PEM block at line {line} {_damage(block)}")


def _damage(block: str) -> str:
    if odd := _NOT_ASCII.search(block):
        return f"contains {odd[0]!a}, which is not ASCII; remove that, or copy the block again from the original"
    if block[0] in " \t":
        return "is indented; remove the spaces at the start of its lines"
    if "END" in (first := block.partition("\n")[0]) and "BEGIN" in first:
        return "has BEGIN and END on one line; give it real line breaks, LF or CRLF"
    return "is incomplete, or has other text in it; copy it again from the original, or remove it"


def _read_text(path: Path) -> str:
    text = content_of(path).decode("utf-8-sig", errors="replace")
    if "\0" in text:
        raise ValueError(f"{path} contains a NUL byte: it is binary, or in UTF-16 or UTF-32; save it as UTF-8 text")
    return text
