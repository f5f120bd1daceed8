"""Makes the calls that TestFaults orders, with the package in COMPAT_MEMBER. player.go describes the input and output."""
import asyncio
import json
import os
import queue
import signal
import sys
import threading
import time
from types import SimpleNamespace

sys.path.insert(0, os.path.dirname(os.environ["COMPAT_MEMBER"]))
import leadership
from leadership import aio


def report(order, event):
    os.write(1, f"{order.ID} {time.time()} {' '.join(event.split())}\n".encode())


def options(order):
    optional = {"store": os.environ.get("OMNIRELAY_STORE"), "timeout": order.Timeout, "ttl": order.TTL, "attempts": order.Attempts}
    return {"member": "caller", "wait": not order.NoWait} | {name: value for name, value in optional.items() if value}


def end_work(order, held):
    result = "stopped" if not held else "failed" if order.Fail else "succeeded"
    report(order, f"ended {result}")
    if result != "succeeded" and not order.Quiet:
        raise RuntimeError(f"the work {result}")


def cancel(order, action):
    report(order, "cancelled")
    action()


def call(order, **more):
    def work(lease):
        report(order, "began")
        if order.Deaf:
            time.sleep(order.Work)
        end_work(order, order.Deaf or (not more["stop"].wait(order.Work) if order.Quiet == "own" else lease.sleep(order.Work)))
        if order.Finish:
            lease.mark_finished()

    if order.Key:
        return leadership.once(order.Scope, order.Key, work, **options(order), **more)[0]
    with leadership.lead(order.Scope, **options(order), **more) as lease:
        work(lease)
    return True


def own_shard(order):
    shards = leadership.Shards(order.Scope, 1, **{name: value for name, value in options(order).items() if name != "wait"})
    stop = threading.Event()

    def work_in(stage):
        time.sleep(order.Work if stage == order.Shard else 0)

    def serve():
        while not shards.owns("key"):
            time.sleep(0.05)
        with shards.serving("key"):
            cancel(order, stop.set)
            work_in("call")

    def lost(*_):
        work_in("lost")
        report(order, "ended succeeded")

    threading.Thread(target=serve, daemon=True).start()
    shards.run(gained=lambda *_: report(order, "began"), lost=lost, stop=stop)
    return True


def call_with_event(order):
    if order.Shard:
        return own_shard(order)
    if not order.Cancel:
        return call(order)
    stop = threading.Event()
    threading.Timer(order.Cancel, cancel, (order, stop.set)).start()
    return call(order, stop=stop)


def call_with_signal(order):
    def interrupt(*_):
        report(order, "cancelled")
        raise KeyboardInterrupt

    signal.signal(signal.SIGALRM, interrupt)
    try:
        signal.setitimer(signal.ITIMER_REAL, order.Cancel)
        return call(order)
    finally:
        signal.signal(signal.SIGALRM, lambda *_: None)
        signal.setitimer(signal.ITIMER_REAL, 0)


async def call_in_task(order):
    async def work(_):
        report(order, "began")
        try:
            await asyncio.sleep(order.Work)
        except asyncio.CancelledError:
            report(order, "ended stopped")
            if order.Quiet:
                return
            raise
        end_work(order, True)

    if order.Cancel:
        loop.call_later(order.Cancel, cancel, order, asyncio.current_task().cancel)
    if order.Key:
        return (await aio.once(order.Scope, order.Key, work, **options(order)))[0]
    async with aio.lead(order.Scope, **options(order)) as lease:
        await work(lease)
    return True


def perform(order):
    if order.Style == "fork" and (child := os.fork()):
        os.waitpid(child, 0)
        return
    report(order, "called")
    try:
        if order.Style == "asyncio":
            ran = asyncio.run_coroutine_threadsafe(call_in_task(order), loop).result()
        else:
            ran = call_with_signal(order) if order.Style == "signal" else call_with_event(order)
        outcome = "ran" if ran else "skipped"
    except leadership.NoAttemptsLeft:
        outcome = "exhausted"
    except BaseException as error:
        outcome = repr(error)
    report(order, f"returned {outcome}")
    if order.Exit or order.Style == "fork":
        os._exit(0)


def perform_all(orders):
    for order in orders:
        perform(order)


def read_orders():
    for line in sys.stdin:
        orders = [SimpleNamespace(**order) for order in json.loads(line)]
        if any(order.Style == "signal" for order in orders):  # handlers run only in the main thread
            for_main_thread.put(orders)
        else:
            threading.Thread(target=perform_all, args=(orders,)).start()
    os._exit(0)


loop, for_main_thread = asyncio.new_event_loop(), queue.SimpleQueue()
threading.Thread(target=loop.run_forever, daemon=True).start()
threading.Thread(target=read_orders, daemon=True).start()
while True:
    perform_all(for_main_thread.get())
