"""The member for `omnirelay conform`. With the argument asyncio, it uses leadership.aio."""

import asyncio
import os
import sys
import threading

import leadership
from leadership import aio

scope = os.environ["CONFORM_SCOPE"]
options: leadership.Options = {"ttl": int(os.environ["CONFORM_TTL_MS"]) / 1000}
if store := os.environ.get("CONFORM_STORE"):
    options["store"] = store
current: leadership.Lease | aio.Lease | None = None
finish = threading.Semaphore(0)


def say(line: str) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def obey() -> None:
    for line in sys.stdin:
        lease = current
        if line.strip() == "finish":
            finish.release()
        elif lease and lease.held():
            say(f"yes {lease.headers['leadership-scope']} {lease.headers['leadership-fence']}")
        else:
            say("no")
    os._exit(0)


def work(lease: leadership.Lease | aio.Lease) -> None:
    global current
    current = lease
    say(f"start {lease.fence}")
    finish.acquire()
    current = None


async def work_async(lease: aio.Lease) -> None:
    blocked = asyncio.ensure_future(asyncio.to_thread(work, lease))
    try:
        await asyncio.shield(blocked)
    finally:
        await blocked


threading.Thread(target=obey, daemon=True).start()
if key := os.environ.get("CONFORM_KEY"):
    try:
        leadership.once(scope, key, work, **options)
    except leadership.LeadershipError as error:
        print(error, file=sys.stderr)
    threading.Event().wait()
elif os.environ.get("CONFORM_TRY"):
    try:
        with leadership.lead(scope, wait=False, **options) as held:
            work(held)
    except (leadership.Busy, leadership.GaveUp):
        say("busy")
    except leadership.LeaseEnded as error:
        print(error, file=sys.stderr)
    threading.Event().wait()
elif sys.argv[1:] == ["asyncio"]:
    asyncio.run(aio.run(scope, work_async, **options))
else:
    leadership.run(scope, work, **options)
