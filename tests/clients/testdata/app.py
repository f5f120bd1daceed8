import leadership

def consume(lease):
    while lease.held():  # check before every action
        print(f"leading {lease.scope} under fence {lease.fence}", flush=True)
        lease.sleep(1)

ran, _ = leadership.once("db/migrate", "v42", lambda lease: print("migrating"))
print("migrated here" if ran else "already migrated", flush=True)
leadership.run("billing/eu", consume)
