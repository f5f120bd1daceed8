"""The Python member of the packages and idle rows. Arguments: the scope, and the TTL in seconds."""

import os
import sys
import time

import leadership


def work(lease):
    print("acts", time.monotonic_ns(), flush=True)
    lease.sleep(3600)
    print("stops", time.monotonic_ns(), flush=True)


store = {"store": os.environ["BENCH_STORE"]} if "BENCH_STORE" in os.environ else {}
print("calls", time.monotonic_ns(), flush=True)
leadership.run(sys.argv[1], work, ttl=int(sys.argv[2]), **store)
