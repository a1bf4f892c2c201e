"""A Django site in one file, which uses the examples."""

import os

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path
from django_setting import live

import doozer

settings.configure(
    ALLOWED_HOSTS=["*"],
    BANNER=live("BANNER", default="no news"),
    MIDDLEWARE=["django_read_only.read_only"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
)

# With --preload, gunicorn's main process uses the client before it forks.
store = doozer.Client()
store.set("/site-visits", 0)
held_by_parent = store.lock(f"site-parent-{os.getpid()}")
held_by_parent.acquire()


def banner(request: HttpRequest) -> HttpResponse:
    return HttpResponse(f"{settings.BANNER}")


def visit(request: HttpRequest) -> HttpResponse:
    assert not held_by_parent.held()
    with store.lock("site-visits"):
        visits = int(store.get("/site-visits") or 0) + 1
        store.set("/site-visits", visits)
    return HttpResponse(str(visits))


urlpatterns = [path("", banner), path("visit", visit)]
application = get_wsgi_application()
