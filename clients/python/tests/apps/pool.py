"""Counts in a pool of processes, while the parent holds a lock.

Run: python -m pool START_METHOD
"""

from __future__ import annotations

import functools
import multiprocessing
import sys
import threading

import doozer

store = doozer.Client()


def increment(
    sent: doozer.Client, held: doozer.Lock, settings: doozer.Follower, _: int
) -> int:
    with store.lock("pool-count"):
        total = int(sent.get("/pool-count") or 0) + int(settings["/pool-step"])
        sent.set("/pool-count", total)
    assert not held.held() and not held.acquire(blocking=False)
    return sum("follow" in thread.name for thread in threading.enumerate())


if __name__ == "__main__":
    with store.lock("pool-parent") as lock:
        lock.txn(("/pool-count", 0), ("/pool-step", 1))
        task = functools.partial(increment, store, lock, store.follow("/pool-step"))
        context = multiprocessing.get_context(sys.argv[1])
        with context.Pool(2, maxtasksperchild=4) as pool:
            assert set(pool.map(task, range(12), chunksize=1)) == {1}
        lock.set("/pool-done", True)
    print(store.get("/pool-count"))
