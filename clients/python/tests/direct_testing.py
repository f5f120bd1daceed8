"""What users' own tests need: close, memory:// and end_lease. ci/clients-python runs this file only in direct mode."""

import contextlib
import os
import queue
import sys

import leadership
from leadership._nodes import Nodes
from leadership._store import Store

from .direct_child import children_of
from .support import PATIENCE, ClusterCase, background, printed

MEMORY: leadership.Options = {"store": "memory://a", "ttl": 60}

DJANGO_TEST = """
import django.test, leadership, os
class ReportTest(django.test.TestCase):
    def test_it(self):
        self.addCleanup(leadership.close)
        self.assertTrue(leadership.once_per("reports/daily", "1d", id, store=os.environ["TEST_URL"]).ran)
"""


class TestingTest(ClusterCase):
    def setUp(self) -> None:
        super().setUp()
        leadership.close()
        self.addCleanup(leadership.close)

    def test_the_example_of_the_manual(self) -> None:
        (self.dir / "test_report.py").write_text(printed("docs/build/python.md", "memory://"))
        program = self.start(sys.executable, "-W", "error", "-m", "unittest")
        self.assertEqual(program.wait(), 0, program.output)
        self.assertEqual(program.output.count("excludes no other process"), 1)

    def test_django_can_drop_its_test_database(self) -> None:
        database = {"ENGINE": "django.db.backends.postgresql", "NAME": "shop", "USER": "test", "HOST": str(self.cluster.dir)}
        (self.dir / "settings.py").write_text(f"DATABASES = {{'default': {database}}}")
        (self.dir / "test_report.py").write_text(DJANGO_TEST)
        url = self.cluster.url.replace("/postgres?", "/test_shop?")
        program = self.start(sys.executable, "-m", "django", "test", "--settings=settings", TEST_URL=url)
        self.assertEqual(program.wait(), 0, program.output)
        self.assertIn("Destroying test database", program.output)

    def test_a_memory_store_is_private_to_its_name_and_empty_after_close(self) -> None:
        before = children_of(os.getpid())
        for _ in range(2):
            stores = "memory://a", " memory://a\r\n", "memory://b"
            self.assertEqual([leadership.once("job", "k", id, store=store).ran for store in stores], [True, False, True])
            leadership.close()
            self.assertEqual(children_of(os.getpid()), before)
        self.assertRaisesRegex(leadership.Refused, "invalid name", leadership.leader, "job", store="memory://a b")
        self.assertRaisesRegex(leadership.Refused, "is in quotes", leadership.leader, "job", store='"memory://a"')

    def test_run_campaigns_again_after_end_lease_and_returns_after_close(self) -> None:
        leases: queue.Queue[leadership.Lease] = queue.Queue()

        def work(lease: leadership.Lease) -> None:
            leases.put(lease)
            lease.sleep()

        self.assertRaisesRegex(leadership.LeadershipError, "no work", leadership.end_lease, "billing")
        running, first = background(lambda: leadership.run("billing", work, **MEMORY)), leases.get(timeout=PATIENCE)
        leadership.end_lease("billing")
        self.assertEqual((first.held(), leases.get(timeout=PATIENCE).held()), (False, True))
        leadership.close()
        running.result(PATIENCE)

    def test_the_option_names_the_registry(self) -> None:
        ran = [leadership.once(self.scope, "k", id, registry=name).ran for name in ("shop", "blog", "shop")]
        self.assertEqual(ran, [True, True, False])
        self.assertRaisesRegex(ValueError, "registry is empty", leadership.leader, self.scope, registry=None)

    def test_a_caller_that_must_not_wait_gets_an_error_at_the_limit_of_sessions(self) -> None:
        with contextlib.closing(Nodes(Store("memory://a", MEMORY), PATIENCE)) as nodes:
            for n in range(100):
                request = {"ttl": "60s", "process": f"p{n}", "stands": [{"selector": {"id": "held"}}]}
                nodes.command("/control/sessions", request, lambda: False)
        self.assertRaisesRegex(leadership.GaveUp, "limit", leadership.lead("free", wait=False, **MEMORY).__enter__)
        self.assertRaisesRegex(leadership.GaveUp, "limit", leadership.once, "free", "k", id, wait=False, **MEMORY)
