"""The shortcut for plain responses accepts only what http.client would read in the same way."""

import http.client
import io
import unittest
from unittest import mock

from leadership._http import decode, receive

PLAIN = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\nDate: today\r\n\r\n{}"
CHUNKED = b"HTTP/1.1 200 OK\r\nDate: today\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"


class ResponseTest(unittest.TestCase):
    def read(self, received: bytes) -> tuple[int, bool, bytes] | None:
        response = decode(received, is_all=False)
        return (response.status, response.will_close, response.read(100)) if response else None

    def test_a_plain_response_takes_the_shortcut_once_it_is_whole(self) -> None:
        self.enterContext(mock.patch.object(http.client, "parse_headers", side_effect=AssertionError))
        for whole in PLAIN, PLAIN.replace(b"Content-Length", b"content-length"), CHUNKED:
            self.assertEqual(self.read(whole), (200, False, b"{}"))
            for size in range(len(whole)):
                self.assertIsNone(self.read(whole[:size]))

    def test_a_blocking_read_gets_the_same_response_however_it_arrives(self) -> None:
        for whole in PLAIN, CHUNKED:
            for size in range(1, len(whole) + 1):
                first, rest = io.BytesIO(whole[:size]), io.BytesIO(whole[size:])
                response = receive(lambda most: first.read(most) or rest.read(most))  # noqa: B023
                self.assertEqual((response.header("date"), response.read(100), rest.read()), ("today", b"{}", b""))

    def test_other_responses_keep_their_meaning(self) -> None:
        for received, expected in {
            PLAIN.replace(b"Date: today", b"connection: Close"): (200, True, b"{}"),
            PLAIN.replace(b"HTTP/1.1", b"HTTP/1.0"): (200, True, b"{}"),
            PLAIN.replace(b"200 OK", b"429 Too Many Requests"): (429, False, b"{}"),
            PLAIN.replace(b"Date: today", b"Transfer-Encoding: chunked"): None,
            PLAIN.replace(b"Content-Length", b"X-Content-Length"): None,
            PLAIN.replace(b"Content-Type: application/json", b"Content-Length: 3"): None,
            PLAIN + b"more": (200, False, b"{}"),
        }.items():
            with self.subTest(received):
                self.assertEqual(self.read(received), expected)
