"""HTTP connections."""

from __future__ import annotations

import http.client
import os
import select
import socket
import threading
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ._target import Endpoint, Target

NETWORK_ERRORS = (OSError, http.client.HTTPException)

_connections: weakref.WeakSet[Connection] = weakref.WeakSet()


class Connection:
    """A connection to one node. One thread at a time uses it; any can interrupt it."""

    def __init__(self, target: Target, node: Endpoint, timeout: float) -> None:
        self.node = node
        self._pid = os.getpid()
        self._target = target
        self._key_version = target.key_version()
        self._http = target.connect(node, timeout)
        self._sock: socket.socket = self._http.sock
        self.has_tls = hasattr(self._sock, "cipher")
        _connections.add(self)

    def request(
        self, method: str, url: str, body: bytes | None, headers: dict[str, str]
    ) -> http.client.HTTPResponse:
        # A server that rejects a large body responds before it has read the body.
        with suppress(BrokenPipeError, ConnectionResetError):
            self._http.request(method, self.node.prefix + url, body, headers)
        return self._http.getresponse()

    def set_timeout(self, seconds: float) -> None:
        self._sock.settimeout(seconds)

    def has_old_key(self) -> bool:
        """Report whether the key's files have changed since the connection began."""
        return self._key_version != self._target.key_version()

    def is_reusable(self) -> bool:
        """Report whether the connection is open and has no unread data."""
        if self._http.sock is None or self._sock.fileno() < 0:
            return False
        if not hasattr(select, "poll"):
            return not select.select([self._sock], [], [], 0)[0]
        poll = select.poll()
        poll.register(self._sock, select.POLLIN)
        return not poll.poll(0)

    def interrupt(self) -> None:
        """Make pending and future reads fail."""
        if self._pid == os.getpid():
            with suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._http.close()

    def disown(self) -> None:
        """Close a child's copy of the socket without disturbing the parent."""
        if self._sock.fileno() >= 0:
            os.close(self._sock.detach())


def _disown_connections() -> None:
    # Greenlets survive a fork. They must not read what is meant for the parent.
    for connection in list(_connections):
        connection.disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown_connections)


class Cancelled(Exception):
    """Raised in a thread whose `Scope` was cancelled."""


class Scope:
    """Lets one thread end the requests and delays of another."""

    def __init__(self) -> None:
        self._cancelled = threading.Event()
        self._connection: Connection | None = None

    @property
    def cancelled(self) -> bool:
        return self._cancelled.is_set()

    def cancel(self) -> None:
        self._cancelled.set()
        if connection := self._connection:
            connection.interrupt()

    def check(self) -> None:
        if self.cancelled:
            raise Cancelled

    def sleep(self, seconds: float) -> None:
        self._cancelled.wait(seconds)
        self.check()

    @contextmanager
    def using(self, connection: Connection) -> Iterator[None]:
        self._connection = connection
        try:
            self.check()
            yield
        finally:
            self._connection = None
