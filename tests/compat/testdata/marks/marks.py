"""Sends requests through the guard of the Python package, and prints "admitted" or "stale" for each.

usage: marks.py PACKAGE DIRECTORY SCOPE=FENCE...
"""

import os
import sys
import wsgiref.util

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(sys.argv[1]))
from leadership.guard import WSGIGuard


def application(environ, start_response):
    start_response("200 OK", [])
    return [b""]


def report(status, headers, exc_info=None):
    print({"200": "admitted", "409": "stale"}.get(status[:3], status))


guard = WSGIGuard(application, scope=lambda environ: environ["HTTP_LEADERSHIP_SCOPE"], marks=sys.argv[2])
for pair in sys.argv[3:]:
    scope, fence = pair.split("=")
    request = {"HTTP_LEADERSHIP_SCOPE": scope, "HTTP_LEADERSHIP_FENCE": fence}
    wsgiref.util.setup_testing_defaults(request)
    body = guard(request, report)
    list(body)
    if hasattr(body, "close"):
        body.close()
