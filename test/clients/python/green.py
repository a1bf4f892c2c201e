"""The driver of doozer.Client under gevent. Each request has its own greenlet."""

from __future__ import annotations

from typing import Any

import gevent
from gevent import monkey

monkey.patch_all()

from blocking import Driver  # noqa: E402
from protocol import Message  # noqa: E402


class GreenDriver(Driver):
    def __init__(self) -> None:
        super().__init__()
        self.greenlets: dict[int, Any] = {}

    def spawn(self, request: Message) -> None:
        self.greenlets[request["id"]] = gevent.spawn(self.handle, request)

    def perform(self, request: Message) -> Any:
        try:
            return super().perform(request)
        except gevent.GreenletExit:
            return {"error": "Cancelled"}

    def do_cancel(self, r: Message) -> None:
        self.greenlets[r["of"]].kill()

    def do_block(self, r: Message) -> None:
        monkey.get_original("time", "sleep")(r["for_ms"] / 1000)


if __name__ == "__main__":
    GreenDriver().serve()
