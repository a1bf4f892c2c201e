"""Consistent hashing."""

from __future__ import annotations

import bisect
import copy
import itertools
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from fractions import Fraction
from types import MappingProxyType
from typing import Any

from ._arguments import check_integer
from ._hashing import cost, md5_point, mix, part_hash, part_of, xxh64
from ._ringfile import BadRing, Node, parse_ring, parse_slots

MAX_NODES = 1024
MAX_REFS = 64
MAX_COPIES = 8
MAX_POINTS = 1 << 18
MAX_PARTS = {"hrw": 1 << 17, "slots": 1 << 14}
DEFAULT_PARTS = {"hrw": 1 << 17, "slots": 1 << 12}


class Ring:
    """An immutable mapping of keys to nodes, the same as in Go's `client/ring`.

    `nodes` contains names or `Node` objects, or maps names to addresses:

    >>> Ring(["node1", "node2", "node3"], algo="md5").owner("hello").name
    'node3'
    >>> Ring({"a": "10.0.0.1:11211", "b": "10.0.0.2:11211"}).get("hello")
    '10.0.0.1:11211'

    `algo` is "hrw" (rendezvous hashing), "md5" (the classic ring) or "slots". The
    other options are those of client/ring/FORMAT.md, where `moving` is called `next`.
    """

    def __init__(
        self,
        nodes: Iterable[str | Node] | Mapping[str, str],
        *,
        algo: str = "hrw",
        parts: int | None = None,
        points: int | None = None,
        copies: int = 1,
        spread: str | None = None,
        slots: dict[str, str] | None = None,
        moving: dict[str, str] | None = None,
        epoch: int = 0,
    ) -> None:
        self.nodes: Mapping[str, Node] = MappingProxyType(_nodes_by_name(nodes))
        self.algo = algo
        self.copies = copies
        self.epoch = epoch
        if algo not in ("hrw", "slots", "md5"):
            raise BadRing(f"algo {algo!r} is not hrw, slots or md5")
        if spread not in (None, "zone"):
            raise BadRing(f"spread {spread!r} is not zone")
        if points is not None and algo != "md5":
            raise BadRing("points are for md5 only")
        if parts is not None and algo == "md5":
            raise BadRing("parts can't be set if algo is md5")
        if (slots is not None or moving is not None) and algo != "slots":
            raise BadRing("slots and next are for algo slots only")
        _check_range("copies", copies, MAX_COPIES)
        self._spread = spread is not None

        members = self.nodes.values()
        current = [node for node in members if node.state in ("up", "draining")]
        future = [node for node in members if node.state in ("up", "joining")]
        self.migrating = current != future
        self._own: Circle | Rendezvous
        self._other: Circle | Rendezvous
        if algo == "md5":
            points = _check_range("points", points, MAX_POINTS, default=100)
            if sum(_points_of(node, points) for node in members) > MAX_POINTS:
                raise BadRing(f"the weights ask for more than {MAX_POINTS} points")
            self._own = Circle(future, points)
            self._other = Circle(current, points) if self.migrating else self._own
            return
        parts = _check_range("parts", parts, MAX_PARTS[algo], DEFAULT_PARTS[algo])
        if algo == "hrw":
            self._own = Rendezvous(future, parts, {})
            self._other = Rendezvous(current, parts, {})
        else:
            before, after = self._assign_slots(parts, slots or {}, moving or {})
            self._own = Rendezvous(current, parts, before)
            self._other = Rendezvous(future, parts, after)

    @classmethod
    def parse(cls, data: bytes | str, epoch: int = 0) -> Ring:
        """Return the ring that the content of a ring file describes."""
        return cls(**parse_ring(_key_bytes(data)), epoch=epoch)

    def get(self, key: str | bytes) -> str | None:
        """Return the address of the key's owner, or None if there is none."""
        owner = self.owner(key)
        return owner.addr or None if owner else None

    def owner(self, key: str | bytes) -> Node | None:
        """Return the node that owns the key, or None if no node is active."""
        name = self._own.first(_key_bytes(key))
        return self.nodes[name] if name else None

    def owners(self, key: str | bytes, count: int | None = None) -> list[Node]:
        """Return the key's first `count` owners; by default, the ring's copies."""
        return self._choose(self._own, key, count)

    def others(self, key: str | bytes, count: int | None = None) -> list[Node]:
        """Like `owners`, for the other side of a migration. Otherwise it is empty."""
        return self._choose(self._other, key, count) if self.migrating else []

    def both(self, key: str | bytes) -> tuple[Node | None, Node | None]:
        """Return the owner and, while the key moves between two nodes, the other one.

        Write to both. Read from the owner, and after a miss from the other node.
        """
        owner = self.owner(key)
        name = self._other.first(_key_bytes(key)) if self.migrating else None
        other = self.nodes[name] if name else None
        return owner, None if other == owner else other

    def with_addresses(self, addresses: Mapping[str, str]) -> Ring:
        """Return a copy in which each node with a ref has `addresses[ref]`."""
        ring = copy.copy(self)
        ring.nodes = MappingProxyType(
            {
                name: replace(node, addr=addresses[node.ref]) if node.ref else node
                for name, node in self.nodes.items()
            }
        )
        return ring

    def __repr__(self) -> str:
        return f"<Ring {self.algo} of {len(self.nodes)} nodes, epoch {self.epoch}>"

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "nodes": dict(self.nodes)}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, nodes=MappingProxyType(state["nodes"]))

    def _choose(
        self, side: Circle | Rendezvous, key: str | bytes, count: int | None
    ) -> list[Node]:
        if count is not None:
            check_integer("count", count, 0)
        ranking: Iterable[Node] = (self.nodes[n] for n in side.rank(_key_bytes(key)))
        if self._spread:
            ranking = _spread_over_zones(ranking)
        return list(itertools.islice(ranking, self.copies if count is None else count))

    def _assign_slots(
        self, parts: int, slots: dict[str, str], moving: dict[str, str]
    ) -> tuple[dict[int, str], dict[int, str]]:
        """Return the owners of the slots before and after all moves."""
        before, moves = parse_slots(slots, parts), parse_slots(moving, parts)
        for name in {*before.values(), *moves.values()} - self.nodes.keys():
            raise BadRing(f"{name!r} has slots, but is not a node")
        if self.nodes and len(before) < parts:
            raise BadRing(f"{parts - len(before)} slots have no owner")
        for slot, name in moves.items() & before.items():
            raise BadRing(f"slot {slot} can't move to its owner {name!r}")

        def not_down(owners: dict[int, str]) -> dict[int, str]:
            return {s: n for s, n in owners.items() if self.nodes[n].state != "down"}

        self.migrating |= bool(moves)
        return not_down(before), not_down({**before, **moves})


