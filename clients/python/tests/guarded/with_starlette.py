from starlette.applications import Starlette
from starlette.background import BackgroundTask
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from . import Job, guarded


async def view(request: Request) -> Response:
    job = Job(request.url.path, request.headers["leadership-fence"])
    plain = job.style == "plain"
    await request.body()
    if job.action == "late":
        return Response(background=BackgroundTask(job.write if plain else job.write_async))
    if job.streams:
        return StreamingResponse(job.chunks() if plain else job.chunks_async())
    await (run_in_threadpool(job.write) if plain else job.write_async())  # as Starlette calls a plain view
    return Response()


app = guarded(Starlette(routes=[Route("/{path:path}", view, methods=["POST"])]))
