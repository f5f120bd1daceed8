"""What a job does when its wait ends, or its run is lost, while a take is pending."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from unittest import mock

import leadership
from leadership._call import Call
from leadership._loop import until as wait_in_loop
from leadership._nodes import Nodes
from leadership._options import Json
from leadership._overtime import patience_after
from leadership._store import route

from .support import DIRECT, LONG_TTL, PATIENCE, ClusterCase, Send, background, intercepting, until


class TakeTest(ClusterCase):
    @contextlib.contextmanager
    def before_the_answer(self, act: Callable[[Json], object]) -> Iterator[None]:
        """Call act when the first run has begun, before the caller learns of it."""
        acts = [act]

        async def hold(verb: str, body: Json, send: Send) -> Json:
            answer = await send()
            if answer.get("attempts") and acts:
                await wait_in_loop(background(lambda: acts.pop()(answer)).done)
            return answer

        self.last_run()  # in direct mode, this starts the copy
        with intercepting(hold):
            yield
        self.assertEqual(acts, [])

    def test_distance_does_not_lengthen_the_wait_for_a_silent_registry(self) -> None:
        call = Call(self.scope, {"timeout": PATIENCE})
        call.patience = patience_after(0.3)
        self.assertEqual(call.due(), call.deadline + 0.25)

    def test_a_take_that_has_won_gets_more_overtime(self) -> None:
        call = Call(self.scope, {"timeout": PATIENCE})
        with mock.patch.object(call.pool.contact, "extend", max):  # the registry keeps answering
            self.assertAlmostEqual(call.due(), call.deadline + 5)
            call.note_win()
            self.assertAlmostEqual(call.due(), call.deadline + 10)

    def test_a_run_that_begins_just_after_the_timeout_is_kept(self) -> None:
        self.enterContext(mock.patch("leadership._call.SILENCE", PATIENCE))

        def check(attempts: int | None, timeout: float) -> None:
            begun: list[Json] = []

            def outlast(answer: Json) -> None:
                begun.append(answer)
                until(lambda: time.monotonic() > called + timeout + 0.3)

            try:
                with self.before_the_answer(outlast):
                    called = time.monotonic()
                    outcome = leadership.once(self.scope, str(attempts), bool, ttl=LONG_TTL, timeout=timeout, attempts=attempts)
                self.assertEqual(outcome, (True, True))
            except leadership.GaveUp:  # on a slow machine, the timeout can pass before the run begins
                self.assertEqual(begun, [])
                check(attempts, 2 * timeout)

        check(None, 0.5)
        check(1, 0.5)

    def test_a_caller_that_stops_does_not_wait_for_its_answer_and_keeps_its_attempt(self) -> None:
        returned = threading.Event()

        def stop(answer: Json) -> None:
            self.stop.set()
            returned.wait()

        with self.before_the_answer(stop):
            self.assertRaises(leadership.GaveUp, leadership.once, self.scope, "k", self.fail, ttl=LONG_TTL, stop=self.stop)
        returned.set()
        self.assertTrue(leadership.once(self.scope, "k", bool, ttl=LONG_TTL, attempts=1).ran)

    def test_a_timeout_does_not_wait_for_an_answer(self) -> None:
        async def hang(verb: str, body: Json, send: Send) -> Json:
            await wait_in_loop(self.stop.is_set)
            return await send()

        with intercepting(hang):
            self.assertRaises(leadership.GaveUp, leadership.once, self.scope, "k", self.fail, timeout=0.1)
            self.assertRaises(leadership.GaveUp, leadership.lead(self.scope + "/lock", timeout=0.1).__enter__)

    def test_a_lost_session_is_followed_by_another_take(self) -> None:
        options: leadership.Options = {"ttl": LONG_TTL, "process": "lost"}

        def close(answer: Json) -> None:
            with contextlib.closing(Nodes(route(options), 60)) as nodes:
                nodes.command(f"/control/sessions/{answer['session']['session']}/close", {}, lambda: False)

        with self.before_the_answer(close):
            self.assertEqual(leadership.once(self.scope, "k", lambda lease: lease.attempt, **options), (True, 1))

    def test_a_cordon_is_named_to_a_caller_that_does_not_wait(self) -> None:
        leadership.once(self.scope, "first", print, ttl=LONG_TTL)
        self.cluster.call("scopes/cordon", {"scopes": [self.scope]})
        with self.assertRaisesRegex(leadership.GaveUp, "cordoned"):
            leadership.once(self.scope, "k", self.fail, ttl=LONG_TTL, wait=False)

    def test_a_waiter_says_what_it_waits_for_without_any_setup_of_logging(self) -> None:
        with leadership.lead(self.scope, ttl=LONG_TTL, process="holder"):
            waiter = self.python(f"import leadership; print(leadership.once('{self.scope}', 'k', bool, ttl={LONG_TTL}))")
            waiter.expect(f"waiting to run k of {self.scope}: .*holder")
            self.assertEqual(len(self.candidates()), 1 if DIRECT else 2)
            self.cluster.call("scopes/cordon", {"scopes": [self.scope]})
        waiter.expect("waiting to run .*cordoned")
        self.cluster.call("scopes/uncordon", {"scopes": [self.scope]})
        waiter.expect("ran=True")
