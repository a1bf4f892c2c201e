"""One process regenerates a cached value, while the others serve the old one.

Use: make_region().configure("dogpile.cache.memcached", ..., wrap=[DoozerLocks])

In an outage, old values are served, and each process generates missing ones itself.
"""

import hashlib
from contextlib import suppress

from dogpile.cache.proxy import ProxyBackend

import doozer

store = doozer.Client(timeout=3)


class Mutex:
    def __init__(self, lock: doozer.Lock) -> None:
        self.lock, self.locked = lock, lock.locked

    def acquire(self, wait: bool = True) -> bool:
        with suppress(doozer.Unavailable):
            while not self.lock.acquire(timeout=3 if wait else 0):
                if not wait:
                    return False
            return True
        return wait

    def release(self) -> None:
        # The value is good, even if the lock was lost or was never acquired.
        with suppress(doozer.LockLost, RuntimeError):
            self.lock.release()


class DoozerLocks(ProxyBackend):  # type: ignore[misc]
    def get_mutex(self, key: str) -> Mutex:
        # Cache keys can contain characters that lock names can't.
        digest = hashlib.sha256(key.encode()).hexdigest()
        return Mutex(store.lock(f"cache/{digest}", why=key[:200]))
