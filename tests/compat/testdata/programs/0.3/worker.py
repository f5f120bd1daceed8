"""Uses the Python member of release 0.3 or later; see app.go for the commands. Never adapt it to the working tree.

COMPAT_MEMBER names the member's file. COMPAT_NOW, in Unix seconds, replaces the wall clock.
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


def job(lease):
    print("ran", flush=True)
    if args[1] != "succeed":
        raise RuntimeError("told to fail")


if command == "run":
    leadership.run(scope, lead, ttl=3000, stop=stop)
elif command == "once":
    leadership.once(scope, args[0], job, ttl=60)
else:
    leadership.once_per(scope, int(args[0]), job, ttl=60)
