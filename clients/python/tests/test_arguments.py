"""Arguments that a method can't use. No node is needed to reject them."""

from __future__ import annotations

import asyncio
import inspect
from datetime import timedelta
from pathlib import Path

import pytest

import doozer
from doozer.ring import Node, Ring

from .support import free_address

# Each call, and a word of its error.
BAD_CALLS = {
    'Client(timeout="5")': "timeout",
    "Client(timeout=0)": "timeout",
    "Client(token=b'x')": "token",
    "Client([8000])": "address",
    'store.get(Path("/a"))': "path",
    'store.get("/a", rev=True)': "rev",
    "store.glob(None)": "pattern",
    'store.set("/a", 1, if_rev=False)': "if_rev",
    'store.set("/a", 1, if_rev=-1)': "if_rev",
    'store.set("/a", 1, message=["why"])': "message",
    'store.delete("/a", if_rev=file)': "if_rev",
    'store.txn([("/a", 1), ("/b", 2)])': "path",
    'store.txn(("/a", 1), unchanged={"/a": None})': "rev of /a",
    'store.txn(("/a", 1), unchanged=["/a"])': "unchanged",
    'store.watch(["/a"])': "pattern",
    'store.watch("/a", timeout=-1)': "timeout",
    'store.follow("/a", "/b")': "on_change",
    'store.follow("/a", asyncio.sleep)': "coroutine",
    'store.follow_service("*")': "name",
    'store.follow_service("a/b")': "slash",
    'store.follow_service("a", [])': "on_change",
    'store.follow_leader("a*")': "name",
    'store.follow_leader("a", asyncio.sleep)': "coroutine",
    "store.ring(None)": "name",
    "store.lock(None)": "name",
    'store.lock(b"a")': "name",
    'store.lock("a", mode="election")': "mode",
    'store.lock("a", limit=1.5)': "limit",
    'store.lock("a", ttl=timedelta(seconds=5))': "ttl",
    'store.lock("a", timeout=False)': "timeout",
    'store.lock("a", why=1)': "why",
    'store.lock("a").acquire(5)': "timeout=",
    'store.lock("a").acquire(False, 5)': "non-blocking",
    "store.locked(None)": "name",
    'store.lead("a", {"addr": "h:1"})': "value",
    "store.leader(None)": "name",
    'store.join("a", ("h", 1))': "addr",
    'store.join("a", "h:1", meta={"weight": 1})': "meta",
    'store.join("a", "h:1", ttl=0)': "ttl",
    "store.members(None)": "name",
    'store.instances("")': "name",
    "Ring([1])": "node",
    'Ring(["a"], copies=1.5)': "copies",
    'Ring(["a"]).owners("key", -1)': "count",
    'Node("a", ("h", 1))': "addr",
}


@pytest.mark.parametrize("cls", [doozer.Client, doozer.aio.Client])
def test_bad_arguments(cls: type) -> None:
    names = dict(asyncio=asyncio, timedelta=timedelta, Path=Path, Ring=Ring, Node=Node)
    file, store = doozer.File("/a", b"1", 1), cls(free_address(), timeout=0.01)

    async def check() -> None:
        for call, word in BAD_CALLS.items():
            with pytest.raises((TypeError, ValueError), match=word):
                result = eval(call, dict(names, Client=cls, store=store, file=file))
                if inspect.isawaitable(result):
                    await result
                pytest.fail(f"{call} was accepted")

    asyncio.run(check())
