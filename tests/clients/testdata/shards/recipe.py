# The worker of docs/build/shards.md in release 1.0. Do not change it.
import hashlib
import leadership

leases: dict[str, leadership.Lease] = {}

def scope_of(key: str, count: int = 64) -> str:
    hashed = int.from_bytes(hashlib.sha256(key.encode()).digest()[:8], "big")
    return f"shard/orders/{hashed * count >> 64:04}"

def own(lease: leadership.Lease) -> None:  # one thread for each shard
    print(f"owning {lease.scope}")  # load its state here
    leases[lease.scope] = lease
    while lease.held():
        lease.sleep(1)

def serve(address: str) -> None:
    leadership.run(leadership.Scope(kind="shard", namespace="orders"), own, address=address)

def owns(key: str) -> bool:
    lease = leases.get(scope_of(key))
    return lease is not None and lease.held()

def owner(key: str) -> str | None:
    leader = leadership.leader(scope_of(key))
    return leader.address if leader else None
