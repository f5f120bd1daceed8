from quart import Quart, Response, request
from werkzeug.datastructures import ImmutableDict

from . import Job, guarded

# Flask 3.1 needs this setting, and Quart 0.19.5 lacks it.
Quart.default_config = ImmutableDict({**Quart.default_config, "PROVIDE_AUTOMATIC_OPTIONS": True})
quart = Quart(__name__)
quart.config.update(RESPONSE_TIMEOUT=None, BODY_TIMEOUT=None)  # the guard must not depend on them


@quart.before_request
async def read_body() -> None:
    await request.get_data()


@quart.post("/plain/<path:_>")
def plain_view(_: str) -> Response:
    job = Job(request.path, request.headers["leadership-fence"])
    if job.streams:
        return Response(job.chunks())
    job.write()
    return Response("")


@quart.post("/async/<path:_>")
async def async_view(_: str) -> Response:
    job = Job(request.path, request.headers["leadership-fence"])
    if job.streams:
        return Response(job.chunks_async())  # type: ignore[type-var]  # the annotation of Quart lacks async iterators
    await job.write_async()
    return Response("")


app = guarded(quart)
