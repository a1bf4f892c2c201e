"""SIGTERM, and calls in signal handlers."""

from __future__ import annotations

import itertools
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Any

import pytest

import doozer

from .support import PATIENCE, Doozerd, Start, entries, long_tier, read_line

# The modules that hold mutexes.
INTERRUPTED = ("threading.py", "_session.py", "_transport.py", "_connection.py")


def interrupt(call: Callable[[], object], at: int, handler: Callable[[], None]) -> bool:
    """Run `handler` before a line of `call`, like a signal. Report whether it ran."""
    lines = 0

    def trace(frame: FrameType, event: str, arg: object) -> Any:
        nonlocal lines
        if event == "line" and frame.f_code.co_filename.endswith(INTERRUPTED):
            lines += 1
            if lines == at:
                handler()
        return trace

    sys.settrace(trace)
    try:
        with suppress(doozer.Error):
            call()
    finally:
        sys.settrace(None)
    return lines >= at


@pytest.mark.parametrize(
    "call",
    [
        "lock.held()",
        pytest.param("lock.lost.wait(0)", marks=long_tier),
        pytest.param("lock.set(f'/{lock.name}', 1)", marks=long_tier),
        pytest.param("lock.release()", marks=long_tier),
    ],
)
def test_close_at_every_line(
    node: Doozerd, other: doozer.Client, name: str, call: str
) -> None:
    for line in itertools.count(1):
        with doozer.Client(node.url, timeout=PATIENCE) as store:
            lock = store.lock(name, ttl=600)
            lock.acquire()
            if not interrupt(lambda: eval(call, {"lock": lock}), line, store.close):
                break
            assert not lock.held() and not entries(other, name)
    assert line > 1


BLOCKING = """
with doozer.Client().lock(name, ttl=600) as lock:
    print("holds", flush=True)
    lock.lost.wait()
"""
ASYNCIO = """
async def main():
    async with doozer.aio.Client() as store, store.lock(name, ttl=600):
        print("holds", flush=True)
        await asyncio.sleep(600)
asyncio.run(main())
"""


@pytest.mark.parametrize(
    "program",
    [
        pytest.param(ASYNCIO, id="asyncio"),
        pytest.param(BLOCKING, id="blocking", marks=long_tier),
        pytest.param(
            "from gevent import monkey; monkey.patch_all()" + BLOCKING,
            id="gevent",
            marks=long_tier,
        ),
    ],
)
def test_sigterm_releases(
    store: doozer.Client, python: Start, name: str, program: str
) -> None:
    start = f"import asyncio, doozer, signal, sys; name = {name!r}\n"
    start += "signal.signal(signal.SIGTERM, lambda *_: sys.exit())\n"
    process = python("-c", start + program)
    assert read_line(process) == "holds"
    process.send_signal(signal.SIGTERM)
    assert process.wait(PATIENCE) == 0 and not entries(store, name)
