"""Connections to a name with several addresses, all of them on the loopback interface."""

import socket
import sys
import unittest
from typing import Any
from unittest import mock

from leadership import _resolver

from .support import PATIENCE, Case
from .test_greenlets import PREAMBLES

FOREVER = 100 * PATIENCE  # a test that waits for this timeout hangs

# The clock stands still, and so the second address is not tried, until another greenlet has run.
GREEN = f"""
import socket, sys, threading, time
from leadership import _clock, _resolver
def later():
    while not readings:
        time.sleep(0.001)
    _clock.now = lambda: 1
readings, _resolver.look_up, _clock.now = [], lambda *_: None, lambda: readings.append(0) or 0
_resolver._addresses["node.test"] = [(socket.AF_INET, (ip, 0)) for ip in ("127.0.0.2", "127.0.0.1")]
threading.Thread(target=later).start()
connected = _resolver.connect("node.test", int(sys.argv[1]), {FOREVER}, socket.socket)
print("connected to", connected.getpeername()[0])
"""


@unittest.skipUnless(sys.platform == "linux", "other systems have only one loopback address")
class AddressTest(Case):
    def setUp(self) -> None:
        super().setUp()
        self.port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.look_up = self.enterContext(mock.patch.object(_resolver, "look_up"))

    def silence(self, ip: str) -> socket.socket:
        """Return a listener whose queue is full, so that the kernel drops further attempts without an answer."""
        listener = self.enterContext(socket.create_server((ip, self.port), backlog=0))
        self.enterContext(socket.create_connection((ip, self.port)))
        return listener

    def connect(self, *ips: str, timeout: float = FOREVER) -> Any:
        addresses = {"node.test": [(socket.AF_INET, (ip, 0)) for ip in ips]}
        with mock.patch.dict(_resolver._addresses, addresses):
            connected = self.enterContext(_resolver.connect("node.test", self.port, timeout, socket.socket))
        self.assertEqual(connected.gettimeout(), timeout)
        return connected.getpeername()[0]

    def test_silent_and_refusing_addresses_cost_no_timeout(self) -> None:
        self.silence("127.0.0.2")
        self.assertEqual(self.connect("127.0.0.2", "127.0.0.3", "127.0.0.1"), "127.0.0.1")

    def test_a_slow_address_is_not_given_up_for_a_silent_one(self) -> None:
        slow, begin = self.silence("127.0.0.2"), _resolver._begin
        self.silence("127.0.0.3")

        def then_make_room(plain: socket.socket, address: tuple[Any, ...]) -> socket.socket:
            if address[0] == "127.0.0.3":
                slow.accept()[0].close()  # the kernel repeats the first attempt after a second
            return begin(plain, address)

        with mock.patch.object(_resolver, "_begin", then_make_room):
            self.assertEqual(self.connect("127.0.0.2", "127.0.0.3"), "127.0.0.2")

    def test_a_failure_has_its_usual_error_and_closes_every_attempt(self) -> None:
        self.silence("127.0.0.2")
        with mock.patch.object(_resolver, "_begin", side_effect=_resolver._begin) as begin:
            self.assertRaises(TimeoutError, self.connect, "127.0.0.2", "127.0.0.2", timeout=0.05)
            self.assertRaises(ConnectionRefusedError, self.connect, "127.0.0.3")
            self.connect("127.0.0.2", "127.0.0.1")
        self.assertEqual([call.args[0].fileno() < 0 for call in begin.call_args_list], [True, True, True, True, False])

    def test_the_other_family_comes_second(self) -> None:
        a, b, c, d = ((family, (str(i),)) for i, family in enumerate([socket.AF_INET6] * 3 + [socket.AF_INET]))
        self.assertEqual(_resolver._mix_families([a, b, c, d]), [a, d, b, c])

    def test_other_greenlets_run_during_the_wait(self) -> None:
        self.silence("127.0.0.2")
        for name in "gevent-first", "eventlet-first":
            with self.subTest(name):
                self.python(PREAMBLES[name] + GREEN, str(self.port)).expect("connected to 127.0.0.1")

    def test_the_wait_for_a_known_name_scales_with_the_timeout(self) -> None:
        for timeout, wait in (0.1, 0.01), (5, 0.1):
            self.assertRaises(OSError, self.connect, timeout=timeout)
            self.look_up.assert_called_with("node.test", wait)
