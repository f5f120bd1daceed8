import time
from collections.abc import Callable, Iterator

from flask import Flask, Response, request

from leadership.guard import WSGIGuard

from . import PATIENCE, Job

flask = Flask(__name__)


def idle(overtaken: Callable[[], bool]) -> Iterator[bytes]:
    yield b"x"
    while not overtaken():
        time.sleep(0.02)


@flask.post("/<path:_>")
def view(_: str) -> Response:
    job = Job(request.path, request.headers["leadership-fence"])
    job.record("entered")
    request.get_data()
    if job.action == "idle":
        return Response(idle(request.environ["leadership.overtaken"]))
    if job.streams:
        return Response(job.chunks())
    job.write()
    return Response()


app = WSGIGuard(flask, scope=lambda environ: environ["PATH_INFO"].split("/")[3], marks="marks", patience=PATIENCE)
