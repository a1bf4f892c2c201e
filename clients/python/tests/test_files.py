from __future__ import annotations

import pickle
from concurrent.futures import ThreadPoolExecutor

import pytest

import doozer


@pytest.mark.parametrize(
    "value, stored",
    [
        (b"", b""),
        (b"\xff\x00", b"\xff\x00"),
        (bytearray(b"ab"), b"ab"),
        ("grüß", "grüß".encode()),
        (10, b"10"),
        (True, b"true"),
        ({"a": ["é"]}, '{"a": ["é"]}'.encode()),
        (doozer.File("/other", b"copy", 1), b"copy"),
    ],
)
def test_values(store: doozer.Client, name: str, value: object, stored: bytes) -> None:
    path = f"/{name}/a %41+#&b"
    file = doozer.File(path, stored, store.set(path, value))
    assert store.get(path) == file
    assert store.glob(f"/{name}/*") == {path: file}
    file = doozer.File(path, stored, store.txn((path, value)))
    assert store.get(path) == file


@pytest.mark.parametrize("value", [None, object(), float("nan")])
def test_bad_values(store: doozer.Client, name: str, value: object) -> None:
    with pytest.raises((TypeError, ValueError)):
        store.set(f"/{name}", value)
    assert store.get(f"/{name}") is None


def test_conversions() -> None:
    file = doozer.File("/a", b"10\n", 1)
    assert (int(file), float(file), file.json(), f"{file}") == (10, 10.0, 10, "10\n")
    assert doozer.File("/a", b"", 1)


def test_comparisons() -> None:
    on, ten = doozer.File("/a", "ön".encode(), 1), doozer.File("/a", b"10\n", 1)
    assert on == "ön" and "ön" == on and on == "ön".encode() and on in {"ön", "yes"}
    assert ten == 10 and ten != 11 and ten != "10" and on != 0 and on not in (None, "")
    assert doozer.File("/a", b"true", 1) in [True]
    assert on != doozer.File("/a", on.value, 2)


def test_conditions(store: doozer.Client, name: str) -> None:
    path = f"/{name}"
    first = store.set(path, 1, if_rev=0)
    second = store.set(path, 2, if_rev=first)
    for stale in (0, first):
        with pytest.raises(doozer.Conflict) as caught:
            store.set(path, 3, if_rev=stale)
        assert (caught.value.path, caught.value.rev) == (path, second)
    with pytest.raises(doozer.Conflict):
        store.delete(path, if_rev=first)
    store.delete(path, if_rev=second)
    with pytest.raises(doozer.NotFound):
        store.delete(path)
    assert store.get(path, rev=first) == doozer.File(path, b"1", first)
    assert store.get(path, rev=str(first)) == "1"  # type: ignore[arg-type]


def test_txn_is_all_or_nothing(store: doozer.Client, name: str) -> None:
    a, b = f"/{name}/a", f"/{name}/b"
    rev = store.set(a, 1)
    with pytest.raises(doozer.Conflict):
        store.txn((a, None), (b, 2), unchanged={a: 0})
    assert store.glob(f"/{name}/*").keys() == {a}
    store.txn((a, None), (b, 2), unchanged={a: rev, b: 0})
    assert store.glob(f"/{name}/*").keys() == {b}


@pytest.mark.parametrize("path", ["", "relative", "/a/", "/a/../b", "/a?b", "/a\n"])
def test_bad_paths(store: doozer.Client, path: str) -> None:
    with pytest.raises(doozer.Error) as read:
        store.get(path)
    with pytest.raises(doozer.Error) as write:
        store.set(path, 1)
    assert read.value.code == write.value.code == "BAD_PATH"


@pytest.mark.parametrize("size", [2**20 + 1, 2**25])
def test_large_value(store: doozer.Client, name: str, size: int) -> None:
    with pytest.raises(doozer.Error) as caught:
        store.set(f"/{name}", bytes(size))
    assert caught.value.code == "TOO_LARGE"


def test_threads_count_exactly(store: doozer.Client, name: str) -> None:
    def increment(_: int) -> int:
        return int(store.update(f"/{name}", lambda file: int(file or 0) + 1))

    with ThreadPoolExecutor(8) as pool:
        assert sorted(pool.map(increment, range(40))) == list(range(1, 41))


def test_errors_can_cross_processes() -> None:
    error = pickle.loads(pickle.dumps(doozer.Conflict("why", "REV_MISMATCH", "/a", 7)))
    assert (type(error), str(error), error.rev) == (doozer.Conflict, "why", 7)


def test_closed_client(store: doozer.Client) -> None:
    store.close()
    store.close()
    with pytest.raises(doozer.Closed):
        store.get("/a")


def test_large_directory(store: doozer.Client, name: str) -> None:
    pattern = f"/{name}/**"
    rev = store.txn(*[(f"/{name}/{i}", i) for i in range(10_000)])
    files = store.glob(pattern)
    assert {(f.rev, f.created, f.version) for f in files.values()} == {(rev, rev, 1)}
    store.txn((f"/{name}/0", 1), unchanged={pattern: files.rev})
    with pytest.raises(doozer.Conflict, match="below"):
        store.txn((f"/{name}/0", 2), unchanged={pattern: files.rev})
    file = store.get(f"/{name}/0")
    assert file and (file.created, file.version) == (rev, 2)
