"""Prints a cached value. If it has to regenerate it, the new value comes from stdin."""

from dogpile.cache import make_region
from dogpile_lock import DoozerLocks

region = make_region().configure(
    "dogpile.cache.dbm",
    arguments={"filename": "cache.dbm", "dogpile_lockfile": False},
    wrap=[DoozerLocks],
)


def regenerate() -> str:
    print("regenerating", flush=True)
    return input()


print(region.get_or_create("report?page=1", regenerate, expiration_time=0), flush=True)
