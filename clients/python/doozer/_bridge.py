"""Calls from asyncio into blocking code."""

from __future__ import annotations

import asyncio
import math
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress

from ._runtime import T, now


async def result_or_undo(future: Future[T], undo: Callable[[T], object]) -> T:
    """Await a result. If the task is cancelled, pass the result to `undo` instead."""

    def discard(future: Future[T]) -> None:
        if not future.cancelled() and not future.exception():
            undo(future.result())

    try:
        return await asyncio.wrap_future(future)
    except asyncio.CancelledError:
        future.add_done_callback(discard)
        raise


def call_in_loop(
    loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *args: object
) -> None:
    with suppress(RuntimeError):  # The loop is closed.
        loop.call_soon_threadsafe(callback, *args)


def in_this_loop(callback: Callable[..., object]) -> Callable[..., None]:
    """Return a function for other threads that runs `callback` in the running loop.

    It waits until the call has ended or the loop is closed. After a fork it doesn't
    wait, because a child usually never runs its copy of the loop.
    """
    loop = asyncio.get_running_loop()
    pid = os.getpid()

    def run(*args: object) -> None:
        ended = threading.Event()
        call_in_loop(loop, callback, *args)
        call_in_loop(loop, ended.set)
        while os.getpid() == pid and not loop.is_closed() and not ended.wait(1):
            pass

    return run


async def acquire_until(gate: asyncio.Lock, deadline: float) -> bool:
    """Acquire a lock. Before Python 3.12, `wait_for` can leak it when cancelled."""
    if deadline == math.inf:
        return await gate.acquire()
    task = asyncio.ensure_future(gate.acquire())
    try:
        await asyncio.wait([task], timeout=max(deadline - now(), 0))
    except asyncio.CancelledError:
        if not task.cancel() and not task.cancelled():
            gate.release()
        raise
    return not task.cancel()