class Circle:
    """Ranks nodes by their points on the classic md5 ring."""

    def __init__(self, nodes: list[Node], points: int) -> None:
        owners: dict[bytes, str] = {}
        for node in nodes:
            for i in range(_points_of(node, points)):
                owners.setdefault(md5_point(f"{node.name}:{i}".encode()), node.name)
        self._points = sorted(owners)
        self._names = [owners[point] for point in self._points]

    def first(self, key: bytes) -> str | None:
        return next(self.rank(key), None)

    def rank(self, key: bytes) -> Iterator[str]:
        start = bisect.bisect_right(self._points, md5_point(key))
        seen = set()
        for i in range(start - len(self._names), start):
            if self._names[i] not in seen:
                seen.add(self._names[i])
                yield self._names[i]


class Rendezvous:
    """Ranks nodes by weighted rendezvous hashing, after the owner of a slot."""

    def __init__(self, nodes: list[Node], parts: int, slots: dict[int, str]) -> None:
        self._nodes = [(n.name, xxh64(n.name.encode()), _millis(n)) for n in nodes]
        self._even = len({node.weight for node in nodes}) <= 1
        self._parts = parts
        self._slots = slots
        # Python would need seconds for the whole table, so lookups fill it.
        self._table: list[str | None] = [None] * parts

    def first(self, key: bytes) -> str | None:
        part = part_of(key, self._parts)
        if self._table[part] is None:
            self._table[part] = next(self._rank_part(part), None)
        return self._table[part]

    def rank(self, key: bytes) -> Iterator[str]:
        return self._rank_part(part_of(key, self._parts))

    def _rank_part(self, part: int) -> Iterator[str]:
        owner = self._slots.get(part)
        if owner:
            yield owner
        seed = part_hash(part)

        def order(node: tuple[str, int, int]) -> tuple[Fraction | int, int]:
            _, name_hash, weight = node
            draw = mix(name_hash ^ seed)
            return 0 if self._even else Fraction(cost(draw), weight), -draw

        # The sort is stable, so a tie goes to the first name.
        yield from (n for n, _, _ in sorted(self._nodes, key=order) if n != owner)


def _nodes_by_name(nodes: Iterable[str | Node] | Mapping[str, str]) -> dict[str, Node]:
    if isinstance(nodes, str):
        raise TypeError("nodes must be a list or a mapping, not a string")
    if isinstance(nodes, Mapping):
        members = [Node(name, addr) for name, addr in nodes.items()]
    else:
        members = [Node(n, addr=n) if isinstance(n, str) else n for n in nodes]
    if not all(isinstance(node, Node) for node in members):
        raise TypeError("each node must be a str or a Node")
    by_name = {node.name: node for node in sorted(members, key=lambda n: n.name)}
    if len(by_name) < len(members):
        raise BadRing("two nodes have the same name")
    if len(members) > MAX_NODES:
        raise BadRing(f"there are more than {MAX_NODES} nodes")
    if len({node.ref for node in members if node.ref}) > MAX_REFS:
        raise BadRing(f"the nodes refer to more than {MAX_REFS} files")
    return by_name


def _spread_over_zones(ranking: Iterable[Node]) -> list[Node]:
    """Reorder nodes into rounds that each have at most one node of every zone."""
    counts: dict[str, int] = {}

    def round_of(node: Node) -> int:
        counts[node.zone] = counts.get(node.zone, -1) + 1
        return counts[node.zone] if node.zone else 0

    rounds = {node: round_of(node) for node in ranking}
    return sorted(rounds, key=rounds.__getitem__)


def _check_range(name: str, value: int | None, limit: int, default: int = 1) -> int:
    if value is not None and type(value) is not int:
        raise TypeError(f"{name} must be an int, not {type(value).__name__}")
    if value is not None and not 1 <= value <= limit:
        raise BadRing(f"{name} is {value}, not 1 to {limit}")
    return value or default


def _millis(node: Node) -> int:
    return round(node.weight * 1000)


def _points_of(node: Node, points: int) -> int:
    return max(1, points * _millis(node) // 1000)


def _key_bytes(key: str | bytes) -> bytes:
    if not isinstance(key, (str, bytes)):
        raise TypeError(f"expected str or bytes, not {type(key).__name__}")
    return key.encode() if isinstance(key, str) else key
