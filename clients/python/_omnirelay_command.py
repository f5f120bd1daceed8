"""The command omnirelay of a platform's wheel. It is outside the package, whose import would slow every start."""

import os
import signal
import sys


def main() -> None:
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores them, which the command of `omnirelay run` would inherit
        signal.signal(number, signal.SIG_DFL)
    program = os.path.join(os.path.dirname(__file__), "leadership", "omnirelay-direct")
    try:
        os.execv(program, sys.argv)
    except OSError as error:
        sys.exit(f"omnirelay: cannot start {program}: {error.strerror}; install omnirelay-leadership again on this platform")
