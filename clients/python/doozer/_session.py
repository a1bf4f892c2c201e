"""Sessions: how a process proves that it is alive. See docs/http-locks.md."""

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

from ._errors import Closed, Error, LockLost, NotFound, Unavailable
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

    def __init__(self, transport: Transport, ttl: float) -> None:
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
        reply = transport.send(request).json()
        self.id: str = reply["session"]
        self.ttl: float = reply["ttl_ms"] / 1000
        self.timing = Timing(self.ttl)
        self._turn = threading.Lock()  # guards _marks, for the length of a request
        self._marks = [mark]
        self._mutex = threading.Lock()  # guards the attributes below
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
        if self.transport.inherited:
            return False
        with self._mutex:
            return now() < self._deadline

    def new_entry(self, url: str) -> Entry | None:
        """Reserve a place. Return None if the session has ended."""
        with self._mutex:
            if now() >= self._deadline:
                return None
            entry = Entry(self, url, next(self._places))
            self._entries.add(entry)
            return entry

    def put(self, entry: Entry, fields: Mapping[str, object], deadline: float) -> Any:
        """Create the file of an entry. After an error, the file may exist."""
        fields = {**fields, "session": self.id, "place": entry.place}
        reply = self._change("PUT", entry.url, fields, deadline)
        entry.path, entry.token = reply["path"], reply.get("token", 0)
        return reply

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
        """End the session and release everything that it holds."""
        if not self.transport.inherited:
            self.closed = True
            self._end("")
            self._delete(now() + 2 * ATTEMPT_TIMEOUT)

    def _change(
        self, method: str, url: str, fields: Mapping[str, object], deadline: float
    ) -> Any:
        """Send a request that is applied at most once, and that is a heartbeat."""
        if not self._turn.acquire(timeout=max(deadline - now(), 0)):
            raise Unavailable("no node has responded to an earlier request")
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
                if now() < self._deadline:
                    self._renewed = sent
                    self._deadline = sent + reply["lasts_ms"] / 1000
            return reply
        except NotFound as error:
            self._end(str(error))
            raise LockLost(str(error)) from error
        finally:
            self._turn.release()

    def _send(
        self, method: str, url: str, fields: Mapping[str, object], deadline: float
    ) -> Any:
        if method == "DELETE":
            params, body = fields, None
        else:
            params, body = {}, json.dumps(fields).encode()
        timing = self.timing
        request = Request(method, url, params, body, {}, timing.attempt, timing)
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
            self._change("PUT", f"/v1/sessions/{self.id}", {}, self._deadline)

    def _remove(self, entry: Entry) -> None:
        fields = {"session": self.id, "place": entry.place}
        try:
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
            self._deadline = 0
        self._end("")
        return True

    def _await_end(self) -> None:
        while self.alive:
            self._ended.wait(min(self._deadline - now(), CLOCK_CHECK_INTERVAL))
        if not self.transport.inherited:
            self._end("no node confirmed a heartbeat in time")
            # Without this, other clients would wait until the session expires.
            self._delete(now() + self.ttl)
            atexit.unregister(self.close)

    def _end(self, reason: str) -> None:
        with self._mutex:
            self._deadline = 0
            entries, self._entries = self._entries, set()
            abandoned, self._abandoned = self._abandoned, []
        for entry in entries:
            entry.lose()
        for entry in (*entries, *abandoned):
            entry.removed.set()
        self._ended.set()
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

    def new_entry(self, url: str, ttl: float) -> Entry:
        if self._closed or self.transport.inherited:
            raise Closed("the client is closed")
        if not self._opening.acquire(timeout=self.transport.timeout):
            raise Unavailable("no node is available to open a session")
        try:
            entry = self._by_ttl[ttl].new_entry(url) if ttl in self._by_ttl else None
            if entry is None:
                session = self._by_ttl[ttl] = Session(self.transport, ttl)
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
