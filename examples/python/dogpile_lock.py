"""One process regenerates a cached value, while the others serve the old one.

Use: make_region().configure("dogpile.cache.memcached", ..., wrap=[DoozerLocks])

While no node is reachable, expired values raise doozer.Unavailable, and missing
ones wait.
"""

import hashlib

from dogpile.cache.proxy import ProxyBackend

import doozer

store = doozer.Client()


class DoozerLocks(ProxyBackend):  # type: ignore[misc]
    def get_mutex(self, key: str) -> doozer.Lock:
        # Cache keys can contain characters that lock names can't.
        digest = hashlib.sha256(key.encode()).hexdigest()
        return store.lock(f"cache/{digest}", why=key[:200])
