"""The driver of doozer.Client. Each request has its own thread."""

from __future__ import annotations

import json
import os
import select
import sys
import threading
from collections.abc import Iterator
from typing import Any

import protocol
from protocol import Message, doozer


class Driver:
    store: doozer.Client
    ttl: float

    def __init__(self) -> None:
        self.objects: dict[int, Any] = {}
        self.output = threading.Lock()

    def serve(self) -> None:
        for line in read_lines():
            request = json.loads(line)
            if request["do"] == "fork":
                self.fork(request)
            elif request["do"] == "end-child":
                protocol.respond(request, None)
                return
            else:
                self.spawn(request)

    def spawn(self, request: Message) -> None:
        threading.Thread(target=self.handle, args=[request], daemon=True).start()

    def fork(self, request: Message) -> None:
        with self.output:
            child = os.fork()
        if child:
            assert os.waitpid(child, 0)[1] == 0
        else:
            protocol.respond(request, None)

    def handle(self, request: Message) -> None:
        try:
            response = self.perform(request)
        except doozer.Error as error:
            response = protocol.describe_error(error)
        except TimeoutError:
            response = {"error": "Timeout"}
        except StopIteration:
            response = {"error": "Cancelled"}
        with self.output:
            protocol.respond(request, response)

    def perform(self, request: Message) -> Any:
        return getattr(self, "do_" + request["do"].replace("-", "_"))(request)

    def do_open(self, r: Message) -> None:
        self.store = doozer.Client(**protocol.client_options(r))
        self.ttl = r["ttl_ms"] / 1000

    def do_close(self, r: Message) -> None:
        self.store.close()

    def do_get(self, r: Message) -> Message:
        return protocol.describe_file(self.store.get(r["path"]))

    def do_set(self, r: Message) -> Message:
        value = protocol.value(r)
        return {"rev": self.store.set(r["path"], value, if_rev=r.get("if_rev"))}

    def do_delete(self, r: Message) -> Message:
        return {"rev": self.store.delete(r["path"], if_rev=r.get("if_rev"))}

    def do_update(self, r: Message) -> None:
        self.store.update(r["path"], protocol.increment)

    def do_txn(self, r: Message) -> Message:
        changes = protocol.changes(r)
        return {"rev": self.store.txn(*changes, unchanged=r.get("unchanged"))}

    def do_watch(self, r: Message) -> None:
        self.objects[r["id"]] = self.store.watch(r["glob"], timeout=protocol.wait(r))

    def do_stop_watch(self, r: Message) -> None:
        self.objects[r["of"]].close()

    def do_next(self, r: Message) -> Message:
        files, changed = next(self.objects[r["of"]])
        return {**protocol.describe_files(files), "changed": list(changed)}

    def do_follow(self, r: Message) -> None:
        on_change = protocol.fail if r.get("fail") else None
        self.objects[r["id"]] = self.store.follow(r["glob"], on_change)

    def do_follow_service(self, r: Message) -> None:
        self.objects[r["id"]] = self.store.follow_service(r["name"])

    def do_follow_leader(self, r: Message) -> None:
        self.objects[r["id"]] = self.store.follow_leader(r["name"])

    def do_view(self, r: Message) -> Message:
        return protocol.describe_view(self.objects[r["of"]])

    def do_lock(self, r: Message) -> Message:
        lock = self.store.lock(r["name"], ttl=self.ttl, **protocol.lock_options(r))
        self.objects[r["id"]] = lock.__enter__()
        return {"token": lock.token}

    def do_lead(self, r: Message) -> Message:
        lock = self.store.lead(r["name"], r["addr"], ttl=self.ttl)
        self.objects[r["id"]] = lock.__enter__()
        return {"token": lock.token}

    def do_join(self, r: Message) -> None:
        self.objects[r["id"]] = self.store.join(
            r["name"], r["addr"], meta=r.get("meta"), ttl=self.ttl
        )

    def do_members(self, r: Message) -> Message:
        return {"members": self.store.members(r["name"])}

    def do_held(self, r: Message) -> Message:
        return {"held": self.objects[r["of"]].held()}

    def do_lock_set(self, r: Message) -> Message:
        return {"rev": self.objects[r["of"]].set(r["path"], protocol.value(r))}

    def do_release(self, r: Message) -> None:
        self.objects[r["of"]].__exit__(None, None, None)


def read_lines() -> Iterator[bytes]:
    """Read stdin in a way that lets other greenlets run."""
    pending = b""
    while select.select([sys.stdin], [], []):
        if not (data := os.read(sys.stdin.fileno(), 1 << 16)):
            return
        *lines, pending = (pending + data).split(b"\n")
        yield from lines


if __name__ == "__main__":
    Driver().serve()
