"""Sessions: how a process proves that it is alive. See client/session/httpsession."""

from __future__ import annotations

import atexit
import itertools
import json
import os
import secrets
import socket
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from ._connection import Cancelled, Scope
from ._deadline import Deadline
from ._errors import Closed, Error, LockLost, NotFound
from ._runtime import logger, now, spawn
from ._timing import Timing
from ._transport import ATTEMPT_TIMEOUT, Request, Transport

# Timeouts don't advance during a suspend, so the clock is read this often, in seconds.
CLOCK_CHECK_INTERVAL = 0.5
# Each rejected request adds a mark to all later ones, until a heartbeat succeeds.
MAX_MARKS = 16


class Entry:
    """A file that lives as long as a session: a place in a queue, or an instance."""

    def __init__(self, session: Session, url: str, place: int) -> None:
        self.session = session
        self.url = url
        self.place = place
        self.path = ""
        self.token = 0
        self.lost = threading.Event()
        self.removed = threading.Event()  # or it is left to expire with the session
        self._callbacks: list[Callable[[], object]] = []

    @property
    def alive(self) -> bool:
        return self.session.alive and not self.lost.is_set()

    def await_removal(self, deadline: Deadline) -> None:
        """Wait until the abandoned entry is gone, but not for the end of an outage."""
        deadline.wait_in_queue(self.removed.wait)

    def when_lost(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the entry is lost. It must not block."""
        self._callbacks.append(callback)
        if self.lost.is_set():
            self._run_callbacks()

    def lose(self) -> None:
        self.lost.set()
        self._run_callbacks()

    def _run_callbacks(self) -> None:
        while True:
            try:
                callback = self._callbacks.pop()
            except IndexError:
                return
            callback()


class Session:
    """A session and its two threads.

    One thread sends heartbeats and removes entries. The other waits for the deadline
    and does no I/O before it, so that nothing can delay the report of a loss.
    """

    def __init__(self, transport: Transport, ttl: float, deadline: float) -> None:
        self.transport = transport
        self.closed = False  # by the program, as opposed to lost
        mark, sent = secrets.token_hex(8), now()
        body = {
            "mark": mark,
            "ttl_ms": round(ttl * 1000),
            "who": _program_name(),
            "host": socket.gethostname(),
        }
        request = Request("POST", "/v1/sessions", body=json.dumps(body).encode())
        reply = transport.send(request, deadline).json()
        self.id: str = reply["session"]
        self.ttl: float = reply["ttl_ms"] / 1000
        self.timing = Timing(self.ttl)
        self._turn = threading.Lock()  # guards _marks, for the length of a request
        self._marks = [mark]
        self._over = False  # never reset, so a late response can't revive the session
        self._closing = Scope()
        # Guards the attributes below. A signal handler may enter it a second time.
        self._mutex = threading.RLock()
        self._renewed = sent
        self._deadline: float = sent + reply["lasts_ms"] / 1000
        self._last_used = now()
        self._places = itertools.count(1)
        self._entries: set[Entry] = set()
        self._abandoned: list[Entry] = []
        self._wakeup = threading.Event()
        self._ended = threading.Event()
        atexit.register(self.close)
        spawn("heartbeat", self._keep_alive)
        spawn("deadline", self._await_end)

    @property
    def alive(self) -> bool:
        if now() >= self._deadline:
            self._over = True
        return not self._over and not self.transport.inherited

    def new_entry(self, url: str) -> Entry | None:
        """Reserve a place. Return None if the session has ended."""
        with self._mutex:
            if not self.alive:
                return None
            entry = Entry(self, url, next(self._places))
            self._entries.add(entry)
            return entry

    def put(
        self, entry: Entry, fields: Mapping[str, object], deadline: Deadline
    ) -> Any:
        """Create the file of an entry. After an error, the file may exist."""
        fields = {**fields, "session": self.id, "place": entry.place}
        reply = self._put_in_turn(entry.url, fields, deadline)
        entry.path, entry.token = reply["path"], reply.get("token", 0)
        return reply

    def renew_if_ending(self, deadline: Deadline) -> None:
        """Send a heartbeat if the session is about to end, as just after an outage."""
        if self._deadline - now() < self.timing.interval:
            self._put_in_turn(f"/v1/sessions/{self.id}", {}, deadline)

    def abandon(self, entry: Entry) -> None:
        """Have the entry removed in the background, however many attempts it takes."""
        if self.transport.inherited:
            return
        with self._mutex:
            if entry in self._entries:
                self._entries.remove(entry)
                self._abandoned.append(entry)
        self._wakeup.set()

    def close(self) -> None:
        """End the session and release everything that it holds.

        In a signal handler, the interrupted code may hold the mutex of any event. So
        another thread reports the end, and this one waits for it only briefly.
        """
        if not self.transport.inherited:
            deadline = now() + min(2 * ATTEMPT_TIMEOUT, self.transport.timeout)
            self.closed = self._over = True
            self._closing.cancel()
            self._ended.wait(CLOCK_CHECK_INTERVAL)
            self._delete(deadline)

    def _put_in_turn(
        self, url: str, fields: Mapping[str, object], deadline: Deadline
    ) -> Any:
        if not deadline.wait_in_queue(lambda wait: self._turn.acquire(timeout=wait)):
            raise self.transport.unavailable()
        try:
            return self._change("PUT", url, fields, deadline.at)
        finally:
            self._turn.release()

    def _change(
        self, method: str, url: str, fields: Mapping[str, object], deadline: float
    ) -> Any:
        """Send a request that is applied at most once, and that is a heartbeat.

        The caller must hold `_turn`.
        """
        try:
            if not self.alive:
                raise LockLost("the session has ended")
            mark, after = secrets.token_hex(8), self._marks
            self._marks = [*after, mark]
            # The response may be that to the first attempt, so the time counts from it.
            sent = now()
            listed = ",".join(after) if method == "DELETE" else after
            fields = {**fields, "mark": mark, "after": listed}
            reply = self._send(method, url, fields, min(deadline, self._deadline))
            self._marks = [mark]
            with self._mutex:
                if self.alive:
                    self._renewed = sent
                    self._deadline = sent + reply["lasts_ms"] / 1000
            return reply
        except NotFound as error:
            self._end(str(error))
            raise LockLost(str(error)) from error

    def _send(
        self, method: str, url: str, fields: Mapping[str, object], deadline: float
    ) -> Any:
        if method == "DELETE":
            params, body = fields, None
        else:
            params, body = {}, json.dumps(fields).encode()
        timing = self.timing
        connect = min(timing.attempt, ATTEMPT_TIMEOUT)
        request = Request(
            method, url, params, body, {}, timing.attempt, connect, timing
        )
        return self.transport.send(request, deadline).json()

    def _keep_alive(self) -> None:
        while self.alive:
            self._wakeup.clear()
            due = self._renewed + self.timing.interval - now()
            try:
                if due <= 0 or len(self._marks) > MAX_MARKS:
                    self._heartbeat()
                elif abandoned := self._abandoned[:1]:
                    self._remove(*abandoned)
                else:
                    self._wakeup.wait(min(due, CLOCK_CHECK_INTERVAL))
            except Error as error:
                if self.alive:
                    logger.warning("heartbeat of session %s: %s", self.id, error)
                    self._ended.wait(self.timing.retry)

    def _heartbeat(self) -> None:
        if not self._end_if_idle():
            with self._turn:
                self._change("PUT", f"/v1/sessions/{self.id}", {}, self._deadline)

    def _remove(self, entry: Entry) -> None:
        fields = {"session": self.id, "place": entry.place}
        try:
            with self._turn:
                self._change("DELETE", entry.url, fields, self._deadline)
        except Error as error:
            # A node that rejects the removal has normally rejected the entry too. If
            # the entry exists, only the end of the session can remove it.
            if not error.code:
                raise
            if entry.path:
                self._end(f"can't remove {entry.path}: {error}")
        with self._mutex:
            self._abandoned = [e for e in self._abandoned if e is not entry]
            self._last_used = now()
        entry.removed.set()

    def _end_if_idle(self) -> bool:
        with self._mutex:
            if self._entries or self._abandoned or now() < self._last_used + self.ttl:
                return False
            self._over = True
        self._end("")
        return True

    def _await_end(self) -> None:
        with suppress(Cancelled):
            while self.alive:
                self._closing.sleep(min(self._deadline - now(), CLOCK_CHECK_INTERVAL))
        if not self.transport.inherited:
            self._end("" if self.closed else "no node confirmed a heartbeat in time")
            # Without this, other clients would wait until the session expires.
            self._delete(now() + self.ttl)
            atexit.unregister(self.close)

    def _end(self, reason: str) -> None:
        with self._mutex:
            self._over = True
            entries, self._entries = self._entries, set()
            abandoned, self._abandoned = self._abandoned, []
        for entry in entries:
            entry.lose()
        for entry in (*entries, *abandoned):
            entry.removed.set()
        self._ended.set()
        self._closing.cancel()
        self._wakeup.set()
        if entries and reason:
            logger.warning("session %s was lost: %s", self.id, reason)

    def _delete(self, deadline: float) -> None:
        with suppress(Error):
            self._send("DELETE", f"/v1/sessions/{self.id}", {}, deadline)


class Sessions:
    """The sessions of one client in one process: one for each TTL in use."""

    def __init__(self, transport: Transport) -> None:
        self.transport = transport
        self._opening = threading.Lock()
        self._by_ttl: dict[float, Session] = {}
        self._closed = False

    def new_entry(self, url: str, ttl: float, deadline: Deadline) -> Entry:
        if self._closed or self.transport.inherited:
            raise Closed("the client is closed")
        if not deadline.wait_in_queue(lambda wait: self._opening.acquire(timeout=wait)):
            raise self.transport.unavailable()
        try:
            entry = self._by_ttl[ttl].new_entry(url) if ttl in self._by_ttl else None
            if entry is None:
                session = Session(self.transport, ttl, deadline.at)
                self._by_ttl[ttl] = session
                if self._closed:
                    session.close()
                entry = session.new_entry(url)
            if entry is None:
                raise LockLost("the session ended before it could be used")
            return entry
        finally:
            self._opening.release()

    def close(self) -> None:
        self._closed = True
        for session in list(self._by_ttl.values()):
            session.close()


def _program_name() -> str:
    name = os.path.basename(sys.argv[0]) if sys.argv else ""
    return name if name[:1].isalnum() else "python"
