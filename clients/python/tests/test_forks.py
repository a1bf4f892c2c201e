"""Servers that fork after the client was used. Only a lock protects their counters."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

import doozer

from .support import (
    Start,
    entries,
    eventually,
    fetch,
    free_address,
    listens,
    long_tier,
    read_line,
)


def test_multiprocessing(python: Start) -> None:
    assert read_line(python("-m", "pool")) == "12"


@long_tier
@pytest.mark.parametrize("worker", ["sync", "gevent"])
def test_gunicorn(store: doozer.Client, python: Start, worker: str) -> None:
    address = free_address()
    options = ["--preload", "--workers=2", f"--worker-class={worker}"]
    server = python("-m", "gunicorn", *options, f"--bind={address}", "website")
    eventually(lambda: listens(address))
    store.set("/site/BANNER", worker)
    with ThreadPoolExecutor(4) as pool:
        visits = pool.map(fetch, [f"http://{address}/visit"] * 12)
        assert sorted(map(int, visits)) == list(range(1, 13))
        eventually(lambda: {*pool.map(fetch, [f"http://{address}/"] * 8)} == {worker})
    assert len(entries(store, f"site-parent-{server.pid}")) == 1
    store.delete("/site/BANNER")


@long_tier
def test_celery_prefork(store: doozer.Client, python: Start) -> None:
    store.set("/celery/step", 2)
    # The sender finishes first, because a worker would read half-written messages.
    sender = python("-c", "from tasks import add; [add.delay() for _ in range(6)]")
    assert sender.wait() == 0
    options = ["--concurrency=2", "--without-mingle", "--without-gossip"]
    worker = python("-m", "celery", "--app=tasks", "worker", *options)
    eventually(lambda: int(store.get("/celery/sum") or 0) == 12)
    assert len(entries(store, f"celery-parent-{worker.pid}")) == 1
