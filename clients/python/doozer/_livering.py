"""A ring that follows its file in the store."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import NoReturn

from ._arguments import check_text
from ._errors import Error, NotFound
from ._file import File
from ._follow import Follower
from ._ring import Ring
from ._ringfile import Node, is_name, parse_address
from ._runtime import logger, process_mutex
from ._transport import Transport


class LiveRing:
    """The ring in the file /ring/NAME, kept up to date. Lookups send no request.

    If the file is deleted or becomes invalid, the last valid ring stays in use, and
    `error` has the reason.
    """

    def __init__(self, transport: Callable[[], Transport], name: str) -> None:
        check_text(name=name)
        if not is_name(name):
            raise ValueError(f"{name!r} is not a valid name for a ring")
        self.error: Error | None = None
        self._transport = transport
        self._path = f"/ring/{name}"
        self._pid = os.getpid()
        self._closed = False
        self._mutex = process_mutex()  # guards _ring and _addresses
        self._ring = Ring([])
        self._addresses: dict[str, str] = {}
        self._refs: dict[str, Follower] = {}  # changed only by _load
        self._file = Follower(transport, self._path, self._load)
        if self.error:
            self.close()
            raise self.error

    @property
    def current(self) -> Ring:
        """The current ring. Keep it for lookups that must agree with each other."""
        if self._pid != os.getpid():
            self._file.snapshot()
            for follower in list(self._refs.values()):
                follower.snapshot()
            self._pid = os.getpid()
        return self._ring

    def get(self, key: str | bytes) -> str | None:
        """See `Ring.get`."""
        return self.current.get(key)

    def owner(self, key: str | bytes) -> Node | None:
        """See `Ring.owner`."""
        return self.current.owner(key)

    def owners(self, key: str | bytes, count: int | None = None) -> list[Node]:
        """See `Ring.owners`."""
        return self.current.owners(key, count)

    def both(self, key: str | bytes) -> tuple[Node | None, Node | None]:
        """See `Ring.both`."""
        return self.current.both(key)

    def close(self) -> None:
        """Stop following. Lookups keep using the last ring."""
        self._closed = True
        for follower in [self._file, *self._refs.values()]:
            follower.close()

    def __enter__(self) -> LiveRing:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __reduce__(self) -> NoReturn:
        raise TypeError("can't send a live ring: send its `current`, or the client")

    def _load(self, files: Mapping[str, File], changed: frozenset[str]) -> None:
        try:
            if self._path not in files:
                raise NotFound(f"{self._path} does not exist", "NOENT", self._path)
            file = files[self._path]
            self._use(Ring.parse(file.value, epoch=file.rev))
            self.error = None
        except Error as error:
            self.error = error
            if self._ring.epoch:
                logger.error("keeping the last valid %s: %s", self._path, error)

    def _use(self, ring: Ring) -> None:
        refs = {node.ref for node in ring.nodes.values() if node.ref}
        for ref in refs - self._refs.keys():
            # After the start, an unreadable ref must not hold back the ring.
            required = not self._ring.epoch
            self._refs[ref] = Follower(self._transport, ref, self._resolve, required)
        for ref in self._refs.keys() - (set() if self._closed else refs):
            self._refs.pop(ref).close()
        with self._mutex.get():
            self._addresses = {ref: self._addresses.get(ref, "") for ref in refs}
            self._ring = ring.with_addresses(self._addresses)

    def _resolve(self, files: Mapping[str, File], changed: frozenset[str]) -> None:
        with self._mutex.get():
            for ref in changed:
                file = files.get(ref)
                self._addresses[ref] = parse_address(file.value) if file else ""
            self._ring = self._ring.with_addresses(self._addresses)
