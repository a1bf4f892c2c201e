"""Following the instances of a service, and the leader of an election."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from ._file import File
from ._follow import Follower, OnChange
from ._runtime import T

SelfView = TypeVar("SelfView", bound="View[Any]")


@dataclass(frozen=True)
class Instance:
    """An instance of a service, with the `addr` and `meta` that it has joined with."""

    addr: str
    meta: Mapping[str, str] = field(default_factory=dict, hash=False)


@dataclass(frozen=True)
class Leader:
    """The value that a leader has published, and the fencing token of its lock."""

    value: str
    token: int


def is_plain(addr: str) -> bool:
    """Report whether an address is one word without markup, as in Go's registry."""
    # The pattern removes the parameters of a URL, and the allowed ASCII characters.
    rest = re.sub(r"&[a-z]\w*=|[-\w.~:/?=@%+,\[\]]+", "", addr, flags=re.ASCII)
    return addr != "" and all(unicodedata.category(c)[0] in "LMN" for c in rest)


def decode_instances(files: Mapping[str, File]) -> list[Instance]:
    # An instance that has restarted has two files until its old session expires.
    by_addr = {}
    for file in sorted(files.values(), key=lambda file: file.rev):
        record = _record_in(file)
        addr, meta = record.get("addr"), record.get("meta") or {}
        if isinstance(addr, str) and is_plain(addr) and isinstance(meta, dict):
            by_addr[addr] = Instance(addr, meta)
    return [by_addr[addr] for addr in sorted(by_addr)]


def decode_leader(files: Mapping[str, File]) -> Leader | None:
    for record in map(_record_in, files.values()):
        if record.get("term"):
            return Leader(record.get("value", ""), record["term"])
    return None


def _record_in(file: File) -> dict[str, Any]:
    """Return the fields of a file. An unknown format has none."""
    with suppress(ValueError):
        record = file.json()
        if isinstance(record, dict) and record.get("v") == 1:
            return record
    return {}


def when_different(
    decode: Callable[[Mapping[str, File]], T], on_change: Callable[[T], object] | None
) -> OnChange | None:
    """Return a callback for files that passes on each new result of `decode`."""
    if on_change is None:
        return None
    callback = on_change
    last = ""  # as text, because the callback may change its value

    def notify(files: Mapping[str, File], changed: frozenset[str]) -> None:
        nonlocal last
        value = decode(files)
        if (text := repr(value)) != last:
            last = text
            callback(value)

    return notify


class View(Generic[T]):
    """What followed files mean. Reading it sends no request."""

    def __init__(self, files: Follower) -> None:
        self._files = files
        self._decoded: tuple[Mapping[str, File], T] | None = None

    @property
    def age(self) -> float:
        """See `Follower.age`."""
        return self._files.age

    def close(self) -> None:
        """Stop following. The last state remains."""
        self._files.close()

    def __enter__(self: SelfView) -> SelfView:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self._files,)

    def _current(self, decode: Callable[[Mapping[str, File]], T]) -> T:
        files, decoded = self._files.snapshot(), self._decoded
        if decoded is None or decoded[0] is not files:
            decoded = self._decoded = files, decode(files)
        return decoded[1]


class ServiceFollower(View[list[Instance]]):
    """The instances of a service, kept up to date."""

    @property
    def instances(self) -> list[Instance]:
        """The current instances, sorted by address."""
        return list(self._current(decode_instances))


class LeaderFollower(View["Leader | None"]):
    """The leader of an election, kept up to date."""

    @property
    def leader(self) -> Leader | None:
        """The current leader. A dead one remains until it is replaced or swept."""
        return self._current(decode_leader)
