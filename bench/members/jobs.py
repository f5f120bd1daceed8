"""Runs empty jobs in threads. For each line "PREFIX COUNT AT_ONCE" of its input, it prints how many ran."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import leadership

store = {"store": os.environ["BENCH_STORE"]} if "BENCH_STORE" in os.environ else {}


def run(scope: str) -> bool:
    return leadership.once(scope, "key", lambda _: None, **store)[0]


for line in sys.stdin:
    prefix, count, at_once = line.split()
    with ThreadPoolExecutor(int(at_once)) as pool:
        print(sum(pool.map(run, [f"{prefix}-{i}" for i in range(int(count))])), flush=True)
