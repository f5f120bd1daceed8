"""A forked child follows its parent's lease, and a fork leaves no lock behind."""

import os
import signal

import leadership

from .support import LONG_TTL, ClusterCase, needs_nodes
from .test_greenlets import PREAMBLES

PRELUDE = f"""
import asyncio, leadership, multiprocessing, os, signal, sys, threading, time
from leadership import aio
scope, options = sys.argv[1], {{"ttl": {LONG_TTL}}}
def forked(target, *args):
    (worker := multiprocessing.get_context("fork").Process(target=target, args=args)).start()
    return worker
"""

# Each step of OpenSSL holds a lock of its own for a moment, as it does in C, and the program forks in one of those moments.
INSIDE_A_LIBRARY = """
import socket, ssl
owner, name = eval(sys.argv[2]), sys.argv[3]
real, lock, entered = getattr(owner, name), threading.Lock(), threading.Event()
def slow(*args, **kwargs):
    with lock:
        if not entered.is_set():
            entered.set()
            forking.wait()
            time.sleep(0.02)
        return real(*args, **kwargs)
setattr(owner, name, slow)
forking = threading.Event()
leadership._fork_gate.lookups._patience = 60
os.register_at_fork(before=forking.set)
threading.Thread(target=leadership.leader, args=(scope,), daemon=True).start()
entered.wait()
if not os.fork():
    print("locked" if lock.locked() else f"free {leadership.leader(scope)}")
    os._exit(0)
os.wait()
"""


