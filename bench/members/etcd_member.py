"""etcd's Python member in the idle row. Arguments: the lock, the TTL in seconds, and a server as host:port."""

import sys
import time

import etcd3

name, ttl, (host, port) = sys.argv[1], int(sys.argv[2]), sys.argv[3].split(":")
with etcd3.client(host, port).lock(name, ttl) as lock:
    print("acts", flush=True)
    while lock.refresh()[0].TTL > 0:
        time.sleep(ttl / 3)
