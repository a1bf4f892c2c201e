"""The client for asyncio. It runs the blocking client in threads."""

from __future__ import annotations

import asyncio
import functools
import weakref
from collections.abc import Callable, Generator, Iterable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ._aiolock import AsyncLock
from ._aiowatch import AsyncWatch
from ._arguments import check_callback
from ._bridge import in_this_loop, result_or_undo
from ._client import DEFAULT_TIMEOUT, DEFAULT_TTL, Client, LockMode
from ._deadline import run_queued
from ._discovery import Instance, Leader, LeaderFollower, ServiceFollower
from ._errors import Conflict
from ._file import File, Files, encode_value
from ._follow import Follower, OnChange
from ._livering import LiveRing
from ._registry import Registration
from ._runtime import PerProcess, T, backoff, in_thread, now, shared_copy
from ._target import StrPath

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
        client = Client(
            uri, key=key, token=token, ca=ca, timeout=timeout, discover=discover
        )
        self._wrap(client)

    async def get(self, path: str, *, rev: int | None = None) -> File | None:
        """Return a file, or None if it is missing."""
        return await self._run(lambda: self._client.get(path, rev=rev))

    async def glob(self, pattern: str) -> Files:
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

        async def attempt(since: float) -> File | None:
            file = await self._run(lambda: self._client.get(path), since)
            result = change(file)
            if asyncio.iscoroutine(result):
                result = await result
            value, rev = encode_value(result), file.rev if file else 0
            try:
                rev = await self.set(path, value, if_rev=rev, message=message)
            except Conflict:
                return None
            return File(path, value, rev)

        if written := await attempt(now()):
            return written
        conflicts, since = 0, now()
        # After a conflict tasks take turns, or n of them would need n² attempts.
        async with self._gate(("update", path)):
            while not (written := await attempt(since)):
                await asyncio.sleep(backoff(conflicts) / 10)
                conflicts, since = conflicts + 1, now()
        return written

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

    def watch(
        self, pattern: str, *, timeout: float | None = None, missing_ok: bool = False
    ) -> AsyncWatch:
        """Yield `(files, changed)` now and after each change."""
        return AsyncWatch(
            self._client.watch(pattern, timeout=timeout, missing_ok=missing_ok)
        )

    async def follow(
        self,
        pattern: str,
        on_change: OnChange | None = None,
        *,
        missing_ok: bool = False,
    ) -> Follower:
        """Return a mapping that stays up to date. `on_change` runs in the loop."""
        notify = _for_this_loop(on_change)
        future = in_thread(
            lambda: self._client.follow(pattern, notify, missing_ok=missing_ok)
        )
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
        claim = self._client._lock_claim(name, ttl, mode, limit, why)
        return AsyncLock(claim, timeout, self._submit, self._gate)

    async def locked(self, name: str) -> bool:
        """Report whether anyone holds a lock."""
        return await self._run(lambda: self._client.locked(name))

    def lead(
        self,
        name: str,
        value: str = "",
        *,
        timeout: float | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> AsyncLock:
        """Return the lock of an election. Its holder leads and publishes `value`."""
        claim = self._client._election_claim(name, ttl, value)
        return AsyncLock(claim, timeout, self._submit, self._gate)

    async def leader(self, name: str) -> str | None:
        """Return the value of an election's leader, or None if there is no leader."""
        return await self._run(lambda: self._client.leader(name))

    async def follow_leader(
        self, name: str, on_change: Callable[[Leader | None], object] | None = None
    ) -> LeaderFollower:
        """Return an object whose `leader` stays up to date."""
        notify = _for_this_loop(on_change)
        future = in_thread(lambda: self._client.follow_leader(name, notify))
        return await result_or_undo(future, lambda late: late.close())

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

    async def instances(self, name: str) -> list[Instance]:
        """Return the instances of a service with their metadata, sorted by address."""
        return await self._run(lambda: self._client.instances(name))

    async def follow_service(
        self, name: str, on_change: Callable[[list[Instance]], object] | None = None
    ) -> ServiceFollower:
        """Return an object whose `instances` stay up to date."""
        notify = _for_this_loop(on_change)
        future = in_thread(lambda: self._client.follow_service(name, notify))
        return await result_or_undo(future, lambda late: late.close())

    async def close(self) -> None:
        """Release all locks and registrations, and stop all watches."""
        await asyncio.wrap_future(in_thread(self._client.close))

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore_async_client, (type(self), self._client)

    @property
    def _closed(self) -> bool:
        return self._client._closed

    def _wrap(self, client: Client) -> None:
        self._client = client
        self._pool = PerProcess(
            lambda: ThreadPoolExecutor(MAX_CONCURRENT_CALLS, "doozer")
        )
        self._gates: weakref.WeakValueDictionary[object, asyncio.Lock]
        self._gates = weakref.WeakValueDictionary()

    def _submit(self, call: Callable[[], T], since: float | None = None) -> Future[T]:
        since, pool = now() if since is None else since, self._pool.get()
        return pool.submit(functools.partial(run_queued, since, call))

    async def _run(self, call: Callable[[], T], since: float | None = None) -> T:
        return await asyncio.wrap_future(self._submit(call, since))

    def _gate(self, key: object) -> asyncio.Lock:
        """Return this event loop's lock for `key`. It exists while it is in use."""
        key = (asyncio.get_running_loop(), key)
        return self._gates.setdefault(key, asyncio.Lock())


def _for_this_loop(
    on_change: Callable[..., object] | None
) -> Callable[..., object] | None:
    check_callback(on_change)
    return in_this_loop(on_change) if on_change else None


def _restore_async_client(cls: type[AsyncClient], client: Client) -> AsyncClient:
    def create() -> AsyncClient:
        wrapper = cls.__new__(cls)
        wrapper._wrap(client)
        return wrapper

    return shared_copy((cls, client), create)
