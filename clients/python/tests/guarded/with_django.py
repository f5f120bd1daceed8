# mypy: disable-error-code="import-untyped"
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.urls import re_path

from . import Job, guarded


def plain_view(request: HttpRequest) -> object:
    job = Job(request.path, request.headers["leadership-fence"])
    if job.streams:
        return StreamingHttpResponse(job.chunks_async())  # Django would read a plain iterator to its end first
    job.write()
    return HttpResponse()


async def async_view(request: HttpRequest) -> object:
    job = Job(request.path, request.headers["leadership-fence"])
    if job.streams:
        return StreamingHttpResponse(job.chunks_async())
    await job.write_async()
    return HttpResponse()


urlpatterns = [re_path("^plain/", plain_view), re_path("^async/", async_view)]
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"])
app = guarded(get_asgi_application())
