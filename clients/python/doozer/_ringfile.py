"""The file of a ring. It is read as strictly as in Go, so that all programs agree."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Any

from ._arguments import check_text
from ._errors import Error

MAX_RING_FILE = 1 << 20
MAX_REF_FILE = 16 << 10

CONTROL = r"\x00-\x1f\x7f-\x9f"
NAME_PATTERN = rf"(?!\.\.?\Z)[^/*?\[\]{{}}\\{CONTROL}]+"
REF_PATTERN = rf"(/[^/*?\[\]{{}}\\{CONTROL}]+)*"


class BadRing(Error, ValueError):
    """The description of a ring is invalid."""


@dataclass(frozen=True)
class Node:
    """A member of a ring. Its name decides which keys it owns, not its address.

    If `ref` is set, it is the path of the file from which `addr` is read.
    """

    name: str
    addr: str = ""
    weight: float = 1
    zone: str = ""
    state: str = "up"
    ref: str = ""

    def __post_init__(self) -> None:
        check_text(name=self.name, addr=self.addr, zone=self.zone, ref=self.ref)
        problem = ""
        if not is_name(self.name):
            problem = r"a name has 1 to 128 bytes, without / * ? [ ] { } \ and controls"
        elif not 0.001 <= self.weight <= 1000 or round(self.weight, 3) != self.weight:
            problem = "a weight is from 0.001 to 1000, with at most three decimals"
        elif self.state not in ("up", "joining", "draining", "down"):
            problem = "its state is not up, joining, draining or down"
        elif len(self.zone.encode()) > 128 or re.search(f"[{CONTROL}]", self.zone):
            problem = "its zone is over 128 bytes, or has control characters"
        elif len(self.ref.encode()) > 1024 or not re.fullmatch(REF_PATTERN, self.ref):
            problem = "its ref is not the path of a file"
        elif len(self.addr.encode()) > 1024 and not self.ref:
            problem = "its addr is over 1024 bytes"
        if problem:
            raise BadRing(f"node {self.name!r}: {problem}")


def is_name(name: str) -> bool:
    return len(name.encode()) <= 128 and bool(re.fullmatch(NAME_PATTERN, name))


class Number:
    """A JSON number as it was written."""

    def __init__(self, literal: str) -> None:
        self.literal = literal


def parse_ring(data: bytes) -> dict[str, Any]:
    """Return the arguments of the `Ring` that a file describes."""
    if len(data) > MAX_RING_FILE:
        raise BadRing("the file is larger than 1 MiB")
    try:
        document = json.loads(
            data.decode(),
            object_pairs_hook=_unique_members,
            parse_int=Number,
            parse_float=Number,
        )
    except (ValueError, RecursionError) as error:
        raise BadRing(f"the file is not valid JSON in UTF-8: {error}") from None
    numbers = dict.fromkeys(["v", "parts", "copies", "points"], Number)
    types = {"algo": str, "spread": str, "nodes": dict, "slots": dict, "next": dict}
    options = _typed_members("the file", document, {**numbers, **types})
    for name in numbers.keys() & options.keys():
        if not re.fullmatch("[1-9][0-9]{0,17}", options[name].literal):
            raise BadRing(f"{name} is not a positive integer")
        options[name] = int(options[name].literal)
    if options.pop("v", None) != 1:
        raise BadRing("v is not 1, the only version that this client supports")
    if "nodes" not in options:
        raise BadRing("nodes is missing")
    options["nodes"] = [_parse_node(*item) for item in options["nodes"].items()]
    if "next" in options:
        options["moving"] = options.pop("next")
    return options


def _parse_node(name: str, spec: object) -> Node:
    types = {"addr": str, "ref": str, "zone": str, "state": str, "weight": Number}
    fields = _typed_members(f"node {name!r}", spec, types)
    if fields.get("addr") and fields.get("ref"):
        raise BadRing(f"node {name!r} has both addr and ref")
    if "weight" in fields:
        if not re.fullmatch(r"[0-9]{1,4}(\.[0-9]{1,3})?", fields["weight"].literal):
            raise BadRing(f"node {name!r}: a weight has at most three decimals")
        fields["weight"] = float(fields["weight"].literal)
    return Node(name, **fields)


def _unique_members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members = {_scalar_values(name): _scalar_values(value) for name, value in pairs}
    if len(members) < len(pairs):
        raise ValueError("an object has duplicate members")
    return members


def _scalar_values(value: Any) -> Any:
    """Replace lone surrogates in a string, as Go's JSON decoder does."""
    return re.sub("[\ud800-\udfff]", "\ufffd", value) if type(value) is str else value


def _typed_members(what: str, value: object, types: dict[str, type]) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise BadRing(f"{what} is not a JSON object")
    for name, member in value.items():
        if name not in types:
            raise BadRing(f"{what} has the unknown member {name!r}")
        if not isinstance(member, types[name]):
            raise BadRing(f"{name} of {what} has the wrong type")
    return value


def parse_slots(ranges: dict[str, str], parts: int) -> dict[int, str]:
    """Convert {"a": "0-2,7"} to the node of each slot that is listed."""
    owners: dict[int, str] = {}
    for name, text in ranges.items():
        if not isinstance(text, str):
            raise BadRing(f"the slots of {name!r} are not a string")
        for item in text.split(",") if text else []:
            match = re.fullmatch("0*([0-9]{1,9})(?:-0*([0-9]{1,9}))?", item)
            if not match or not int(match[1]) <= int(match[2] or match[1]) < parts:
                raise BadRing(f"{item!r} is not a slot or a range below {parts}")
            for slot in range(int(match[1]), int(match[2] or match[1]) + 1):
                if slot in owners:
                    raise BadRing(f"slot {slot} is listed twice")
                if name:
                    owners[slot] = name
    return owners


def parse_address(data: bytes) -> str:
    """Return the address in the file that a node's ref names, or ""."""
    try:
        text = re.sub(r"\r?\n\Z", "", data.decode("utf-8-sig"))
        if len(data) > MAX_REF_FILE:
            return ""
        if not text.startswith("{"):
            return text
        record = json.loads(text)
    except (ValueError, RecursionError):
        return ""
    serving = record.get("state") in (None, "", "running", "switching")
    addr = record.get("addr")
    return addr if serving and isinstance(addr, str) else ""
