"""The blocking client."""

from __future__ import annotations

import functools
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, get_args

from ._arguments import (
    check_callback,
    check_integer,
    check_seconds,
    check_text,
    checked_name,
    name_in_glob,
)
from ._deadline import run_queued
from ._discovery import (
    Instance,
    Leader,
    LeaderFollower,
    ServiceFollower,
    decode_instances,
    decode_leader,
    when_different,
)
from ._errors import Closed, Conflict, NotFound
from ._file import File, Files, decode_file, encode_value
from ._follow import Follower, OnChange
from ._livering import LiveRing
from ._lock import Lock
from ._queue import Claim, is_locked
from ._registry import Registration
from ._requests import conditions_in, file_request, file_url, txn_request
from ._runtime import PerProcess, backoff, now, shared_copy
from ._session import Sessions
from ._target import StrPath, Target
from ._transport import Request, Response, Transport
from ._watch import Watch

LockMode = Literal["mutex", "read", "write"]

DEFAULT_TIMEOUT = 10.0
DEFAULT_TTL = 15.0


class Client:
    """A client of a doozer cluster. Threads and processes can share it.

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
        check_seconds("timeout", timeout, 0.001, threading.TIMEOUT_MAX)
        self._target = target = Target(uri, key, token, ca)
        discover = bool(discover) and not target.named_only
        credentials = target.key, target.token, target.ca
        self._settings = target.addresses, *credentials, timeout, discover
        self._closed = False
        connect = functools.partial(self._connect, timeout, discover)
        self._transport = PerProcess(connect)
        self._sessions = PerProcess(lambda: Sessions(self._transport.get()))
        self._updating: PerProcess[weakref.WeakValueDictionary[str, threading.RLock]]
        self._updating = PerProcess(weakref.WeakValueDictionary)  # locks by path

    def get(self, path: str, *, rev: int | None = None) -> File | None:
        """Return a file, or None if it is missing. With `rev`, read it as it was."""
        if rev is not None and not str(rev).isdecimal():  # "5" works too
            check_integer("rev", rev, 0)
        params = {} if rev is None else {"rev": rev}
        try:
            response = self._send(Request("GET", file_url(path), params))
        except NotFound:
            return None
        created = int(response.raw.headers.get("Doozer-Created", 0))
        version = int(response.raw.headers.get("Doozer-Version", 0))
        return File(path, response.body, response.etag, created, version)

    def glob(self, pattern: str) -> Files:
        """Return the files that match a glob such as "/app/**", all from one rev."""
        check_text(pattern=pattern)
        request = Request("GET", "/v1/list", {"glob": pattern, "values": "true"})
        listed = self._send(request).json()
        files = Files({f["path"]: decode_file(f) for f in listed["files"]})
        files.rev = listed["rev"]
        return files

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

        def attempt(since: float) -> File | None:
            file = run_queued(since, lambda: self.get(path))
            value, rev = encode_value(change(file)), file.rev if file else 0
            try:
                rev = self.set(path, value, if_rev=rev, message=message)
            except Conflict:
                return None
            return File(path, value, rev)

        if written := attempt(now()):
            return written
        conflicts, since = 0, now()
        # After a conflict threads take turns, or n of them would need n² attempts.
        with self._updating.get().setdefault(path, threading.RLock()):
            while not (written := attempt(since)):
                time.sleep(backoff(conflicts) / 10)
                conflicts, since = conflicts + 1, now()
        return written

    def txn(
        self,
        *changes: tuple[str, object],
        unchanged: Mapping[str, int] | None = None,
        message: str = "",
    ) -> int:
        """Apply all `(path, value)` changes or none, and return their rev.

        A value of None deletes the file. Raise `Conflict` if a file in `unchanged`
        has changed since its rev there, where 0 means that it must be missing.
        A key such as "/app/**" covers a whole directory: use the `rev` of a `glob`.
        """
        request = txn_request(changes, conditions_in(unchanged), message)
        return self._transport.get().write(request)

    def watch(
        self, pattern: str, *, timeout: float | None = None, missing_ok: bool = False
    ) -> Watch:
        """Yield `(files, changed)` for the files that match a glob.

        The first update has the current files, and each later one a change. After
        the first update, the watch waits out outages and misses nothing. With
        `timeout`, a longer wait for an update raises `TimeoutError`. The method
        `close` ends the iteration, also from another thread. `missing_ok` is as in
        `follow`.
        """
        return Watch(self._get_transport, pattern, timeout, missing_ok)

    def follow(
        self,
        pattern: str,
        on_change: OnChange | None = None,
        *,
        missing_ok: bool = False,
    ) -> Follower:
        """Return a mapping of the files that match a glob, which stays up to date.

        `on_change(files, changed)` is called once before this method returns, and
        then in a background thread after each change. A slow one skips to the current
        files, and gets all paths that have changed. Its exceptions are logged.

        "/app" matches one file, and "/app/**" the files below a directory. If such
        a single file is missing at the start, log a warning unless `missing_ok`.
        """
        return Follower(self._get_transport, pattern, on_change, missing_ok=missing_ok)

    def ring(self, name: str) -> LiveRing:
        """Return the ring that `doozer ring NAME` manages, kept up to date."""
        return LiveRing(self._get_transport, name)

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
        return Lock(self._lock_claim(name, ttl, mode, limit, why), timeout)

    def locked(self, name: str) -> bool:
        """Report whether anyone holds a lock."""
        return is_locked(self._transport.get(), checked_name(name))

    def lead(
        self,
        name: str,
        value: str = "",
        *,
        timeout: float | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> Lock:
        """Return the lock of an election. Its holder leads and publishes `value`."""
        return Lock(self._election_claim(name, ttl, value), timeout)

    def leader(self, name: str) -> str | None:
        """Return the value of an election's leader, or None if there is no leader."""
        file = self.get(f"/lock/{checked_name(name)}/val")
        return file.json().get("value", "") if file else None

    def follow_leader(
        self, name: str, on_change: Callable[[Leader | None], object] | None = None
    ) -> LeaderFollower:
        """Return an object whose `leader` stays up to date.

        `on_change(leader)` is called as in `follow`, whenever the leader differs.
        """
        check_callback(on_change)
        notify = when_different(decode_leader, on_change)
        path = f"/lock/{name_in_glob(name)}/val"
        return LeaderFollower(self.follow(path, notify, missing_ok=True))

    def join(
        self,
        name: str,
        addr: str,
        *,
        meta: Mapping[str, str] | None = None,
        ttl: float = DEFAULT_TTL,
    ) -> Registration:
        """Register `addr` as an instance of a service until it leaves or dies."""
        check_text(addr=addr)
        check_seconds("ttl", ttl, 1, 3600)
        meta = dict(meta or {})
        if not all(isinstance(text, str) for text in (*meta, *meta.values())):
            raise TypeError("the keys and values of meta must be str")
        fields = {"addr": addr, "meta": meta}
        return Registration(self._sessions.get(), checked_name(name), fields, ttl)

    def members(self, name: str) -> list[str]:
        """Return the addresses of a service's instances, sorted."""
        return [instance.addr for instance in self.instances(name)]

    def instances(self, name: str) -> list[Instance]:
        """Return the instances of a service with their metadata, sorted by address."""
        reply = self._send(Request("GET", f"/v1/services/{checked_name(name)}")).json()
        found = [Instance(i["addr"], i.get("meta", {})) for i in reply["instances"]]
        return sorted(found, key=lambda instance: instance.addr)

    def follow_service(
        self, name: str, on_change: Callable[[list[Instance]], object] | None = None
    ) -> ServiceFollower:
        """Return an object whose `instances` stay up to date.

        `on_change(instances)` is called as in `follow`, whenever the list differs.
        """
        check_callback(on_change)
        name, notify = name_in_glob(name), when_different(decode_instances, on_change)
        if "/" in name:
            raise ValueError(f"the name of a service can't contain a slash: {name!r}")
        glob = f"/service/{name}/*"
        files = Follower(self._get_transport, glob, notify, service=name)
        return ServiceFollower(files)

    def close(self) -> None:
        """Release all locks and registrations, and stop all watches.

        A signal handler can call it.
        """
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

    def __reduce__(self) -> tuple[Any, ...]:
        """For multiprocessing. The result contains the token, and the key's path."""
        return _restore_client, (type(self), self._settings)

    def _connect(self, timeout: float, discover: bool) -> Transport:
        if self._closed:
            raise Closed("the client is closed")
        return Transport(self._target, timeout, discover)

    # Unlike the attributes, these two methods can be pickled.

    def _get_transport(self) -> Transport:
        return self._transport.get()

    def _get_sessions(self) -> Sessions:
        return self._sessions.get()

    def _send(self, request: Request) -> Response:
        return self._transport.get().read(request)

    def _lock_claim(
        self, name: str, ttl: float, mode: str, limit: int, why: str
    ) -> Claim:
        check_integer("limit", limit, 1)
        check_text(why=why or "")
        if mode not in get_args(LockMode):
            raise ValueError(f"mode is {mode!r}: use mutex, read or write")
        return self._claim(name, ttl, mode=mode, limit=limit, why=why)

    def _election_claim(self, name: str, ttl: float, value: str) -> Claim:
        check_text(value=value or "")
        return self._claim(name, ttl, mode="election", value=value)

    def _claim(self, name: str, ttl: float, **fields: object) -> Claim:
        check_seconds("ttl", ttl, 1, 3600)
        return Claim(self._get_sessions, checked_name(name), ttl, fields)


def _restore_client(cls: type[Client], settings: tuple[Any, ...]) -> Client:
    def create() -> Client:
        uri, key, token, ca, timeout, discover = settings
        client = cls.__new__(cls)
        Client.__init__(
            client, uri, key=key, token=token, ca=ca, timeout=timeout, discover=discover
        )
        return client

    return shared_copy((cls, settings), create)
