"""Keeps passwords out of the package's own messages. The service masks the text that it stores."""

import re

_PASSWORD = re.compile(r"(://[^\s:/]{0,256}:)\S{1,2048}(?=@)|(password ?= ?)(?:\\?'[^']{0,2048}'|[^\s&]+)", re.I)


def masked(text: str) -> str:
    return _PASSWORD.sub(r"\1\2***", text)


def shortened(text: str, limit: int) -> str:
    """Return at most limit bytes. A value that the cut would split is dropped, because half a credential cannot be recognized."""
    data = masked(text).encode(errors="replace")
    start = data[:limit].decode(errors="ignore")
    return start if len(data) <= limit else re.sub(r"([:=])\S*$", r"\1", start)
