"""A read-only mode for all servers of a Django site.

In settings.py:  MIDDLEWARE = ["django_read_only.read_only", ...]
Turn it on:      doozer set /site/read-only 'We are moving the database.'
Turn it off:     doozer del /site/read-only

Start gunicorn with --preload, so that new workers can also start during an outage.
"""

from collections.abc import Callable

from django.http import HttpRequest, HttpResponse

import doozer

View = Callable[[HttpRequest], HttpResponse]


def read_only(get_response: View) -> View:
    switch = doozer.Client().follow("/site/read-only", missing_ok=True)

    def middleware(request: HttpRequest) -> HttpResponse:
        reason = switch.get("/site/read-only")
        if reason and request.method not in ("GET", "HEAD", "OPTIONS"):
            return HttpResponse(reason.value, status=503, content_type="text/plain")
        return get_response(request)

    return middleware
