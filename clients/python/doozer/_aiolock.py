"""Locks for asyncio."""

from __future__ import annotations

import asyncio
import functools
import sys
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from ._bridge import acquire_until, call_in_loop, in_thread, result_or_undo
from ._connection import Scope
from ._errors import LockLost
from ._file import encode_value
from ._lock import BaseLock
from ._queue import Claim
from ._runtime import now
from ._session import Entry


class AsyncLock(BaseLock):
    """Like `doozer.Lock`, for asyncio.

    If the lock is lost inside `async with`, the block is cancelled and the statement
    raises `LockLost`. A cancelled `acquire` leaves the queue.
    """

    def __init__(
        self,
        claim: Claim,
        timeout: float | None,
        run: Callable[[Callable[[], Any]], Awaitable[Any]],
        gate: Callable[[object], asyncio.Lock],
    ) -> None:
        super().__init__(claim, timeout)
        self._run = run
        self._gate = gate
        self._own_gate: asyncio.Lock | None = None  # locked while _entry is set
        self._lost: asyncio.Event | None = None
        self._task: asyncio.Task[Any] | None = None  # inside `async with`
        self._cancelled_task = False

    @property
    def lost(self) -> asyncio.Event:
        """An event that is set when the lock is lost."""
        self._acquired()
        assert self._lost is not None
        return self._lost

    async def acquire(
        self, blocking: bool = True, timeout: float | None = None
    ) -> bool:
        """Acquire the lock. Return False if others hold it for `timeout` seconds."""
        deadline = self._deadline(blocking, timeout)
        gate = self._gate(id(self))
        if not await acquire_until(gate, deadline):
            return False
        entry = None
        try:
            entry = await self._take_turn(deadline)
        finally:
            if entry is None:
                gate.release()
        if entry is None:
            return False
        self._entry, self._own_gate, self._lost = entry, gate, asyncio.Event()
        loop = asyncio.get_running_loop()
        entry.when_lost(functools.partial(call_in_loop, loop, self._on_lost, entry))
        return True

    async def release(self) -> None:
        """Release the lock, even if cancelled. Raise `LockLost` if it was lost."""
        entry, held = self._let_go()
        if not entry.session.transport.inherited and self._own_gate:
            self._own_gate.release()
            await self._run(lambda: entry.removed.wait(entry.session.transport.timeout))
        if not held or entry.lost.is_set():
            raise self._lost_error()

    async def set(
        self, path: str, value: object, *, if_rev: int | None = None, message: str = ""
    ) -> int:
        """Like `Client.set`, but raise `LockLost` if another client has taken over."""
        unchanged = None if if_rev is None else {path: if_rev}
        change = (path, encode_value(value))
        return await self.txn(change, unchanged=unchanged, message=message)

    async def txn(
        self,
        *changes: tuple[str, object],
        unchanged: Mapping[str, int] | None = None,
        message: str = "",
    ) -> int:
        """Like `Client.txn`, but raise `LockLost` if another client has taken over."""
        args = (self._acquired(), changes, unchanged, message)
        return int(await self._run(lambda: self._fenced_txn(*args)))

    async def __aenter__(self) -> AsyncLock:
        if not await self.acquire():
            raise self._busy_error()
        self._task, self._cancelled_task = asyncio.current_task(), False
        return self

    async def __aexit__(self, exc_type: object, *exc_info: object) -> None:
        task, self._task = self._task, None
        # Our own cancellation becomes LockLost. Any other one must propagate.
        ours = self._cancelled_task
        if sys.version_info >= (3, 11) and ours and task:
            ours = task.uncancel() == 0
        try:
            await self.release()
        except LockLost:
            if exc_type is None or ours and exc_type is asyncio.CancelledError:
                raise

    async def _take_turn(self, deadline: float) -> Entry | None:
        """Wait behind this program's other tasks, so that only one needs a thread."""
        if deadline <= now():
            return await self._wait_in_queue(deadline)
        gate = self._gate((self.name, self._claim.fields["mode"]))
        if not await acquire_until(gate, deadline):
            return None
        try:
            return await self._wait_in_queue(deadline)
        finally:
            gate.release()

    async def _wait_in_queue(self, deadline: float) -> Entry | None:
        scope = Scope()
        future = in_thread(lambda: self._claim.acquire(deadline, scope))
        try:
            return await result_or_undo(future, _abandon_entry)
        finally:
            scope.cancel()

    def _on_lost(self, entry: Entry) -> None:
        if entry is self._entry:
            self.lost.set()
            if self._task:
                self._cancelled_task = self._task.cancel()


def _abandon_entry(entry: Entry | None) -> None:
    if entry:
        entry.session.abandon(entry)
