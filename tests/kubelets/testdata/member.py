"""Leads the scope in its argument, and prints when it gains and loses the lease."""

import sys

import leadership


def lead(lease: leadership.Lease) -> None:
    print("leading", flush=True)
    while lease.held():
        lease.sleep(1)
    print("lost", flush=True)


leadership.run(sys.argv[1], lead)
