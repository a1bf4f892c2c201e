"""Retries, against servers that follow a script."""

from __future__ import annotations

import json
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

import doozer

from .support import PATIENCE, free_address

DROP = (0, {"": "close the connection without a response"})
TRICKLE = (0, {"": "send a response that never ends"})
OK = (200, {"rev": 7})
BAD_GATEWAY = (502, {"message": "from a proxy"})


def problem(status: int, code: str) -> tuple[int, dict[str, Any]]:
    return status, {"status": status, "code": code, "detail": code}


class FakeNode(ThreadingHTTPServer):
    """Responds to writes with the steps of a script, and repeats the last one."""

    def __init__(self, *script: tuple[int, dict[str, Any]]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.script = list(script)
        self.members: list[str] = []
        self.clients = 0
        self.write_ids: list[str] = []


class Handler(BaseHTTPRequestHandler):
    server: FakeNode

    def do_GET(self) -> None:
        self.respond(200, {"members": [{"web": web} for web in self.server.members]})

    def do_POST(self) -> None:
        self.server.clients += 1
        self.respond(200, {"client": self.server.clients, "ttl_ms": 600_000})

    def do_PUT(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.write_ids.append(self.headers["Doozer-Write-Id"])
        script = self.server.script
        step = script.pop(0) if len(script) > 1 else script[0]
        if step is TRICKLE:
            self.respond(*OK)
            with suppress(OSError):
                for _ in range(100 * int(PATIENCE)):
                    self.wfile.write(b" ")
                    time.sleep(0.01)
        elif step is not DROP:
            self.respond(*step)

    def respond(self, status: int, body: dict[str, Any]) -> None:
        self.send_response(status)
        if "code" in body:
            self.send_header("Doozer-Code", body["code"])
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


Serve = Callable[..., FakeNode]


@pytest.fixture
def serve() -> Iterator[Serve]:
    nodes = []

    def start(*script: tuple[int, dict[str, Any]]) -> FakeNode:
        node = FakeNode(*script)
        nodes.append(node)
        threading.Thread(target=node.serve_forever, args=[0.005]).start()
        return node

    yield start
    for node in nodes:
        node.shutdown()
        node.server_close()


def test_retries_keep_the_write_id(serve: Serve) -> None:
    node = serve(DROP, BAD_GATEWAY, problem(504, "UNKNOWN_OUTCOME"), OK)
    store = doozer.Client(node.address)
    assert [store.set("/a", 1), store.set("/a", 2)] == [7, 7]
    assert node.write_ids == ["1-1"] * 4 + ["1-2"]


def test_expired_client_id_is_replaced(serve: Serve) -> None:
    node = serve(problem(503, "NO_QUORUM"), problem(409, "CLIENT_EXPIRED"), OK)
    assert doozer.Client(node.address).set("/a", 1) == 7
    assert node.write_ids == ["1-1", "1-1", "2-1"]


@pytest.mark.parametrize(
    "script, expected",
    [
        ([DROP, problem(409, "CLIENT_EXPIRED")], doozer.UnknownOutcome),
        ([DROP, problem(403, "DENIED")], doozer.UnknownOutcome),
        ([DROP, problem(412, "REV_MISMATCH")], doozer.Conflict),
        ([problem(403, "DENIED")], doozer.Denied),
        ([(404, {"message": "from a proxy"})], doozer.Error),
    ],
)
def test_errors(serve: Serve, script: list[Any], expected: type[Exception]) -> None:
    node = serve(*script)
    with pytest.raises(doozer.Error) as caught:
        doozer.Client(node.address).set("/a", 1)
    assert caught.type is expected
    assert len(node.write_ids) == len(script)


def test_timeout_after_a_lost_response(serve: Serve) -> None:
    store = doozer.Client(serve(OK, DROP, problem(503, "NO_QUORUM")).address, timeout=1)
    store.set("/a", 1)
    with pytest.raises(doozer.UnknownOutcome):
        store.set("/a", 2)


def test_timeout_ends_a_response_that_trickles(serve: Serve) -> None:
    store = doozer.Client(serve(TRICKLE).address, timeout=0.3)
    with pytest.raises((doozer.UnknownOutcome, doozer.Unavailable)):
        store.set("/a", 1)


def test_timeout_ends_a_lookup_that_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    done = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: done.wait(PATIENCE))
    with pytest.raises(doozer.Unavailable):
        doozer.Client("localhost", timeout=0.05).get("/a")
    done.set()


def test_timeout_without_a_connection() -> None:
    address = free_address()
    with pytest.raises(doozer.Unavailable, match=address):
        doozer.Client(address, timeout=0.1).set("/a", 1)


def test_other_nodes_are_tried_and_discovered(serve: Serve) -> None:
    listed, discovered = serve(problem(503, "STOPPING")), serve(OK)
    listed.members = [listed.address, "", discovered.address]
    assert doozer.Client([free_address(), listed.address]).set("/a", 1) == 7
    assert discovered.write_ids == ["1-1"]


def test_stay_named_uses_no_other_node(serve: Serve) -> None:
    listed, other = serve(problem(503, "STOPPING"), OK), serve(OK)
    listed.members = [listed.address, other.address]
    assert doozer.Client(f"doozer:?ca={listed.address}&stay=named").set("/a", 1) == 7
    assert other.write_ids == []
