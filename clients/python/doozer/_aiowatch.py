"""Watches for asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from typing import Any

from ._watch import Update, Watch


class AsyncWatch(AsyncGenerator[Update, None]):
    """Like `doozer.Watch`, for `async for`. Cancelling a read closes it."""

    def __init__(self, watch: Watch) -> None:
        self._watch = watch
        self._arrived: asyncio.Future[Update | None] | None = None

    def close(self) -> None:
        """End the iteration. Any task and any thread can call this."""
        self._watch.close()

    async def aclose(self) -> None:
        self.close()

    async def asend(self, value: None) -> Update:
        pending = self._watch._start_next()
        if self._arrived is None:
            self._arrived = asyncio.wrap_future(pending)
            # After a timeout, the program may never ask for the error.
            self._arrived.add_done_callback(lambda f: f.cancelled() or f.exception())
        try:
            await asyncio.wait([self._arrived], timeout=self._watch._wait())
        except asyncio.CancelledError:
            self.close()
            raise
        try:
            update = self._watch._finish_next(pending)
        finally:
            if self._watch._pending is not pending:
                self._arrived = None
        if update is None:
            raise StopAsyncIteration
        return update

    async def athrow(self, *exc_info: Any) -> Update:
        return self._watch.throw(*exc_info)

    async def __aenter__(self) -> AsyncWatch:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        self.close()
