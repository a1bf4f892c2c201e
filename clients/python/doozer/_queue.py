"""Waiting in the queue of a lock."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from ._connection import Scope
from ._deadline import Deadline
from ._errors import Closed, LockLost, NotFound, Unavailable
from ._runtime import backoff, logger, now
from ._session import Entry, Sessions
from ._transport import ATTEMPT_TIMEOUT, Request, Transport

# Seconds that one request waits for a lock. Proxies cut longer requests.
MAX_WAIT = 20.0


def is_locked(transport: Transport, name: str) -> bool:
    places = transport.read(Request("GET", f"/v1/locks/{name}")).json()["places"]
    return any(place["holds"] for place in places)


@dataclass(frozen=True)
class Claim:
    """What a program asks of a lock. `fields` are those of PUT /v1/locks/NAME."""

    sessions: Callable[[], Sessions]
    name: str
    ttl: float
    fields: Mapping[str, object]

    def acquire(
        self, until: float, scope: Scope, on_wait: Callable[[], object] = lambda: None
    ) -> Entry | None:
        """Return the entry that holds the lock, or None if others hold it `until`.

        Once the client has reached the cluster, this outlasts outages. If the session
        is lost meanwhile, it joins the queue again. It ends at `until`, or at the
        client's timeout if that is later. It calls `on_wait` before long waits.
        """
        sessions = self.sessions()
        deadline = sessions.transport.deadline()
        failures = 0
        while True:
            try:
                return self._queue_up(sessions, until, deadline, scope, on_wait)
            except (LockLost, Unavailable) as error:
                if now() >= until or not sessions.transport.reached:
                    raise Unavailable(f"lock {self.name}: {error}") from error
                logger.warning("still waiting for lock %s: %s", self.name, error)
            on_wait()
            scope.sleep(backoff(failures))
            failures += 1
            again = min(now() + sessions.transport.timeout, until)
            deadline.at = max(deadline.at, again)

    def _queue_up(
        self,
        sessions: Sessions,
        until: float,
        deadline: Deadline,
        scope: Scope,
        on_wait: Callable[[], object],
    ) -> Entry | None:
        scope.check()
        entry = sessions.new_entry(f"/v1/locks/{self.name}", self.ttl, deadline)
        session = entry.session
        try:
            state = session.put(entry, self.fields, deadline)
            # With overdue, the holders may be dead, and the node will soon know.
            while not state["held"] and (now() < until or state.get("overdue")):
                on_wait()
                state = _wait_for_turn(entry, until, deadline.at, scope)
            if state["held"]:
                session.renew_if_ending(sessions.transport.deadline())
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
        entry.await_removal(deadline)
        return None


def _wait_for_turn(entry: Entry, until: float, deadline: float, scope: Scope) -> Any:
    session = entry.session
    if not entry.alive:
        raise LockLost("the session has ended")
    # A node that hangs is noticed only when the wait is over.
    end = min(until, now() + min(session.timing.interval, MAX_WAIT))
    params = {"session": session.id, "place": entry.place}
    request = Request("GET", entry.url, params, wait_until=end)
    # The response to the last wait comes just after `until`.
    grace = min(ATTEMPT_TIMEOUT, session.transport.timeout)
    latest = max(deadline, max(until, now()) + grace)
    try:
        give_up = min(end + session.transport.timeout, latest)
        return session.transport.send(request, give_up, scope).json()
    except Unavailable:
        scope.sleep(backoff(2))
        return {"held": False}
    except NotFound as error:
        raise LockLost(str(error)) from error
