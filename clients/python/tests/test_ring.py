"""The vectors are those of client/ring/FORMAT.md. test/clients compares with Go."""

from __future__ import annotations

import json

import pytest

import doozer
from doozer import _hashing
from doozer.ring import BadRing, Node, Ring

from .support import eventually

NAMES = [f"node{i}" for i in range(1, 11)]


def test_hash_vectors() -> None:
    node1, node2 = _hashing.xxh64(b"node1"), _hashing.xxh64(b"node2")
    assert (_hashing.xxh64(b""), node1) == (0xEF46DB3751D8E999, 0xF3D8CF0DB4D21FD9)
    seeds = [_hashing.part_hash(part) for part in range(3)]
    assert seeds == [0xE220A8397B1DCDAF, 0x6E789E6AA1B965F4, 0x06C45D188009454F]
    draws = [_hashing.mix(node ^ seeds[0]) for node in (node1, node2)]
    assert draws == [0xBD65A5CB060488F4, 0x71498E6E641BAF20]
    logs = [_hashing.log_table(i) for i in (1, 512, 1023)]
    assert logs == [387081527, 160793267838, 274684224403]
    costs = [_hashing.cost(u) for u in (0, 2**63, 0xC000000000000000, 2**64 - 1)]
    assert costs == [2**44, 2**38, 114084639106, 1]
    for parts, expected in ((131072, [19855, 112703]), (4096, [620, 3521])):
        assert [_hashing.part_of(k, parts) for k in (b"hello", b"user:42")] == expected


@pytest.mark.parametrize(
    "key, md5, hrw, weighted",
    [
        ("1", "node2", "node2 node7 node5", "node2 node7 node3"),
        ("5000", "node7", "node7 node2 node5", "node7 node2 node3"),
        ("user:42", "node2", "node1 node8 node2", "node1 node3 node8"),
        ("hello", "node3", "node5 node9 node3", "node3 node5 node9"),
    ],
)
def test_owner_vectors(key: str, md5: str, hrw: str, weighted: str) -> None:
    heavy = Ring(Node(name, weight=5 if name == "node3" else 1) for name in NAMES)
    assert Ring(NAMES, algo="md5").get(key) == md5
    assert [node.name for node in Ring(NAMES).owners(key, 3)] == hrw.split()
    assert [node.name for node in heavy.owners(key.encode(), 3)] == weighted.split()


@pytest.mark.parametrize("algo", ["hrw", "md5", "slots"])
def test_empty_ring(algo: str) -> None:
    ring = Ring([], algo=algo)
    assert (ring.get("k"), ring.owners("k"), ring.both("k")) == (None, [], (None, None))


def test_bad_arguments() -> None:
    with pytest.raises(BadRing, match="same name"):
        Ring(["a", "a"])
    with pytest.raises(BadRing, match="three decimals"):
        Node("a", weight=1.0001)
    with pytest.raises(TypeError, match="not a string"):
        Ring("abc")


def test_live_ring(store: doozer.Client, name: str) -> None:
    def write(**node: str) -> int:
        return store.set(f"/ring/{name}", {"v": 1, "nodes": {"n": node}})

    with pytest.raises(doozer.NotFound):
        store.ring(name)
    store.set(f"/ring/{name}", "{")
    with pytest.raises(BadRing):
        store.ring(name)

    store.set(f"/{name}/a", "h1:1\n")
    epoch = write(ref=f"/{name}/a")
    with store.ring(name) as ring:
        assert (ring.get("k"), ring.current.epoch) == ("h1:1", epoch)
        store.set(f"/{name}/a", json.dumps({"addr": "h2:2", "state": "running"}))
        eventually(lambda: ring.get("k") == "h2:2")
        write(ref=f"/{name}/b")
        eventually(lambda: ring.get("k") is None)
        store.set(f"/{name}/b", "h3:3")
        eventually(lambda: ring.get("k") == "h3:3")

        write(misspelled="h4:4")
        assert "misspelled" in str(eventually(lambda: ring.error))
        assert ring.get("k") == "h3:3"
        write(addr="h4:4")
        eventually(lambda: ring.get("k") == "h4:4" and not ring.error)
