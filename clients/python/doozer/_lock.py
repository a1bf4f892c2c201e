"""Locks, semaphores and elections."""

from __future__ import annotations

import math
import threading
from collections.abc import Iterable, Mapping
from typing import Any

from ._arguments import deadline_after
from ._connection import Scope
from ._errors import Busy, Conflict, LockLost
from ._file import encode_value
from ._queue import Claim, is_locked
from ._requests import conditions_in, txn_request
from ._runtime import now, process_mutex
from ._session import Entry


class BaseLock:
    """What the blocking lock and the asyncio lock have in common."""

    def __init__(self, claim: Claim, timeout: float | None) -> None:
        deadline_after(timeout)
        self.name = claim.name
        self.timeout = timeout
        self._claim = claim
        self._entry: Entry | None = None
        self._acquirer: object = None  # the thread or task that acquired _entry

    @property
    def token(self) -> int:
        """The fencing token, which is larger than those of all earlier holders."""
        return self._acquired().token

    def held(self) -> bool:
        """Report whether this object holds the lock. It sends no request."""
        entry = self._entry
        return entry is not None and entry.alive

    def locked(self) -> bool:
        """Report whether anyone holds the lock. Unless this object does, ask a node.

        The request blocks. Under asyncio, use `await store.locked(name)`.
        """
        return self.held() or is_locked(self._claim.sessions().transport, self.name)

    def check(self) -> None:
        """Raise `LockLost` if the lock was lost."""
        if not self._acquired().alive:
            raise self._lost_error()

    def __repr__(self) -> str:
        state = "held" if self.held() else "not held"
        return f"<{type(self).__name__} {self.name!r}, {state}>"

    def _acquired(self) -> Entry:
        entry = self._entry
        if entry is None:
            raise RuntimeError(f"lock {self.name} is not acquired")
        return entry

    def _deadline(self, blocking: bool, timeout: float | None) -> float:
        if blocking not in (True, False):
            raise TypeError("blocking must be a bool: pass seconds as timeout=")
        if not blocking:
            if timeout not in (None, 0, -1):  # -1 is the default of threading.Lock
                raise ValueError("can't specify a timeout for a non-blocking call")
            return deadline_after(0)
        return deadline_after(self.timeout if timeout is None else timeout)

    def _gate_deadline(self, caller: object, deadline: float) -> float:
        """Return until when the caller waits for other users of this object.

        If it has lost the lock without a release, it probably waits for itself. But it
        may have passed the lock to a worker, so the lock can't be released for it.
        """
        entry = self._entry
        if entry is None or entry.alive or self._acquirer is not caller:
            return deadline
        return min(deadline, now() + self._claim.ttl)

    def _let_go(self) -> tuple[Entry, bool]:
        """Start the release. Return the entry, and whether it still held the lock."""
        entry = self._acquired()
        held = entry.alive
        entry.session.abandon(entry)
        self._entry = None
        return entry, held

    def _fenced_txn(
        self,
        entry: Entry,
        changes: Iterable[tuple[str, object]],
        unchanged: Mapping[str, int] | None,
        message: str,
    ) -> int:
        if not entry.alive:
            raise self._lost_error()
        conditions = [(entry.path, entry.token), *conditions_in(unchanged)]
        try:
            request = txn_request(changes, conditions, message)
            return entry.session.transport.write(request)
        except Conflict as error:
            if error.path != entry.path:
                raise
            entry.lose()
            raise self._lost_error() from error

    def _lost_error(self) -> LockLost:
        return LockLost(f"lock {self.name} was lost")

    def _unreleased_error(self) -> LockLost:
        return LockLost(f"lock {self.name} was lost: release it before acquiring it")

    def _busy_error(self) -> Busy:
        return Busy(f"lock {self.name} was not free within {self.timeout} seconds")


class Lock(BaseLock):
    """A lock that is shared by all clients of a cluster. `Client.lock` creates it.

    It works like `threading.Lock`: it is not reentrant, threads can share it, and
    any thread can release it. Unlike that lock, it can be lost, for example during
    a network outage. Then `lost` is set, and `release` raises `LockLost`.
    """

    def __init__(self, claim: Claim, timeout: float | None) -> None:
        super().__init__(claim, timeout)
        self._gate = process_mutex()  # for threads that share this object

    @property
    def lost(self) -> threading.Event:
        """An event that is set when the lock is lost. Use `lost.wait` to sleep."""
        entry = self._acquired()
        if entry.session.transport.inherited:
            entry.lost = threading.Event()  # A thread of the parent may have locked it.
        if not entry.alive:
            entry.lost.set()
        return entry.lost

    def acquire(self, blocking: bool = True, timeout: float | None = None) -> bool:
        """Acquire the lock. Return False if others hold it for `timeout` seconds."""
        deadline = self._deadline(blocking, timeout)
        gate = self._gate.get()
        until = self._gate_deadline(threading.current_thread(), deadline)
        wait = -1 if until == math.inf else max(until - now(), 0)
        if not gate.acquire(timeout=wait):
            if until < deadline:
                raise self._unreleased_error()
            return False
        self._acquirer = threading.current_thread()
        entry = None
        try:
            entry = self._entry = self._claim.acquire(deadline, Scope())
        finally:
            if entry is None:
                gate.release()
        return entry is not None

    def release(self) -> None:
        """Release the lock. Raise `LockLost` if it was lost before.

        If no node responds, the release continues in the background.
        """
        entry, held = self._let_go()
        if not entry.session.transport.inherited:
            self._gate.get().release()
            entry.await_removal(entry.session.transport.deadline())
        if not held or entry.lost.is_set():
            raise self._lost_error()

    def set(
        self, path: str, value: object, *, if_rev: int | None = None, message: str = ""
    ) -> int:
        """Like `Client.set`, but raise `LockLost` if another client has taken over."""
        unchanged = None if if_rev is None else {path: if_rev}
        change = (path, encode_value(value))
        return self.txn(change, unchanged=unchanged, message=message)

    def txn(
        self,
        *changes: tuple[str, object],
        unchanged: Mapping[str, int] | None = None,
        message: str = "",
    ) -> int:
        """Like `Client.txn`, but raise `LockLost` if another client has taken over."""
        return self._fenced_txn(self._acquired(), changes, unchanged, message)

    def __enter__(self) -> Lock:
        if not self.acquire():
            raise self._busy_error()
        return self

    def __exit__(self, exc_type: object, *exc_info: object) -> None:
        try:
            self.release()
        except LockLost:
            if exc_type is None:
                raise

    def __reduce__(self) -> tuple[Any, ...]:
        """As after a fork, the copy in another process does not hold the lock."""
        return Lock, (self._claim, self.timeout)
