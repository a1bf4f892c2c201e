"""Servers that fork after the client was used. Only a lock protects their counters."""

from __future__ import annotations

import asyncio
import pickle
from concurrent.futures import ThreadPoolExecutor
from typing import cast

import pytest

import doozer
from doozer.ring import Ring

from .support import (
    PATIENCE,
    Doozerd,
    Start,
    T,
    entries,
    eventually,
    fetch,
    free_address,
    listens,
    long_tier,
    read_line,
)


@pytest.mark.parametrize(
    "method", ["fork", "forkserver", pytest.param("spawn", marks=long_tier)]
)
def test_multiprocessing(python: Start, method: str) -> None:
    assert read_line(python("-m", "pool", method)) == "12"


def test_fork_of_asyncio_program(python: Start) -> None:
    assert read_line(python("-m", "aiopool")) == "new"


def test_pickled_objects(node: Doozerd, store: doozer.Client, name: str) -> None:
    def copy(value: T) -> T:
        return cast(T, pickle.loads(pickle.dumps(value)))

    assert copy(Ring(["a"])).get("key") == "a"
    with store.follow_service(name) as service, copy(service) as sent:
        with store.join(name, "h:1") as registration:
            eventually(lambda: sent.instances == [doozer.Instance("h:1")])
            with pytest.raises(TypeError, match="belongs to this process"):
                copy(registration)

    async def lock() -> None:
        async with copy(client), copy(client.lock(name)):
            assert await client.locked(name)

    client = doozer.aio.Client(node.url, timeout=PATIENCE)
    asyncio.run(lock())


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
