from __future__ import annotations

import json
import queue
import shutil
import threading
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

import doozer
from doozer._connection import Connection
from doozer._runtime import now

from .support import PATIENCE, Doozerd, eventually


def texts(files: Mapping[str, doozer.File]) -> dict[str, str]:
    return {path: file.text for path, file in files.items()}


def test_watch(store: doozer.Client, name: str) -> None:
    a, b = f"/{name}/a", f"/{name}/b"
    watch = store.watch(f"/{name}/*")
    assert next(watch) == doozer.Update({}, frozenset())
    store.set(a, 1)
    store.txn((a, None), (b, 2))
    first, second = next(watch), next(watch)
    assert texts(first.files) == {a: "1"} and first.changed == {a}
    assert texts(second.files) == {b: "2"} and second.changed == {a, b}
    watch.close()


def test_discovery_keeps_a_connection_only_for_calls(
    node: Doozerd, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[Connection] = []
    send, path = Connection.send, f"/{name}"
    timeout = 70 + PATIENCE  # the clock will jump

    def record(connection: Connection, method: str, url: str, *args: Any) -> None:
        send(connection, method, url, *args)
        if url == "/v1/status":
            asked.append(connection)

    def change_at(seconds: int) -> None:
        monkeypatch.setattr("doozer._transport.now", lambda: now() + seconds)
        with doozer.Client(node.url, timeout=timeout, discover=False) as writer:
            writer.set(path, seconds)
        eventually(lambda: texts(files) == {path: str(seconds)})

    monkeypatch.setattr(Connection, "send", record)
    with doozer.Client(node.url, timeout=timeout) as store:
        files = store.follow(path)
        for seconds in (20, 35):
            change_at(seconds)
            store.get(path)
        assert len(asked) == 2 and asked[1].is_reusable()
        change_at(70)
        eventually(lambda: len(asked) == 3 and asked[2]._sock.fileno() == -1)


def test_bad_glob(store: doozer.Client) -> None:
    with pytest.raises(doozer.Error) as caught:
        store.follow("relative/*")
    assert caught.value.code == "BAD_GLOB"


def test_missing_path_gets_a_warning(
    store: doozer.Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    def warnings() -> int:
        return caplog.text.count("there is no file")

    store.set(f"/{name}-file", 1)
    store.follow(f"/{name}-file")
    store.follow(f"/{name}/*")
    store.follow_leader(name)
    store.follow(f"/{name}", missing_ok=True)
    next(store.watch(f"/{name}", missing_ok=True))
    assert warnings() == 0
    store.follow(f"/{name}")
    next(store.watch(f"/{name}"))
    assert warnings() == caplog.text.count(f"use '/{name}/**'") == 2


def test_error_for_a_directory_names_the_glob(store: doozer.Client, name: str) -> None:
    store.set(f"/{name} é/a", 1)
    advice = rf"use '/{name} é/\*\*'$"
    for path in (f"/{name} é", f"/{name} é/"):
        with pytest.raises(doozer.Error, match=advice):
            store.follow(path)
        with pytest.raises(doozer.Error, match=advice):
            store.glob(path)


def test_watch_reports_what_differs_in_a_new_store(
    own_node: Doozerd, tmp_path: Path
) -> None:
    with doozer.Client(own_node.url, timeout=PATIENCE) as store:
        store.txn(("/w/changed", "old"), ("/w/gone", ""))
        watch = store.watch("/w/*")
        next(watch)
        own_node.kill()
        shutil.rmtree(tmp_path / "data")
        own_node.start()
        with doozer.Client(own_node.url, timeout=PATIENCE) as writer:
            writer.set("/w/changed", "new")
        files, changed = next(watch)
        assert texts(files) == {"/w/changed": "new"}
        assert changed == {"/w/changed", "/w/gone"}


def test_follow_outlasts_an_outage(own_node: Doozerd) -> None:
    with doozer.Client(own_node.url, timeout=PATIENCE) as store:
        store.set("/f", 1)
        files = store.follow("/f")
        own_node.kill()
        eventually(lambda: files.age > 0.2)
        assert int(files["/f"]) == 1
        own_node.start()
        store.set("/f", 2)
        eventually(lambda: int(files["/f"]) == 2)


def test_failing_callback_is_logged_and_called_again(
    store: doozer.Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    calls: queue.Queue[dict[str, str]] = queue.Queue()

    def on_change(files: Mapping[str, doozer.File], changed: frozenset[str]) -> None:
        calls.put(texts(files))
        raise KeyError("a bug")

    with store.follow(f"/{name}", on_change):
        assert calls.get_nowait() == {}
        for value in "12":
            store.set(f"/{name}", value)
            assert calls.get(timeout=PATIENCE) == {f"/{name}": value}
    assert "a bug" in caplog.text


def test_slow_callback_skips_to_the_current_files(
    store: doozer.Client, name: str
) -> None:
    calls: queue.Queue[tuple[dict[str, str], set[str]]] = queue.Queue()
    resume = threading.Event()

    def on_change(files: Mapping[str, doozer.File], changed: frozenset[str]) -> None:
        if files:
            calls.put((texts(files), set(changed)))
            resume.wait(PATIENCE)

    a, b, c = (f"/{name}/{file}" for file in "abc")
    with store.follow(f"/{name}/*", on_change) as files:
        store.set(a, 0)
        assert calls.get(timeout=PATIENCE) == ({a: "0"}, {a})
        for path, value in (b, 1), (b, 2), (c, 3):
            store.set(path, value)
        eventually(lambda: c in files)
        written = now()
        eventually(lambda: now() - files.age > written + 0.1)  # A node has confirmed c.
        assert calls.empty()
        resume.set()
        assert calls.get(timeout=PATIENCE) == ({a: "0", b: "2", c: "3"}, {b, c})
    eventually(lambda: not any(name in t.name for t in threading.enumerate()))


def test_iteration_is_safe_during_changes(store: doozer.Client, name: str) -> None:
    store.txn((f"/{name}/a", 1), (f"/{name}/b", 2))
    with store.follow(f"/{name}/*") as files:
        values = iter(files.values())
        store.txn((f"/{name}/a", None), (f"/{name}/b", None))
        eventually(lambda: not files)
        assert sorted(map(int, values)) == [1, 2]


def test_close_ends_the_threads(store: doozer.Client, name: str) -> None:
    def threads() -> int:
        return sum(name in thread.name for thread in threading.enumerate())

    first, _ = store.follow(f"/{name}"), store.follow(f"/{name}")
    assert threads() == 2
    first.close()
    eventually(lambda: threads() == 1)
    store.close()
    eventually(lambda: threads() == 0)


def test_callbacks_receive_what_differs(store: doozer.Client, name: str) -> None:
    services: queue.Queue[list[doozer.Instance]] = queue.Queue()
    leaders: queue.Queue[doozer.Leader | None] = queue.Queue()
    store.follow_service(name, services.put)
    store.follow_leader(name, leaders.put)
    assert (services.get_nowait(), leaders.get_nowait()) == ([], None)
    for junk in ("not JSON", [], {"v": 2, "addr": "h:2"}):
        store.set(f"/service/{name}/junk", junk)
    with store.join(name, "h:1", meta={"a": "b"}), store.lead(name, "me") as lock:
        assert services.get(timeout=PATIENCE) == [doozer.Instance("h:1", {"a": "b"})]
        assert leaders.get(timeout=PATIENCE) == doozer.Leader("me", lock.token)
    assert (services.get(timeout=PATIENCE), leaders.get(timeout=PATIENCE)) == ([], None)


def test_addresses_with_markup_are_skipped(store: doozer.Client, name: str) -> None:
    file = Path(__file__).parents[3] / "client/registry/testdata/addresses.json"
    addrs = json.loads(file.read_bytes())
    for i, addr in enumerate(addrs["plain"] + addrs["markup"]):
        store.set(f"/service/{name}/{i}", {"v": 1, "addr": addr})
    followed = [instance.addr for instance in store.follow_service(name).instances]
    assert followed == store.members(name) == sorted(addrs["plain"])


def test_dropped_watch_ends_its_thread(store: doozer.Client, name: str) -> None:
    before = set(threading.enumerate())
    watch = store.watch(f"/{name}", timeout=0.01)
    with suppress(TimeoutError):
        list(watch)
    del watch
    eventually(lambda: set(threading.enumerate()) <= before)