class ForkTest(ClusterCase):
    def test_the_workers_of_a_job_do_its_work(self) -> None:
        source = """
def steps(lease, depth):
    lease.check()
    if depth:
        forked(steps, lease, depth - 1).join()
    print("step", depth, lease.held())
def work(lease):
    (helper := threading.Thread(target=lambda: forked(steps, lease, 1).join())).start()
    helper.join()
async def work_async(lease):
    work(lease)
print(leadership.once(scope, "threads", work, **options))
print(asyncio.run(aio.once(scope, "asyncio", work_async, **options)))
"""
        program = self.python(PRELUDE + source, self.scope)
        for line in 2 * ("step 0 True", "step 1 True", "ran=True"):
            program.expect(line)

    def test_a_child_sees_each_renewal(self) -> None:
        source = """
from leadership._mirror import _UNTIL, _mirrors
def follow(lease):
    numbers = _mirrors[lease._tenure].numbers
    first = numbers[_UNTIL]
    while numbers[_UNTIL] == first:
        time.sleep(0.01)
    print("renewed", numbers[_UNTIL] > first, lease.held())
def work(lease):
    forked(follow, lease).join()
    os._exit(0)
leadership.run(scope, work, ttl=10) if sys.argv[2] == "run" else leadership.once(scope, "k", work, ttl=10)
"""
        for program in [self.python(PRELUDE + source, f"{self.scope}/{call}", call) for call in ("run", "once")]:
            program.expect("renewed True True")

    def test_a_job_fails_if_only_its_worker_was_told_to_stop(self) -> None:
        source = """
def steps(lease):
    print("woken", lease.sleep())
    lease.check()
def work(lease):
    worker = forked(steps, lease)
    leadership.end_lease(scope)
    worker.join()
    eval(sys.argv[2])
leadership.once(scope, "k", work, **options)
"""
        for ending in "None", "sys.exit(0)":
            program = self.python(PRELUDE + source, self.scope, ending)
            program.expect("woken False")
            program.expect("LeaseEnded: the lease of .* has ended: end_lease was called")
            if ending == "None":
                program.expect("LeaseEnded: the work .* was told to stop")
            program.wait()
        self.assertEqual(leadership.once(self.scope, "k", lambda lease: lease.attempt, ttl=LONG_TTL), (True, 3))

    def test_only_the_parent_can_say_that_a_job_has_finished(self) -> None:
        source = """
def work(lease):
    worker = forked(lambda: lease.sleep() or lease.mark_finished())
    leadership.end_lease(scope)
    worker.join()
    lease.mark_finished()
print(leadership.once(scope, "k", work, **options))
"""
        program = self.python(PRELUDE + source, self.scope)
        program.expect("call mark_finished in its parent")
        program.expect("ran=True")

    def test_a_worker_that_outlives_its_job_warns(self) -> None:
        source = "leadership.once(scope, 'k', lambda lease: forked(lease.sleep).pid, **options)"
        self.python(PRELUDE + source, self.scope).expect("has ended before its forked child")

    def test_a_child_stops_when_its_parent_is_paused_or_killed(self) -> None:
        source = """
def follow(lease):
    print("following")
    lease.sleep()
    lease.check()
leadership.run(scope, lambda lease: forked(follow, lease).join(), ttl=float(sys.argv[2]))
"""
        for number, ttl, reason in (signal.SIGSTOP, 2, "renewal in time|lease is over"), (signal.SIGKILL, LONG_TTL, "has exited"):
            program = self.python(PRELUDE + source, f"{self.scope}/{ttl}", str(ttl))
            program.expect("following")
            os.kill(program.process.pid, number)
            program.expect(f"LeaseEnded: .*({reason})")

    def test_a_child_needs_no_lock_of_its_parent(self) -> None:
        source = """
def hold():
    with lease._holder.monitor.lock, lease._ended._cond:
        taken.set()
        done.wait()
taken, done = threading.Event(), threading.Event()
os.register_at_fork(before=lambda: (threading.Thread(target=hold).start(), taken.wait()), after_in_parent=done.set)
import leadership
with leadership.lead(sys.argv[1], ttl=60) as lease:
    if not os.fork():
        print("child", lease.held(), lease.sleep(0.01), leadership.once(sys.argv[1] + "/own", "k", id, ttl=60).ran)
        sys.exit(0)
    print("parent", os.wait()[1], lease.held(), leadership.leader(sys.argv[1]).fence == lease.fence)
"""
        program = self.python("import os, sys, threading\n" + source, self.scope)
        program.expect("child True True True")
        program.expect("parent 0 True True")

    def test_a_fork_that_python_does_not_see_is_refused(self) -> None:
        source = """
import ctypes
with leadership.lead(scope, **options) as lease:
    if not ctypes.PyDLL(None).fork():
        try:
            lease.held()
        except leadership.LeadershipError as error:
            os.write(1, f"{error}\\n".encode())
        os._exit(0)
    os.wait()
"""
        program = self.python("import sys; sys.setswitchinterval(1000)" + PRELUDE + source, self.scope)
        program.expect("this child cannot follow the lease")

    @needs_nodes
    def test_a_fork_waits_for_the_threads_that_are_inside_a_library(self) -> None:
        steps = "ssl.SSLContext load_cert_chain", "ssl.SSLObject do_handshake", "ssl.SSLObject read", "socket getaddrinfo"
        for step in steps:
            with self.subTest(step):
                program = self.python(PRELUDE + INSIDE_A_LIBRARY, self.scope, *step.split())
                self.assertEqual(program.expect("locked|free .*")[0], "free None")

    def test_greenlets_that_survive_a_fork_do_not_repeat_the_work(self) -> None:
        source = """
def work(lease):
    leases.append(lease)
    try:
        while lease.held():
            time.sleep(0.01)
    except leadership.LeaseEnded:
        leases.clear()
        print("survivor stopped", os.getpid() != parent)
        threading.Event().wait()
leases, parent = [], os.getpid()
threading.Thread(target=leadership.run, args=(scope, work), kwargs=options, daemon=True).start()
while not leases:
    time.sleep(0.01)
if not os.fork():
    lease = leases[0]
    while leases:
        time.sleep(0.01)
    print("forker", lease.held())
    os._exit(0)
os.wait()
"""
        for name, preamble in PREAMBLES.items():
            program = self.python(preamble + PRELUDE + source, f"{self.scope}/{name}")
            program.expect("survivor stopped True")
            program.expect("forker True")
