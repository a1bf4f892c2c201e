"""The client for asyncio. It runs the blocking client in threads."""

from __future__ import annotations

import asyncio
import functools
import inspect
import weakref
from collections.abc import AsyncGenerator, Callable, Generator, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ._aiolock import AsyncLock
from ._bridge import call_in_loop, in_thread, result_or_undo
from ._client import DEFAULT_TIMEOUT, DEFAULT_TTL, Client, LockMode
from ._connection import Scope
from ._errors import Conflict
from ._file import File, encode_value
from ._follow import Follower, OnChange
from ._livering import LiveRing
from ._registry import Registration
from ._runtime import PerProcess, T, backoff
from ._target import StrPath
from ._watch import Update

# Further calls wait for one of these threads. Watches and lock waits have their own.
MAX_CONCURRENT_CALLS = 16


class AsyncRegistration:
    """An instance of a service. Register it with `await` or `async with`."""

    def __init__(self, join: Callable[[], Registration]) -> None:
        self._join = join
        self._registration: Registration | None = None

    async def leave(self) -> None:
        """Remove the instance, even if cancelled."""
        registration, self._registration = self._registration, None
        if registration:
            await asyncio.wrap_future(in_thread(registration.leave))

    async def __aenter__(self) -> AsyncRegistration:
        if not self._registration:
            future = in_thread(self._join)
            joined = await result_or_undo(future, lambda late: in_thread(late.leave))
            self._registration = joined
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.leave()

    def __await__(self) -> Generator[Any, None, AsyncRegistration]:
        return self.__aenter__().__await__()


class AsyncClient:
    """Like `doozer.Client`, for asyncio. The arguments and methods are the same.

    A write whose task is cancelled may still be applied.
    """

    def __init__(
        self,
        uri: StrPath | Iterable[str] | None = None,
        *,
        key: StrPath | None = None,
        token: str | None = None,
        ca: StrPath | None = None,
        timeout: float = DEFAULT_TIMEOUT,
        discover: bool = True,
    ) -> None:
        self._client = Client(
            uri, key=key, token=token, ca=ca, timeout=timeout, discover=discover
        )
        self._pool = PerProcess(
            lambda: ThreadPoolExecutor(MAX_CONCURRENT_CALLS, "doozer")
        )
        self._gates: weakref.WeakValueDictionary[object, asyncio.Lock]
        self._gates = weakref.WeakValueDictionary()

    async def get(self, path: str, *, rev: int | None = None) -> File | None:
        """Return a file, or None if it is missing."""
        return await self._run(lambda: self._client.get(path, rev=rev))

    async def glob(self, pattern: str) -> dict[str, File]:
        """Return the files that match a glob."""
        return await self._run(lambda: self._client.glob(pattern))

    async def set(
        self, path: str, value: object, *, if_rev: int | None = None, message: str = ""
    ) -> int:
        """Write a file and return its new rev."""
        data = encode_value(value)
        return await self._run(
            lambda: self._client.set(path, data, if_rev=if_rev, message=message)
        )

    async def delete(
        self, path: str, *, if_rev: int | None = None, message: str = ""
    ) -> int:
        """Delete a file and return the rev of the change."""
        return await self._run(
            lambda: self._client.delete(path, if_rev=if_rev, message=message)
        )

    async def update(
        self, path: str, change: Callable[[File | None], object], *, message: str = ""
    ) -> File:
        """Replace a file's value with `change(file)`, which may be a coroutine."""
        conflicts = 0
        while True:
            file = await self.get(path)
            result = change(file)
            if asyncio.iscoroutine(result):
                result = await result
            value, rev = encode_value(result), file.rev if file else 0
            try:
                rev = await self.set(path, value, if_rev=rev, message=message)
                return File(path, value, rev)
            except Conflict:
                await asyncio.sleep(backoff(conflicts) / 10)
                conflicts += 1

    async def txn(
        self,
        *changes: tuple[str, object],
        unchanged: Mapping[str, int] | None = None,
        message: str = "",
    ) -> int:
        """Apply all `(path, value)` changes or none, and return their rev."""
        return await self._run(
            lambda: self._client.txn(*changes, unchanged=unchanged, message=message)
        )

    async def watch(self, pattern: str) -> AsyncGenerator[Update, None]:
        """Yield `(files, changed)` now and after each change."""
        scope = Scope()
        updates = self._client._watch(pattern, scope)
        try:
            while True:
                future = in_thread(lambda: next(updates))
                yield await asyncio.wrap_future(future)
        finally:
            scope.cancel()
            future.add_done_callback(lambda _: updates.close())

    async def follow(self, pattern: str, on_change: OnChange | None = None) -> Follower:
        """Return a mapping that stays up to date. `on_change` runs in the loop."""
        if inspect.iscoroutinefunction(on_change):
            raise TypeError("on_change can't be a coroutine function: use watch()")
        loop = asyncio.get_running_loop()
        notify = functools.partial(call_in_loop, loop, on_change) if on_change else None
        future = in_thread(lambda: self._client.follow(pattern, notify))
        return await result_or_undo(future, Follower.close)

    async def ring(self, name: str) -> LiveRing:
        """Return the ring that `doozer ring NAME` manages, kept up to date."""
        future = in_thread(lambda: self._client.ring(name))
        return await result_or_undo(future, LiveRing.close)

    def lock(
        self,
        name: str,
        *,
        mode: LockMode = "mutex",
        limit: int = 1,
        timeout: float | None = None,
        ttl: float = DEFAULT_TTL,
        why: str = "",
    ) -> AsyncLock:
        """Return a lock. Acquire it with `async with`, or with `acquire`."""
        claim = self._client._claim(name, ttl, mode=mode, limit=limit, why=why)
        return AsyncLock(claim, timeout, self._run, self._gate)

    def lead(
        self,
        name: str,
        value: str = "",
        *,
        timeout: float | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> AsyncLock:
        """Return the lock of an election. Its holder leads and publishes `value`."""
        claim = self._client._claim(name, ttl, mode="election", value=value)
        return AsyncLock(claim, timeout, self._run, self._gate)

    async def leader(self, name: str) -> str | None:
        """Return the value of an election's leader, or None if there is no leader."""
        return await self._run(lambda: self._client.leader(name))

    def join(
        self,
        name: str,
        addr: str,
        *,
        meta: Mapping[str, str] | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> AsyncRegistration:
        """Register `addr` as an instance of a service, with `await` or `async with`."""
        return AsyncRegistration(
            lambda: self._client.join(name, addr, meta=meta, ttl=ttl)
        )

    async def members(self, name: str) -> list[str]:
        """Return the addresses of a service's instances, sorted."""
        return await self._run(lambda: self._client.members(name))

    async def close(self) -> None:
        """Release all locks and registrations, and stop all watches."""
        await asyncio.wrap_future(in_thread(self._client.close))

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()

    async def _run(self, call: Callable[[], T]) -> T:
        return await asyncio.wrap_future(self._pool.get().submit(call))

    def _gate(self, key: object) -> asyncio.Lock:
        """Return this event loop's lock for `key`. It exists while it is in use."""
        key = (asyncio.get_running_loop(), key)
        return self._gates.setdefault(key, asyncio.Lock())
