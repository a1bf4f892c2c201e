"""The driver of doozer.aio.Client. Each request has its own task."""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any

import protocol
from protocol import Message, doozer


class AsyncDriver:
    store: doozer.aio.Client
    ttl: float

    def __init__(self) -> None:
        self.objects: dict[int, Any] = {}
        self.tasks: dict[int, asyncio.Task[None]] = {}

    async def serve(self) -> None:
        stdin = asyncio.StreamReader(limit=16 << 20)
        await asyncio.get_running_loop().connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(stdin), sys.stdin
        )
        async for line in stdin:
            request = json.loads(line)
            self.tasks[request["id"]] = asyncio.create_task(self.handle(request))

    async def handle(self, request: Message) -> None:
        perform = getattr(self, "do_" + request["do"].replace("-", "_"))
        try:
            response = await perform(request)
        except doozer.Error as error:
            response = protocol.describe_error(error)
        except TimeoutError:
            response = {"error": "Timeout"}
        except (asyncio.CancelledError, StopAsyncIteration):
            response = {"error": "Cancelled"}
        protocol.respond(request, response)

    async def do_open(self, r: Message) -> None:
        self.store = doozer.aio.Client(**protocol.client_options(r))
        self.ttl = r["ttl_ms"] / 1000

    async def do_close(self, r: Message) -> None:
        await self.store.close()

    async def do_cancel(self, r: Message) -> None:
        self.tasks[r["of"]].cancel()

    async def do_get(self, r: Message) -> Message:
        return protocol.describe_file(await self.store.get(r["path"]))

    async def do_set(self, r: Message) -> Message:
        value = protocol.value(r)
        return {"rev": await self.store.set(r["path"], value, if_rev=r.get("if_rev"))}

    async def do_delete(self, r: Message) -> Message:
        return {"rev": await self.store.delete(r["path"], if_rev=r.get("if_rev"))}

    async def do_update(self, r: Message) -> None:
        await self.store.update(r["path"], protocol.increment)

    async def do_txn(self, r: Message) -> Message:
        changes = protocol.changes(r)
        return {"rev": await self.store.txn(*changes, unchanged=r.get("unchanged"))}

    async def do_watch(self, r: Message) -> None:
        self.objects[r["id"]] = self.store.watch(r["glob"], timeout=protocol.wait(r))

    async def do_stop_watch(self, r: Message) -> None:
        self.objects[r["of"]].close()

    async def do_next(self, r: Message) -> Message:
        files, changed = await self.objects[r["of"]].__anext__()
        return {**protocol.describe_files(files), "changed": list(changed)}

    async def do_follow(self, r: Message) -> None:
        on_change = protocol.fail if r.get("fail") else None
        self.objects[r["id"]] = await self.store.follow(r["glob"], on_change)

    async def do_follow_service(self, r: Message) -> None:
        self.objects[r["id"]] = await self.store.follow_service(r["name"])

    async def do_follow_leader(self, r: Message) -> None:
        self.objects[r["id"]] = await self.store.follow_leader(r["name"])

    async def do_view(self, r: Message) -> Message:
        return protocol.describe_view(self.objects[r["of"]])

    async def do_lock(self, r: Message) -> Message:
        lock = self.store.lock(r["name"], ttl=self.ttl, **protocol.lock_options(r))
        self.objects[r["id"]] = await lock.__aenter__()
        return {"token": lock.token}

    async def do_lead(self, r: Message) -> Message:
        lock = self.store.lead(r["name"], r["addr"], ttl=self.ttl)
        self.objects[r["id"]] = await lock.__aenter__()
        return {"token": lock.token}

    async def do_join(self, r: Message) -> None:
        registration = self.store.join(
            r["name"], r["addr"], meta=r.get("meta"), ttl=self.ttl
        )
        self.objects[r["id"]] = await registration

    async def do_members(self, r: Message) -> Message:
        return {"members": await self.store.members(r["name"])}

    async def do_held(self, r: Message) -> Message:
        return {"held": self.objects[r["of"]].held()}

    async def do_lock_set(self, r: Message) -> Message:
        return {"rev": await self.objects[r["of"]].set(r["path"], protocol.value(r))}

    async def do_release(self, r: Message) -> None:
        await self.objects[r["of"]].__aexit__(None, None, None)


if __name__ == "__main__":
    asyncio.run(AsyncDriver().serve())
