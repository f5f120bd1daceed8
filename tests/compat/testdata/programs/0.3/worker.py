"""Uses the Python member of release 0.3 or later; see app.go for the commands. Never adapt it to the working tree.

The command "defaults SCOPE" leads with default settings, prints "gained SCOPE", and stops when its input ends.
COMPAT_MEMBER names the member's file or package. COMPAT_NOW, in Unix seconds, replaces the wall clock.
"""
import os
import signal
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.environ["COMPAT_MEMBER"]))
import leadership

if "COMPAT_NOW" in os.environ:
    time.time = lambda: int(os.environ["COMPAT_NOW"])

command, scope, *args = sys.argv[1:]
stop = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stop.set())


def lead(lease):
    print("leading", lease.fence, flush=True)
    while lease.sleep(60):
        pass


def lead_until_input_ends(lease):
    print("gained", scope, flush=True)
    sys.stdin.read()
    stop.set()


def job(lease):
    print("ran", flush=True)
    if (input() if args[1] == "input" else args[1]) != "succeed":
        raise RuntimeError("told to fail")


try:
    if command == "run":
        leadership.run(scope, lead, ttl=3000, stop=stop)
    elif command == "defaults":
        leadership.run(scope, lead_until_input_ends, stop=stop)
    elif command == "once":
        leadership.once(scope, args[0], job, ttl=60)
    else:
        leadership.once_per(scope, int(args[0]), job, ttl=60)
except Exception as error:
    print("error", type(error).__name__, flush=True)
    raise
