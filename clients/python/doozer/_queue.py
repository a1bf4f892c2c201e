"""Waiting in the queue of a lock."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ._connection import Scope
from ._errors import Closed, LockLost, NotFound, Unavailable
from ._runtime import PerProcess, backoff, logger, now
from ._session import Entry, Sessions
from ._transport import ATTEMPT_TIMEOUT, Request

# Seconds that one request waits for a lock. Proxies cut longer requests.
MAX_WAIT = 20.0


@dataclass(frozen=True)
class Claim:
    """What a program asks of a lock. `fields` are those of PUT /v1/locks/NAME."""

    sessions: PerProcess[Sessions]
    name: str
    ttl: float
    fields: Mapping[str, object]

    def acquire(self, deadline: float, scope: Scope) -> Entry | None:
        """Return the entry that holds the lock, or None at the deadline.

        Once the client has reached the cluster, this outlasts outages. If the session
        is lost meanwhile, it joins the queue again.
        """
        sessions = self.sessions.get()
        failures = 0
        while True:
            try:
                return self._queue_up(sessions, deadline, scope)
            except (LockLost, Unavailable) as error:
                if now() >= deadline or not sessions.transport.reached:
                    raise Unavailable(f"lock {self.name}: {error}") from error
                logger.warning("still waiting for lock %s: %s", self.name, error)
            scope.sleep(backoff(failures))
            failures += 1

    def _queue_up(
        self, sessions: Sessions, deadline: float, scope: Scope
    ) -> Entry | None:
        entry = sessions.new_entry(f"/v1/locks/{self.name}", self.ttl)
        session = entry.session
        try:
            state = session.put(entry, self.fields, now() + sessions.transport.timeout)
            while not state["held"] and now() < deadline:
                state = _wait_for_turn(entry, deadline, scope)
            if not entry.alive:
                raise LockLost("the session has ended")
            if state["held"]:
                return entry
        except BaseException as error:
            session.abandon(entry)
            if session.closed and isinstance(error, LockLost):
                # Don't open another session while the program exits.
                raise Closed("the client is closed") from error
            raise
        session.abandon(entry)
        entry.removed.wait(sessions.transport.timeout)
        return None


def _wait_for_turn(entry: Entry, deadline: float, scope: Scope) -> Any:
    session = entry.session
    if not entry.alive:
        raise LockLost("the session has ended")
    # A node that hangs is noticed only when the wait is over.
    wait = max(min(deadline - now(), session.timing.interval, MAX_WAIT), 0)
    params = {
        "session": session.id,
        "place": entry.place,
        "wait_ms": math.ceil(wait * 1000),
    }
    timeout = wait + ATTEMPT_TIMEOUT
    # The caller retries, because the next attempt may have less time to wait.
    request = Request("GET", entry.url, params, timeout=timeout, retry=False)
    try:
        return session.transport.send(request, now() + timeout, scope).json()
    except Unavailable:
        scope.sleep(backoff(2))
        return {"held": False}
    except NotFound as error:
        raise LockLost(str(error)) from error


def deadline_after(timeout: float | None) -> float:
    if timeout is not None and not timeout >= 0:
        raise ValueError("timeout must be None or a number of seconds, at least 0")
    return math.inf if timeout is None else now() + timeout
