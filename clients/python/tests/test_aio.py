from __future__ import annotations

import asyncio
import functools
import threading
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import suppress
from typing import Any

import pytest

import doozer

from .support import PATIENCE, Doozerd, entries, eventually, long_tier, session_path


def in_loop(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    @functools.wraps(test)
    def run(**fixtures: object) -> None:
        asyncio.run(asyncio.wait_for(test(**fixtures), PATIENCE))

    return run


@pytest.fixture
def aio(node: Doozerd) -> Iterator[doozer.aio.Client]:
    """A client that is created outside of the loop, like a module's global."""
    client = doozer.aio.Client(node.url, timeout=PATIENCE)
    yield client
    asyncio.run(client.close())


def threads() -> int:
    return sum(thread.name == "doozer wait" for thread in threading.enumerate())


def test_same_methods_as_the_blocking_client() -> None:
    def public(cls: type) -> set[str]:
        return {name for name in dir(cls) if not name.startswith("_")}

    assert public(doozer.aio.Client) == public(doozer.Client)
    assert public(doozer.aio.Lock) == public(doozer.Lock)


@in_loop
async def test_update_with_a_coroutine(aio: doozer.aio.Client, name: str) -> None:
    calls = []

    async def increment(file: doozer.File | None) -> int:
        calls.append(file)
        return int(file or 0) + 1

    updates = [aio.update(f"/{name}", increment) for _ in range(30)]
    assert sorted(map(int, await asyncio.gather(*updates))) == list(range(1, 31))
    assert len(calls) < 3 * 30


@in_loop
async def test_callback_runs_in_the_loop(aio: doozer.aio.Client, name: str) -> None:
    seen: asyncio.Queue[threading.Thread] = asyncio.Queue()
    with await aio.follow(
        f"/{name}", lambda *_: seen.put_nowait(threading.current_thread())
    ):
        assert seen.get_nowait() is threading.current_thread()
        await aio.set(f"/{name}", 1)
        assert await seen.get() is threading.current_thread()


@in_loop
async def test_lost_lock_does_not_wait_for_itself(
    aio: doozer.aio.Client, other: doozer.Client, name: str
) -> None:
    lock = aio.lock(name, ttl=1)
    assert await lock.acquire()
    with suppress(IndexError, doozer.NotFound):  # It may have expired already.
        other.delete(session_path(other, name))
    await lock.lost.wait()
    with pytest.raises(doozer.LockLost, match="release it"):
        await lock.acquire()


@in_loop
async def test_cancelled_watch_ends(aio: doozer.aio.Client, name: str) -> None:
    watch = aio.watch(f"/{name}")
    await watch.__anext__()
    with pytest.raises(asyncio.TimeoutError):
        await asyncio.wait_for(watch.__anext__(), 0.01)
    eventually(lambda: threads() == 0)


@pytest.mark.parametrize("share_object", [True, False])
@in_loop
async def test_many_tasks_need_one_thread(
    aio: doozer.aio.Client, store: doozer.Client, name: str, share_object: bool
) -> None:
    shared, holders = aio.lock(name), []

    async def work() -> None:
        async with shared if share_object else aio.lock(name) as lock:
            holders.append(lock.token)
            await asyncio.sleep(0)
            assert holders[-1] == lock.token

    with store.lock(name):
        tasks = [asyncio.create_task(work()) for _ in range(200)]
        while len(entries(store, name)) < 2:
            await asyncio.sleep(0.01)
        assert (threads(), len(entries(store, name))) == (1, 2)
        for task in tasks[:190]:
            task.cancel()
    await asyncio.gather(*tasks[190:])
    assert len(holders) == 10 and holders == sorted(set(holders))
    eventually(lambda: not entries(store, name))


@in_loop
async def test_burst_of_locks_needs_few_threads(
    aio: doozer.aio.Client, name: str
) -> None:
    before = threads()
    locks = asyncio.gather(*(aio.lock(f"{name}/{i}").acquire() for i in range(100)))
    while not locks.done():
        assert threads() - before < 50
        await asyncio.sleep(0.001)
    assert all(await locks)


@in_loop
async def test_readers_are_not_busy_behind_each_other(
    aio: doozer.aio.Client, name: str
) -> None:
    readers = [aio.lock(name, mode="read").acquire(timeout=0.001) for _ in range(10)]
    assert all(await asyncio.gather(*readers))


@in_loop
async def test_timeout(aio: doozer.aio.Client, name: str) -> None:
    async with aio.lock(name) as lock:
        assert not await lock.acquire(blocking=False)
        assert not await lock.acquire(timeout=0.01)
        with pytest.raises(doozer.Busy):
            async with aio.lock(name, timeout=0.01):
                pass
    assert await lock.acquire(blocking=False)


@in_loop
async def test_loss_cancels_the_block(
    aio: doozer.aio.Client, store: doozer.Client, name: str
) -> None:
    with pytest.raises(doozer.LockLost):
        async with aio.lock(name, ttl=3):
            store.delete(session_path(store, name))
            await asyncio.sleep(PATIENCE)
    await aio.get(f"/{name}")  # The task is not cancelled any further.


@in_loop
async def test_rejected_write_does_not_cancel_later_code(
    aio: doozer.aio.Client, store: doozer.Client, name: str
) -> None:
    with pytest.raises(doozer.LockLost):
        async with aio.lock(name) as lock:
            store.delete(entries(store, name)[0].path)
            await lock.set(f"/{name}", 1)
    assert await aio.get(f"/{name}") is None


@in_loop
async def test_cancelled_holder_releases(
    aio: doozer.aio.Client, store: doozer.Client, name: str
) -> None:
    holding = asyncio.Event()

    async def hold() -> None:
        async with aio.lock(name), aio.join(name, "h1:1"):
            holding.set()
            await asyncio.sleep(PATIENCE)

    task = asyncio.create_task(hold())
    await holding.wait()
    while not task.done():  # This cancels the releases too.
        task.cancel()
        await asyncio.sleep(0)
    assert task.cancelled()
    eventually(lambda: not entries(store, name) and not store.members(name))


@long_tier
@in_loop
async def test_burst_outlasts_the_timeout(node: Doozerd, name: str) -> None:
    async def watch(i: int) -> None:
        async with store.watch(f"/{name}/{i}") as updates:
            await updates.__anext__()

    async with doozer.aio.Client(node.url, timeout=3) as store:
        writes = [store.set(f"/{name}/{i}", i) for i in range(3000)]
        await asyncio.gather(*writes, *map(watch, range(500)))


@in_loop
async def test_callback_that_blocks_the_loop_skips_changes(
    aio: doozer.aio.Client, store: doozer.Client, name: str
) -> None:
    path, done = f"/{name}", asyncio.Event()
    seen: list[int] = []

    def on_change(files: Mapping[str, doozer.File], _: frozenset[str]) -> None:
        seen.append(int(files.get(path, 0)))
        if seen[-1] == 1:
            for value in range(2, 6):
                store.set(path, value)
            eventually(lambda: int(follower[path]) == 5)
        if seen[-1] == 5:
            done.set()

    with await aio.follow(path, on_change, missing_ok=True) as follower:
        store.set(path, 1)
        await done.wait()
    # The mapping changes just before the callback is told of it.
    assert seen in ([0, 1, 5], [0, 1, 4, 5])
