"""The clock, threads and forks.

Locks and threads are created on demand and never at import, so that gevent can
patch the standard library first.
"""

from __future__ import annotations

import logging
import os
import random
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, Generic, TypeVar

T = TypeVar("T")

logger = logging.getLogger("doozer")


def now() -> float:
    """Return seconds on a monotonic clock that also runs during a suspend."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


def backoff(failures: int) -> float:
    """Return a random delay in seconds that grows with the number of failures."""
    # The default generator belongs to the application, which may have seeded it.
    return random.SystemRandom().uniform(0.02, 0.07) * min(1 + failures, 8)


def spawn(name: str, target: Callable[[], object]) -> threading.Thread:
    thread = threading.Thread(target=target, name=f"doozer {name}", daemon=True)
    thread.start()
    return thread


def in_thread(function: Callable[[], T], name: str = "wait") -> Future[T]:
    """Run a call that may wait forever. A pool would fill up, and delay the exit."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()
    spawn(name, lambda: settle(future, function))
    return future


def settle(future: Future[T], function: Callable[[], T]) -> None:
    try:
        future.set_result(function())
    except BaseException as error:
        future.set_exception(error)


class PerProcess(Generic[T]):
    """A value that each process creates for itself on first use.

    It compares process IDs, because servers such as uWSGI fork without running
    Python's fork handlers.
    """

    def __init__(self, factory: Callable[[], T]) -> None:
        self._factory = factory
        self._values: dict[int, T] = {}

    def get(self) -> T:
        pid = os.getpid()
        if pid not in self._values:
            # No mutex, because a fork could copy it in the locked state.
            self._values = {pid: self._values.setdefault(pid, self._factory())}
        return self._values[pid]


def process_mutex() -> PerProcess[threading.Lock]:
    # Look the class up late: gunicorn's gevent workers replace it after the fork.
    return PerProcess(lambda: threading.Lock())


_copies: dict[object, Any] = {}


def shared_copy(key: object, create: Callable[[], T]) -> T:
    """Return this process's copy of an unpickled object that can be closed.

    A pool sends the arguments again with each task. A copy for each would leak its
    connections and threads.
    """
    if key not in _copies or _copies[key]._closed:
        _copies[key] = create()
    found: T = _copies[key]
    return found
