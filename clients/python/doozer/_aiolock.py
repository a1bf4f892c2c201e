"""Locks for asyncio."""

from __future__ import annotations

import asyncio
import functools
import sys
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any

from ._bridge import acquire_until, call_in_loop, result_or_undo
from ._connection import Scope
from ._deadline import run_queued
from ._errors import LockLost
from ._file import encode_value
from ._lock import BaseLock
from ._queue import Claim
from ._runtime import now, settle, spawn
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
        submit: Callable[[Callable[[], Any]], Future[Any]],
        gate: Callable[[object], asyncio.Lock],
    ) -> None:
        super().__init__(claim, timeout)
        self._submit = submit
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
        since, deadline = now(), self._deadline(blocking, timeout)
        gate = self._gate(id(self))
        until = self._gate_deadline(asyncio.current_task(), deadline)
        if not await acquire_until(gate, until):
            if until < deadline:
                raise self._unreleased_error()
            return False
        self._acquirer = asyncio.current_task()
        entry = None
        try:
            entry = await self._take_turn(since, deadline)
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
            transport = entry.session.transport
            await self._run(lambda: entry.await_removal(transport.deadline()))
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

    def __reduce__(self) -> tuple[Any, ...]:
        return AsyncLock, (self._claim, self.timeout, self._submit, self._gate)

    async def _run(self, call: Callable[[], Any]) -> Any:
        return await asyncio.wrap_future(self._submit(call))

    async def _take_turn(self, since: float, deadline: float) -> Entry | None:
        """Wait behind this program's other tasks, so that only one needs a thread."""
        if deadline <= now():
            return await self._wait_in_queue(since, deadline)
        fields = self._claim.fields
        gate = self._gate((self.name, fields["mode"]))
        if not await acquire_until(gate, deadline):
            # The tasks ahead may have left room in a lock with several holders.
            shared = fields["mode"] == "read" or fields.get("limit", 1) != 1
            return await self._wait_in_queue(since, deadline) if shared else None
        try:
            return await self._wait_in_queue(since, deadline)
        finally:
            gate.release()

    async def _wait_in_queue(self, since: float, deadline: float) -> Entry | None:
        """Acquire in a new thread, which occupies one of the pool until it must wait.

        So a burst of free locks needs few threads, and waiters don't fill the pool.
        """
        scope, waits = Scope(), threading.Event()
        future: Future[Entry | None] = Future()
        future.set_running_or_notify_cancel()
        future.add_done_callback(lambda _: waits.set())
        acquire = functools.partial(self._claim.acquire, deadline, scope, waits.set)

        def start() -> None:
            try:
                spawn(
                    "wait", lambda: settle(future, lambda: run_queued(since, acquire))
                )
            except RuntimeError as error:  # The system allows no further thread.
                future.set_exception(error)
            waits.wait()

        self._submit(start)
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
