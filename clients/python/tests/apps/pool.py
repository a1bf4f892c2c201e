"""Counts in a pool of forked processes, while the parent holds a lock."""

import multiprocessing

import doozer

store = doozer.Client()
parent_lock = store.lock("pool-parent")


def increment(_: int) -> bool:
    with store.lock("pool-count"):
        store.set("/pool-count", int(store.get("/pool-count") or 0) + 1)
    return parent_lock.held() or parent_lock.acquire(blocking=False)


with parent_lock:
    parent_lock.set("/pool-count", 0)
    with multiprocessing.get_context("fork").Pool(3, maxtasksperchild=2) as pool:
        assert not any(pool.map(increment, range(12), chunksize=1))
    parent_lock.set("/pool-done", True)
print(store.get("/pool-count"))
