"""When calls and their attempts give up."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextvars import ContextVar
from typing import NamedTuple

from ._runtime import T, now

_queued_since: ContextVar[float | None] = ContextVar("queued_since", default=None)


def run_queued(since: float, call: Callable[[], T]) -> T:
    """Run a call that the program has made at the time `since`."""
    token = _queued_since.set(since)
    try:
        return call()
    finally:
        _queued_since.reset(token)


class Deadline:
    """The time at which a call gives up: `timeout` seconds after it was made.

    While a call waits for other calls of the same client, each response to them
    restarts its clock. So a burst of any length succeeds on a healthy cluster, and in
    an outage all calls fail after one timeout.
    """

    def __init__(self, timeout: float, last_response: Callable[[], float]) -> None:
        self._timeout = timeout
        self._last_response = last_response
        since = _queued_since.get()
        self.at = (now() if since is None else max(since, last_response())) + timeout

    def wait_in_queue(self, wait: Callable[[float], bool]) -> bool:
        """Wait for other calls with `wait(seconds)`. Return False at the deadline."""
        done = wait(0)
        while not done and now() < self._restart():
            done = wait(max(self.at - now(), 0))
            self._restart()
        return done

    def _restart(self) -> float:
        self.at = max(self.at, self._last_response() + self._timeout)
        return self.at


class Limit(NamedTuple):
    """How long a node may be silent, in seconds, and the deadline of the call."""

    silence: float
    deadline: float

    def left(self) -> float:
        """Return the timeout for the next operation on a socket."""
        left = min(self.silence, self.deadline - now())
        if left <= 0:
            raise socket.timeout("timed out")
        return left
