"""Like jobs.py, with etcd's Python client: a lock, and a key that records the job. The argument is a server as host:port."""

import sys
from concurrent.futures import ThreadPoolExecutor

import etcd3

client = etcd3.client(*sys.argv[1].split(":"))


def run(name: str) -> bool:
    with client.lock(name):
        if ran := client.get(f"done/{name}")[0] is None:
            client.put(f"done/{name}", "")
        return ran


for line in sys.stdin:
    prefix, count, at_once = line.split()
    with ThreadPoolExecutor(int(at_once)) as pool:
        print(sum(pool.map(run, [f"{prefix}-{i}" for i in range(int(count))])), flush=True)
