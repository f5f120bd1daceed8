"""The shortcut for plain responses accepts only what http.client would read in the same way."""

import http.client
import unittest

from leadership._http import decode

PLAIN = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\nDate: today\r\n\r\n{}"


class ResponseTest(unittest.TestCase):
    def read(self, received: bytes) -> tuple[int, bool, bytes] | None:
        response = decode(received, is_all=False)
        return (response.status, response.will_close, response.read(100)) if response else None

    def test_a_plain_response_takes_the_shortcut_once_it_is_whole(self) -> None:
        for whole in PLAIN, PLAIN.replace(b"Content-Length", b"content-length"):
            self.assertNotIsInstance(decode(whole, is_all=False), http.client.HTTPResponse)
            self.assertEqual(self.read(whole), (200, False, b"{}"))
            for size in range(len(whole)):
                self.assertIsNone(self.read(whole[:size]))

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
