"""Uses the Python package that COMPAT_MEMBER names; see main.go for the commands."""
import os
import signal
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.environ["COMPAT_MEMBER"]))
import leadership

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
