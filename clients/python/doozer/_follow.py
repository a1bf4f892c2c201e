"""A mapping that stays up to date."""

from __future__ import annotations

import functools
import os
import threading
from collections.abc import Callable, ItemsView, Iterator, KeysView, Mapping, ValuesView
from contextlib import closing, suppress
from types import MappingProxyType
from typing import Any

from ._arguments import check_callback
from ._connection import Cancelled, Scope
from ._errors import Closed, Error
from ._file import File
from ._runtime import logger, now, process_mutex, shared_copy, spawn
from ._transport import ATTEMPT_TIMEOUT, Request, Transport
from ._watch import Update, Watcher

OnChange = Callable[[Mapping[str, File], frozenset[str]], object]

# Seconds before a watch that a node has rejected is opened again.
REOPEN_DELAY = 5.0
# A node removes the dead instances of a service for a minute after a client has listed
# them. So the follower of a service lists them this often, in seconds.
LISTING_INTERVAL = 20.0


class _Mailbox:
    """Passes updates to the thread of `on_change`, and merges those that wait."""

    def __init__(self) -> None:
        self._changed = threading.Condition()  # guards the other attributes
        self._update: Update | None = None
        self._busy = False  # An update waits or is being handled.
        self._closed = False

    def put(self, update: Update) -> None:
        with self._changed:
            if self._update:
                update = Update(update.files, self._update.changed | update.changed)
            self._update, self._busy = update, True
            self._changed.notify_all()

    def take(self) -> Update | None:
        """Wait for an update. Return None after `close`."""
        with self._changed:
            self._busy = self._update is not None
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._update or self._closed)
            update, self._update = self._update, None
            return None if self._closed else update

    def wait_until_handled(self, timeout: float) -> None:
        with self._changed:
            self._changed.wait_for(lambda: not self._busy or self._closed, timeout)

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()


