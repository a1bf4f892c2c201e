"""Registration of service instances."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import suppress
from typing import NoReturn

from ._connection import Cancelled, Scope
from ._deadline import Deadline
from ._errors import Closed, Error, LockLost, Unavailable
from ._runtime import backoff, logger, now, spawn
from ._session import Entry, Sessions
from ._transport import ATTEMPT_TIMEOUT


class Registration:
    """An instance of a service. After an outage, it registers again by itself."""

    def __init__(
        self, sessions: Sessions, name: str, fields: Mapping[str, object], ttl: float
    ) -> None:
        self.name = name
        self._sessions = sessions
        self._fields = fields
        self._ttl = ttl
        self._scope = Scope()
        self._mutex = threading.RLock()  # orders leave() and a change of _entry
        self._entry = self._register()
        self._entry.when_lost(self._on_lost)

    def leave(self) -> None:
        """Remove the instance. In a forked child this does nothing."""
        transport = self._sessions.transport
        if transport.inherited:
            return
        with self._mutex:
            self._scope.cancel()
            entry = self._entry
        entry.session.abandon(entry)
        entry.await_removal(transport.deadline())

    def __enter__(self) -> Registration:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.leave()

    def __reduce__(self) -> NoReturn:
        raise TypeError("can't send a registration: it belongs to this process")

    def _register(self) -> Entry:
        deadline = self._sessions.transport.deadline()
        while True:
            try:
                return self._register_once(deadline)
            except (LockLost, Unavailable) as error:  # The session may have ended.
                if now() + ATTEMPT_TIMEOUT >= deadline.at:
                    raise Unavailable(f"join {self.name}: {error}") from error
            self._scope.sleep(backoff(0))

    def _register_once(self, deadline: Deadline) -> Entry:
        url = f"/v1/services/{self.name}"
        entry = self._sessions.new_entry(url, self._ttl, deadline)
        try:
            entry.session.put(entry, self._fields, deadline)
        except BaseException:
            entry.session.abandon(entry)
            raise
        return entry

    def _on_lost(self) -> None:
        if not self._entry.session.closed:
            spawn(f"join {self.name}", self._register_again)

    def _register_again(self) -> None:
        with suppress(Cancelled, Closed):
            while True:
                self._scope.sleep(backoff(8))
                try:
                    entry = self._register()
                    break
                except Closed:
                    raise
                except Error as error:
                    logger.warning("can't register as %s again: %s", self.name, error)
            with self._mutex:
                self._entry = entry
                if self._scope.cancelled:
                    entry.session.abandon(entry)
            entry.when_lost(self._on_lost)
