"""What a job does when its wait ends, or its run is lost, while a take is pending."""

import contextlib
import time
from collections.abc import Callable, Iterator
from unittest import mock

import leadership
from leadership._nodes import Nodes
from leadership._options import Json
from leadership._store import route

from .support import DIRECT, LONG_TTL, ClusterCase, until


class TakeTest(ClusterCase):
    @contextlib.contextmanager
    def before_the_answer(self, act: Callable[[Json], object]) -> Iterator[None]:
        """Call act when the first run has begun, before the caller learns of it."""
        real, acts = Nodes.post, [act]

        def post(nodes: Nodes, path: str, body: Json, wait: float = 0) -> Json:
            answer = real(nodes, path, body, wait)
            if answer.get("attempts") and acts:
                acts.pop()(answer)
            return answer

        self.last_run()  # in direct mode, this starts the copy
        with mock.patch.object(Nodes, "post", post):
            yield
        self.assertEqual(acts, [])

    def test_a_timeout_keeps_a_run_that_has_begun(self) -> None:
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
        check(1, 0.5)  # on a cluster, a limit makes the caller campaign

    def test_a_caller_that_stops_releases_the_run(self) -> None:
        def stop(answer: Json) -> None:
            self.stop.set()
            time.sleep(0.3)  # the caller begins to close meanwhile

        with self.before_the_answer(stop):
            self.assertRaises(
                leadership.GaveUp, leadership.once, self.scope, "k", self.fail, ttl=LONG_TTL, stop=self.stop, process="stops"
            )
        until(lambda: self.last_run()["result"] == "interrupted")
        reasons = [record["reason"] for record in self.cluster.call(f"audit?scope={self.scope}")["records"]]
        self.assertIn("session-closed", reasons)

    def test_a_lost_session_is_followed_by_another_take(self) -> None:
        options: leadership.Options = {"ttl": LONG_TTL, "process": "lost"}

        def close(answer: Json) -> None:
            with contextlib.closing(Nodes(route(options), 60)) as nodes:
                nodes.command(f"/control/sessions/{answer['session']['session']}/close", {}, lambda: False)

        with self.before_the_answer(close):
            self.assertEqual(leadership.once(self.scope, "k", lambda lease: lease.attempt, **options), (True, 2))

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