class Follower(Mapping[str, File]):
    """A read-only mapping from paths to files, which a thread keeps up to date.

    Reading it sends no request. During an outage it keeps the last known files.
    `on_change` has a second thread, so that it never delays the mapping.
    """

    def __init__(
        self,
        transport: Callable[[], Transport],
        glob: str,
        on_change: OnChange | None,
        required: bool = True,
        service: str = "",
        missing_ok: bool = True,
    ) -> None:
        check_callback(on_change)
        self._prepare(transport, glob, on_change, service, missing_ok)
        updates = self._watcher.updates(self._scope)
        try:
            self._notify(next(updates))
        except Error as error:
            if required:
                raise
            logger.error("can't follow %s: %s", glob, error)
        self._start(updates)

    def snapshot(self) -> Mapping[str, File]:
        """Return the current files, all from one rev. The result never changes."""
        if self._pid != os.getpid() and not self._closed:
            self._resume_after_fork()
        return self._watcher.files or {}

    @property
    def age(self) -> float:
        """Seconds since a node last confirmed the files; about 1 at most if healthy."""
        self.snapshot()
        return now() - self._watcher.last_contact

    def close(self) -> None:
        """Stop following. The mapping keeps its last content."""
        self._closed = True
        if self._pid == os.getpid():
            self._scope.cancel()

    def __getitem__(self, path: str) -> File:
        return self.snapshot()[path]

    def __iter__(self) -> Iterator[str]:
        return iter(self.snapshot())

    def __len__(self) -> int:
        return len(self.snapshot())

    # The inherited views would fail if a file is deleted during an iteration.

    def keys(self) -> KeysView[str]:
        return self.snapshot().keys()

    def values(self) -> ValuesView[File]:
        return self.snapshot().values()

    def items(self) -> ItemsView[str, File]:
        return self.snapshot().items()

    def __enter__(self) -> Follower:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<Follower of {self._watcher.glob!r}>"

    def __reduce__(self) -> tuple[Any, ...]:
        """The copy in another process follows too, but has no `on_change`."""
        state = dict(self.snapshot()), self.age
        source = self._transport, self._watcher.glob, self._service
        return _restore_follower, (source, *state)

    def _prepare(
        self,
        transport: Callable[[], Transport],
        glob: str,
        on_change: OnChange | None,
        service: str,
        missing_ok: bool = True,
    ) -> None:
        self._transport = transport
        self._on_change = on_change
        self._service = service
        self._missing_ok = missing_ok
        self._next_listing = 0.0
        self._closed = False
        self._pid = os.getpid()
        self._scope = Scope()
        self._watcher = self._new_watcher(glob, None)
        self._thread: threading.Thread | None = None  # of on_change
        self._restart = process_mutex()

    def _new_watcher(self, glob: str, files: Mapping[str, File] | None) -> Watcher:
        # A greenlet survives a fork. The parent's transport ends its copy with Closed.
        transport = self._transport()
        return Watcher(
            lambda: transport, glob, files, self._list_service_if_due, self._missing_ok
        )

    def _list_service_if_due(self) -> None:
        def run() -> None:
            with suppress(Error):
                self._transport().read(Request("GET", f"/v1/services/{self._service}"))

        if self._service and self._watcher.files and now() >= self._next_listing:
            self._next_listing = now() + LISTING_INTERVAL
            spawn(f"list {self._service}", run)

    def _start(self, updates: Iterator[Update]) -> _Mailbox:
        watcher, scope, mailbox = self._watcher, self._scope, _Mailbox()
        if self._on_change:
            deliver = functools.partial(self._deliver, mailbox, scope)
            spawn(f"on_change {watcher.glob}", deliver)
        run = functools.partial(self._run, watcher, scope, updates, mailbox)
        spawn(f"follow {watcher.glob}", run)
        return mailbox

    def _run(
        self,
        watcher: Watcher,
        scope: Scope,
        updates: Iterator[Update],
        mailbox: _Mailbox,
    ) -> None:
        with suppress(Cancelled, Closed), closing(mailbox):
            while True:
                try:
                    for update in updates:
                        if self._on_change:
                            mailbox.put(update)
                except Closed:
                    raise
                except Error as error:
                    logger.error("can't follow %s: %s", watcher.glob, error)
                scope.sleep(REOPEN_DELAY)
                updates = watcher.updates(scope)

    def _deliver(self, mailbox: _Mailbox, scope: Scope) -> None:
        self._thread = threading.current_thread()
        while (update := mailbox.take()) and not scope.cancelled:
            self._notify(update)

    def _notify(self, update: Update) -> None:
        try:
            if self._on_change:
                self._on_change(*update)
        except Exception:
            logger.exception("on_change of %s failed", self._watcher.glob)

    def _resume_after_fork(self) -> None:
        """Start a thread in this process, and wait briefly for current files."""
        if threading.current_thread() is self._thread:
            return  # on_change reads the mapping.
        with self._restart.get():
            if self._pid == os.getpid():
                return
            old = self._watcher
            self._watcher = self._new_watcher(old.glob, old.files)
            self._watcher.last_contact = old.last_contact
            self._scope = Scope()
            deadline = now() + ATTEMPT_TIMEOUT
            mailbox = self._start(self._watcher.updates(self._scope))
            self._watcher.synced.wait(ATTEMPT_TIMEOUT)
            mailbox.wait_until_handled(deadline - now())
            self._pid = os.getpid()


def _restore_follower(
    source: tuple[Callable[[], Transport], str, str], files: dict[str, File], age: float
) -> Follower:
    def create() -> Follower:
        transport, glob, service = source
        follower = Follower.__new__(Follower)
        follower._prepare(transport, glob, None, service)
        follower._watcher.files = MappingProxyType(files)
        follower._watcher.last_contact -= age
        follower._pid = 0  # It resumes at its first read, as after a fork.
        return follower

    return shared_copy(source, create)
