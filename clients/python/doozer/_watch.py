"""Watches."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import closing
from types import MappingProxyType
from typing import Any, NamedTuple

from ._connection import NETWORK_ERRORS, Scope
from ._errors import Denied, Unavailable
from ._file import File, decode_file
from ._runtime import backoff, logger, now
from ._transport import AttemptFailed, Request, Response, Transport, problem_error

# A node sends an event at least this often, in seconds. After a longer silence, the
# watch moves to another node.
PROGRESS_INTERVAL = 1.0
SILENCE_LIMIT = 3.0


class Update(NamedTuple):
    """All files that match a glob, and the paths that have just changed.

    A path in `changed` that is not in `files` was deleted.
    """

    files: Mapping[str, File]
    changed: frozenset[str]


class Watcher:
    """The files that match a glob, and the position in the stream of their changes."""

    def __init__(
        self,
        transport: Callable[[], Transport],
        glob: str,
        files: Mapping[str, File] | None = None,
    ) -> None:
        self.glob = glob
        self.files = files
        self.synced = threading.Event()  # set after the first snapshot was consumed
        self._transport = transport
        self.last_contact = now()
        self._last_id = ""

    def updates(self, scope: Scope) -> Generator[Update, None, None]:
        """Yield a snapshot, and then each change. Once started, outlast outages."""
        failures = 0
        while True:
            transport = self._transport()
            try:
                response = transport.send(self._request(), scope=scope)
            except Unavailable as error:
                if self.files is None:
                    raise
                logger.warning("watch of %s: %s", self.glob, error)
                continue
            connection = response.connection
            try:
                with closing(connection), scope.using(connection):
                    for update in self._read(response):
                        failures = 0
                        yield update
                        scope.check()
                        if transport.inherited:
                            break
            except Denied:
                if not connection.has_old_key():
                    raise
            except (AttemptFailed, *NETWORK_ERRORS) as error:
                logger.debug("watch of %s on %s: %s", self.glob, connection.node, error)
            scope.check()
            transport.avoid(connection.node)
            scope.sleep(backoff(failures))
            failures += 1

    def _request(self) -> Request:
        params = {
            "glob": self.glob,
            "snapshot": "true",
            "store": "true",
            "progress_ms": int(PROGRESS_INTERVAL * 1000),
        }
        headers = {"Last-Event-ID": self._last_id} if self._last_id else {}
        return Request("GET", "/v1/watch", params, headers=headers, stream=True)

    def _read(self, response: Response) -> Iterator[Update]:
        response.connection.set_timeout(SILENCE_LIMIT)
        snapshot: dict[str, File] = {}
        for event_id, kind, data in _server_sent_events(response.raw):
            update = None
            if kind == "problem":
                raise problem_error(data)
            elif kind == "snapshot":
                if data["first"]:
                    snapshot = {}
                snapshot.update((f["path"], decode_file(f)) for f in data["files"])
                if data["last"]:
                    update = self._replace(snapshot)
            elif kind == "message":
                update = self._apply(data["changes"])
            if update:
                self.files = update.files
            self._last_id = event_id or self._last_id
            self.last_contact = now()
            if update:
                yield update
            if self._last_id:
                self.synced.set()

    def _replace(self, files: dict[str, File]) -> Update | None:
        old = self.files or {}
        changed = frozenset(p for p in {*old, *files} if old.get(p) != files.get(p))
        if changed or self.files is None:
            return Update(MappingProxyType(files), changed)
        return None

    def _apply(self, changes: list[dict[str, Any]]) -> Update:
        files = dict(self.files or {})
        for change in changes:
            if change["kind"] == "del":
                files.pop(change["path"], None)
            else:
                files[change["path"]] = decode_file(change)
        return Update(MappingProxyType(files), frozenset(c["path"] for c in changes))


def _server_sent_events(lines: Iterator[bytes]) -> Iterator[tuple[str, str, Any]]:
    """Yield the ID, kind and data of each complete event."""
    fields: dict[bytes, bytes] = {}
    for line in lines:
        if line.strip():
            name, _, value = line.partition(b":")
            fields[name] = value.strip()
            continue
        if b"data" in fields:
            kind = fields.get(b"event", b"message").decode()
            yield fields.get(b"id", b"").decode(), kind, json.loads(fields[b"data"])
        fields = {}
