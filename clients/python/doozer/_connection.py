"""HTTP connections."""

from __future__ import annotations

import http.client
import io
import os
import re
import select
import socket
import ssl
import threading
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from ._deadline import Limit
from ._runtime import now
from ._target import Endpoint, Target

NETWORK_ERRORS = (OSError, http.client.HTTPException)
CHUNK_SIZE = 1 << 16
# Sent bytes disappear into buffers, so only the node can see the progress of an upload.
# It confirms the parts of a large body with receipts.
LARGE_BODY = 1 << 13
RECEIPTS = re.compile(rb"(HTTP/1\.1 100 .*?\r\n\r\n)+", re.DOTALL)
RECEIPT_CHECK_INTERVAL = 0.05  # in seconds, while the buffers are full

_connections: weakref.WeakSet[Connection] = weakref.WeakSet()


class Wire:
    """A socket for http.client, whose `limit` also ends a response that trickles."""

    def __init__(self, sock: socket.socket, limit: Limit) -> None:
        self.sock = sock
        self.limit = limit
        self._ahead = b""  # received by has_input
        self._last_progress = now()  # of the request

    def patience(self) -> float:
        """Return the seconds until the node counts as silent."""
        silent_at = self._last_progress + self.limit.silence
        return min(silent_at, self.limit.deadline) - now()

    def has_input(self) -> bool:
        """Report whether a read would return or fail at once. Skip receipts."""
        # With TLS, a readable socket may have only a session ticket.
        try:
            self.sock.settimeout(0)
            while not self._ahead and (data := self.sock.recv(CHUNK_SIZE)):
                if receipts := RECEIPTS.match(data):
                    self._last_progress = now()
                    data = data[receipts.end() :]
                self._ahead = data
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            return False
        except OSError:
            pass
        return True

    def receive(self, size: int) -> bytes:
        if self._ahead:
            data, self._ahead = self._ahead[:size], self._ahead[size:]
            return data
        self.sock.settimeout(self.limit.left())
        return self.sock.recv(size)

    def sendall(self, data: bytes) -> None:
        self._last_progress = now()
        rest = memoryview(data)
        while rest:
            if self.patience() <= 0:
                raise socket.timeout("timed out")
            self.sock.settimeout(RECEIPT_CHECK_INTERVAL)
            try:
                sent = self.sock.send(rest[:CHUNK_SIZE])
            except socket.timeout:
                self.has_input()
            else:
                rest = rest[sent:]
                self._last_progress = now()

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(WireReader(self))

    def close(self) -> None:
        """Do nothing: http.client calls this before it has read the last response."""


class WireReader(io.RawIOBase):
    def __init__(self, wire: Wire) -> None:
        self._wire = wire

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._wire.receive(len(buffer))
        buffer[: len(data)] = data
        return len(data)


class Connection:
    """A connection to one node. One thread at a time uses it; any can interrupt it."""

    def __init__(self, target: Target, node: Endpoint, limit: Limit) -> None:
        self.node = node
        self._pid = os.getpid()
        self._target = target
        self._key_version = target.key_version()
        self._sock = target.connect(node, limit)
        self.wire = Wire(self._sock, limit)
        self._http = http.client.HTTPConnection(node.host, node.port)
        self._http.auto_open = False
        self._http.sock = self.wire
        self.has_tls = hasattr(self._sock, "cipher")
        _connections.add(self)

    def send(
        self, method: str, url: str, body: bytes | None, headers: dict[str, str]
    ) -> None:
        if body and len(body) >= LARGE_BODY:
            headers = {**headers, "Connection": "keep-alive, doozer-receipts"}
        # A server that rejects a large body responds before it has read the body.
        with suppress(BrokenPipeError, ConnectionResetError):
            self._http.request(method, self.node.prefix + url, body, headers)

    def response(self) -> http.client.HTTPResponse:
        return self._http.getresponse()

    def has_old_key(self) -> bool:
        """Report whether the key's files have changed since the connection began."""
        return self._key_version != self._target.key_version()

    def is_reusable(self) -> bool:
        """Report whether the connection is open and has no unread data."""
        return self._http.sock is not None and not self.wire.has_input()

    def interrupt(self) -> None:
        """Make pending and future reads fail."""
        if self._pid == os.getpid():
            with suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._sock.close()

    def disown(self) -> None:
        """Close a child's copy of the socket without disturbing the parent."""
        if self._sock.fileno() >= 0:
            os.close(self._sock.detach())


def first_to_respond(
    connections: Sequence[Connection], timeout: float
) -> Connection | None:
    """Return a connection that has input, or None after `timeout` seconds."""
    deadline = now() + timeout
    while True:
        for connection in connections:
            if connection.wire.has_input():
                return connection
        if (left := deadline - now()) <= 0:
            return None
        socks = [connection.wire.sock for connection in connections]
        if hasattr(select, "poll"):  # select can't handle more than 1024 descriptors
            poll = select.poll()
            for sock in socks:
                poll.register(sock, select.POLLIN)
            poll.poll(left * 1000)
        else:
            select.select(socks, [], [], left)


def _disown_connections() -> None:
    # Greenlets survive a fork. They must not read what is meant for the parent.
    for connection in list(_connections):
        connection.disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown_connections)


class Cancelled(Exception):
    """Raised in a thread whose `Scope` was cancelled."""


class Scope:
    """Lets a thread or a signal handler end the requests and delays of one thread."""

    def __init__(self) -> None:
        self.cancelled = False
        # Unlike setting an Event, releasing a lock can't block a signal handler.
        self._asleep = threading.Lock()
        self._asleep.acquire()
        self._connection: Connection | None = None

    def cancel(self) -> None:
        self.cancelled = True
        with suppress(RuntimeError):  # It was cancelled before.
            self._asleep.release()
        if connection := self._connection:
            connection.interrupt()

    def check(self) -> None:
        if self.cancelled:
            raise Cancelled

    def sleep(self, seconds: float) -> None:
        self.check()
        self._asleep.acquire(timeout=max(seconds, 0))
        self.check()

    @contextmanager
    def using(self, connection: Connection) -> Iterator[None]:
        self._connection = connection
        try:
            self.check()
            yield
        finally:
            self._connection = None
