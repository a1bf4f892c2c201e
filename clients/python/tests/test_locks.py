"""The API of locks. The scenarios in test/clients check them under faults."""

from __future__ import annotations

import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest

import doozer

from .support import (
    PATIENCE,
    Doozerd,
    Start,
    entries,
    eventually,
    free_address,
    read_line,
    session_path,
)


def test_like_a_threading_lock(
    store: doozer.Client, other: doozer.Client, name: str
) -> None:
    mine, theirs = store.lock(name), other.lock(name, timeout=0.01)
    with pytest.raises(RuntimeError, match="not acquired"):
        mine.release()
    assert not mine.locked()
    assert mine.acquire() and mine.locked()
    assert theirs.locked() and not theirs.held()
    token = mine.token
    assert not mine.acquire(blocking=False)
    assert not theirs.acquire(blocking=False)
    with pytest.raises(doozer.Busy), theirs:
        pass
    assert len(entries(store, name)) == 1

    releaser = threading.Thread(target=mine.release)
    releaser.start()
    releaser.join()
    with theirs:
        assert theirs.token > token and not mine.held()


def test_exception_releases_the_lock(store: doozer.Client, name: str) -> None:
    with pytest.raises(KeyError), store.lock(name):
        raise KeyError
    assert entries(store, name) == []


@pytest.mark.parametrize("share_object", [True, False])
def test_threads_exclude_each_other(
    store: doozer.Client, name: str, share_object: bool
) -> None:
    shared = store.lock(name)

    def increment(_: int) -> None:
        with shared if share_object else store.lock(name):
            store.set(f"/{name}", int(store.get(f"/{name}") or 0) + 1)

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(increment, range(18)))
    assert int(store.get(f"/{name}") or 0) == 18


def test_conflict_is_not_a_loss(store: doozer.Client, name: str) -> None:
    with store.lock(name) as lock:
        lock.set(f"/{name}", 1, if_rev=0)
        with pytest.raises(doozer.Conflict):
            lock.set(f"/{name}", 2, if_rev=0)
        lock.check()


def test_loss_is_reported_in_every_way(
    store: doozer.Client, other: doozer.Client, name: str
) -> None:
    lock = store.lock(name, ttl=3)
    with pytest.raises(doozer.LockLost), lock:
        other.delete(session_path(other, name))
        assert lock.lost.wait(PATIENCE) and not lock.held()
        with pytest.raises(doozer.LockLost):
            lock.check()
    assert lock.acquire() and not lock.lost.is_set()


def test_lost_lock_does_not_wait_for_itself(
    store: doozer.Client, other: doozer.Client, name: str
) -> None:
    lock = store.lock(name, ttl=1)
    assert lock.acquire()
    with suppress(IndexError, doozer.NotFound):  # It may have expired already.
        other.delete(session_path(other, name))
    assert lock.lost.wait(PATIENCE)
    with pytest.raises(doozer.LockLost, match="release it"):
        lock.acquire()
    with other.lock(name), pytest.raises(doozer.LockLost):
        lock.release()
    assert lock.acquire()


def test_loss_does_not_hide_an_exception(store: doozer.Client, name: str) -> None:
    with pytest.raises(KeyError), store.lock(name):
        store.close()
        raise KeyError


@pytest.mark.parametrize(
    "options, message",
    [
        ({"name": "a*"}, "name"),
        ({"name": ""}, "name"),
        ({"ttl": 0.1}, "ttl"),
        ({"ttl": 0}, "ttl"),
        ({"ttl": float("nan")}, "ttl"),
        ({"limit": 0}, "limit"),
        ({"timeout": -1}, "timeout"),
        ({"mode": "shared"}, "mode"),
        ({"mode": "read", "limit": 2}, "limit"),
    ],
)
def test_bad_arguments_cost_no_other_lock(
    store: doozer.Client, name: str, options: dict[str, Any], message: str
) -> None:
    options = {"name": name, **options}
    with store.lock(f"{name}-other") as lock:
        with pytest.raises((doozer.Error, ValueError), match=message):
            store.lock(**options).acquire()
        with store.lock(name):
            lock.set(f"/{name}", 1)


def test_wrong_address_is_not_waited_for() -> None:
    with pytest.raises(doozer.Unavailable):
        doozer.Client(free_address(), timeout=0.1).lock("a").acquire()


def test_candidate_waits_out_an_outage(
    own_node: Doozerd, caplog: pytest.LogCaptureFixture
) -> None:
    with doozer.Client(own_node.url, timeout=PATIENCE) as store:
        store.set("/ready", 1)
        own_node.kill()
        with ThreadPoolExecutor(1) as pool:
            caplog.set_level("DEBUG", "doozer")
            leads = pool.submit(store.lead("a", "me").acquire)
            eventually(lambda: caplog.records)
            own_node.start()
            assert leads.result() and store.leader("a") == "me"


def test_close_ends_a_wait(
    store: doozer.Client, other: doozer.Client, name: str
) -> None:
    with other.lock(name), ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(store.lock(name).acquire)
        eventually(lambda: len(entries(other, name)) == 2)
        store.close()
        with pytest.raises(doozer.Closed):
            waiting.result()
        assert len(entries(other, name)) == 1


def test_idle_session_ends(own_node: Doozerd) -> None:
    with doozer.Client(own_node.url, timeout=PATIENCE) as store:
        lock = store.lock("a", ttl=1)
        lock.acquire()
        with suppress(doozer.LockLost):
            lock.release()
        eventually(lambda: not store.glob("/session/*"))
        assert lock.acquire()


def test_ctrl_c_leaves_the_queue(
    store: doozer.Client, python: Start, name: str
) -> None:
    program = f"""if True:
        import doozer, signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            doozer.Client().lock({name!r}).acquire()
        except KeyboardInterrupt:
            print("still running", flush=True)
            input()
    """
    with store.lock(name):
        process = python("-c", program)
        eventually(lambda: len(entries(store, name)) == 2)
        process.send_signal(signal.SIGINT)
        assert read_line(process) == "still running"
        eventually(lambda: len(entries(store, name)) == 1)


def test_leader_and_members(store: doozer.Client, name: str) -> None:
    with store.lead(name, "h1:1"), store.join(name, "h1:1", meta={"zone": "a"}):
        assert (store.leader(name), store.members(name)) == ("h1:1", ["h1:1"])
    assert (store.leader(name), store.members(name)) == (None, [])
