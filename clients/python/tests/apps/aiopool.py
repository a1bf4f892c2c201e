"""Reads a setting in a forked worker, where the loop of `on_change` doesn't run."""

from __future__ import annotations

import asyncio
import multiprocessing
from concurrent.futures import ProcessPoolExecutor
from unittest import mock

import doozer.aio


def read() -> str:
    with mock.patch("doozer._follow.ATTEMPT_TIMEOUT", 3600):  # A wait is a hang.
        return settings["/aiopool"].text


async def main() -> None:
    global settings
    store = doozer.aio.Client()
    await store.set("/aiopool", "old")
    settings = await store.follow("/aiopool", lambda files, changed: None)
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        await asyncio.wrap_future(pool.submit(int))  # forks
        await store.set("/aiopool", "new")
        print(await asyncio.wrap_future(pool.submit(read)))


settings: doozer.Follower

if __name__ == "__main__":
    asyncio.run(main())
