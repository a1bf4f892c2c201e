"""Prints what doozer.ring makes of each case on stdin. See TestPythonRings."""

from __future__ import annotations

import base64
import json
import sys
from collections.abc import Iterable

from protocol import doozer


def names(nodes: Iterable[doozer.ring.Node | None]) -> str:
    return ",".join(node.name if node else "-" for node in nodes)


def describe(ring: doozer.ring.Ring, key: bytes) -> str:
    lists = ring.both(key), ring.owners(key), ring.owners(key, 99), ring.others(key, 99)
    return " ".join(map(names, lists))


for line in sys.stdin:
    case = json.loads(line)
    try:
        ring = doozer.ring.Ring.parse(base64.b64decode(case["File"]))
    except doozer.ring.BadRing:
        print("null")
    else:
        print(json.dumps([describe(ring, base64.b64decode(k)) for k in case["Keys"]]))
