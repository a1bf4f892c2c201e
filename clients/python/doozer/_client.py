"""The blocking client."""

from __future__ import annotations

import functools
import threading
import time
from collections.abc import Callable, Generator, Iterable, Mapping
from typing import Literal

from ._connection import Scope
from ._errors import Closed, Conflict, NotFound
from ._file import File, decode_file, encode_value
from ._follow import Follower, OnChange
from ._livering import LiveRing
from ._lock import Lock
from ._queue import Claim
from ._registry import Registration
from ._requests import file_request, file_url, txn_request
from ._runtime import PerProcess, backoff
from ._session import Sessions
from ._target import StrPath, Target
from ._transport import Request, Response, Transport
from ._watch import Update, Watcher

LockMode = Literal["mutex", "read", "write"]

DEFAULT_TIMEOUT = 10.0
DEFAULT_TTL = 15.0


class Client:
    """A client of a doozer cluster. Threads and forked processes can share it.

    Args:
        uri: URLs of nodes, as a list or separated by commas, or the path of a key
            file. The default is $DOOZER_URI, then ~/.config/doozer/key, then
            http://127.0.0.1:8000.
        key: A key file, or a directory with tls.crt, tls.key and ca.crt.
        token: An access token. The default is $DOOZER_TOKEN.
        ca: A file with the cluster's certificate, for clients that have no key.
        timeout: Seconds after which a call gives up, including all retries.
        discover: Whether to also use the other nodes that the cluster lists.

    The client connects when it is first used.
    """

    def __init__(
        self,
        uri: StrPath | Iterable[str] | None = None,
        *,
        key: StrPath | None = None,
        token: str | None = None,
        ca: StrPath | None = None,
        timeout: float = DEFAULT_TIMEOUT,
        discover: bool = True,
    ) -> None:
        if not 0 < timeout <= threading.TIMEOUT_MAX:
            raise ValueError("timeout must be a positive number of seconds")
        self._target = Target(uri, key, token, ca)
        self._closed = False
        connect = functools.partial(self._connect, timeout, discover)
        self._transport = PerProcess(connect)
        self._sessions = PerProcess(lambda: Sessions(self._transport.get()))

    def get(self, path: str, *, rev: int | None = None) -> File | None:
        """Return a file, or None if it is missing. With `rev`, read it as it was."""
        params = {} if rev is None else {"rev": rev}
        try:
            response = self._send(Request("GET", file_url(path), params))
        except NotFound:
            return None
        return File(path, response.body, response.etag)

    def glob(self, pattern: str) -> dict[str, File]:
        """Return the files that match a glob such as "/app/**", all from one rev."""
        request = Request("GET", "/v1/list", {"glob": pattern, "values": "true"})
        return {f["path"]: decode_file(f) for f in self._send(request).json()["files"]}

    def set(
        self, path: str, value: object, *, if_rev: int | None = None, message: str = ""
    ) -> int:
        """Write a file and return its new rev.

        Bytes and text are stored unchanged, and other values as JSON. With `if_rev`,
        raise `Conflict` if the file has changed since that rev; `if_rev=0` only
        creates. `message` is recorded in the history.
        """
        request = file_request("PUT", path, encode_value(value), if_rev, message)
        return self._transport.get().write(request)

    def delete(self, path: str, *, if_rev: int | None = None, message: str = "") -> int:
        """Delete a file and return the rev of the change, or raise `NotFound`."""
        request = file_request("DELETE", path, None, if_rev, message)
        return self._transport.get().write(request)

    def update(
        self, path: str, change: Callable[[File | None], object], *, message: str = ""
    ) -> File:
        """Replace a file's value with `change(file)`, and return the new file.

        `change` receives None if the file is missing. It is called again whenever
        another client has changed the file first.
        """
        conflicts = 0
        while True:
            file = self.get(path)
            value, rev = encode_value(change(file)), file.rev if file else 0
            try:
                rev = self.set(path, value, if_rev=rev, message=message)
                return File(path, value, rev)
            except Conflict:
                time.sleep(backoff(conflicts) / 10)
                conflicts += 1

    def txn(
        self,
        *changes: tuple[str, object],
        unchanged: Mapping[str, int] | None = None,
        message: str = "",
    ) -> int:
        """Apply all `(path, value)` changes or none, and return their rev.

        A value of None deletes the file. Raise `Conflict` if a file in `unchanged`
        has changed since its rev there, where 0 means that it must be missing.
        """
        request = txn_request(changes, (unchanged or {}).items(), message)
        return self._transport.get().write(request)

    def watch(self, pattern: str) -> Generator[Update, None, None]:
        """Yield `(files, changed)` for the files that match a glob.

        The first update has the current files, and each later one a change. After
        the first update, the watch waits out outages and misses nothing.
        """
        return self._watch(pattern, Scope())

    def follow(self, pattern: str, on_change: OnChange | None = None) -> Follower:
        """Return a mapping of the files that match a glob, which stays up to date.

        `on_change(files, changed)` is called once before this method returns, and
        then in a background thread after each change. Its exceptions are logged.
        """
        return Follower(self._transport, pattern, on_change)

    def ring(self, name: str) -> LiveRing:
        """Return the ring that `doozer ring NAME` manages, kept up to date."""
        return LiveRing(self._transport, name)

    def lock(
        self,
        name: str,
        *,
        mode: LockMode = "mutex",
        limit: int = 1,
        timeout: float | None = None,
        ttl: float = DEFAULT_TTL,
        why: str = "",
    ) -> Lock:
        """Return a lock. Acquire it with `with`, or with its method `acquire`.

        Args:
            name: The name that all contenders use, as in `doozer lock NAME`.
            mode: "read" or "write" for a lock that readers share.
            limit: The number of holders. More than 1 makes it a semaphore.
            timeout: Seconds that `with` waits for other holders before it raises
                `Busy`. None means no limit.
            ttl: Seconds after which others take over if this process dies.
            why: A note that `doozer locks` shows.
        """
        return Lock(self._claim(name, ttl, mode=mode, limit=limit, why=why), timeout)

    def lead(
        self,
        name: str,
        value: str = "",
        *,
        timeout: float | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> Lock:
        """Return the lock of an election. Its holder leads and publishes `value`."""
        return Lock(self._claim(name, ttl, mode="election", value=value), timeout)

    def leader(self, name: str) -> str | None:
        """Return the value of an election's leader, or None if there is no leader."""
        file = self.get(f"/lock/{name}/val")
        return file.json().get("value", "") if file else None

    def join(
        self,
        name: str,
        addr: str,
        *,
        meta: Mapping[str, str] | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> Registration:
        """Register `addr` as an instance of a service until it leaves or dies."""
        fields = {"addr": addr, "meta": dict(meta or {})}
        return Registration(self._sessions.get(), name, fields, _checked_ttl(ttl))

    def members(self, name: str) -> list[str]:
        """Return the addresses of a service's instances, sorted."""
        instances = self._send(Request("GET", f"/v1/services/{name}")).json()
        return sorted(instance["addr"] for instance in instances["instances"])

    def close(self) -> None:
        """Release all locks and registrations, and stop all watches."""
        if not self._closed:
            sessions = self._sessions.get()
            self._closed = True
            sessions.close()
            sessions.transport.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<doozer.Client of {','.join(map(str, self._target.endpoints))}>"

    def _connect(self, timeout: float, discover: bool) -> Transport:
        if self._closed:
            raise Closed("the client is closed")
        return Transport(self._target, timeout, discover)

    def _send(self, request: Request) -> Response:
        return self._transport.get().send(request)

    def _watch(self, pattern: str, scope: Scope) -> Generator[Update, None, None]:
        return Watcher(self._transport.get, pattern).updates(scope)

    def _claim(self, name: str, ttl: float, **fields: object) -> Claim:
        if not name:
            raise ValueError("the name of a lock can't be empty")
        if fields.get("limit") == 0:
            raise ValueError("limit must be at least 1")
        return Claim(self._sessions, name, _checked_ttl(ttl), fields)


def _checked_ttl(ttl: float) -> float:
    if not 1 <= ttl <= 3600:
        raise ValueError(f"ttl is {ttl}: use 1 to 3600 seconds")
    return ttl
