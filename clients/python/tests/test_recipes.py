"""The recipes during an outage, after a lost lock, and at SIGTERM."""

from __future__ import annotations

import functools
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.error import HTTPError

import pytest

import doozer

from .support import (
    EXAMPLES,
    PATIENCE,
    Doozerd,
    Start,
    entries,
    eventually,
    fetch,
    free_address,
    listens,
    long_tier,
    python_code,
    read_line,
    session_path,
)

pytestmark = long_tier


@pytest.fixture
def store(own_node: Doozerd) -> Iterator[doozer.Client]:
    with doozer.Client(own_node.url, timeout=PATIENCE) as store:
        yield store


@pytest.fixture
def run(python: Start, own_node: Doozerd) -> Start:
    return functools.partial(python, DOOZER_URI=own_node.url)


def terminate(process: subprocess.Popen[str]) -> None:
    process.terminate()
    assert process.wait(PATIENCE) == 0


def test_counter(run: Start, own_node: Doozerd) -> None:
    own_node.kill()
    assert run(EXAMPLES / "counter.py").wait() == 1
    own_node.start()
    assert read_line(run(EXAMPLES / "counter.py")) == "1"


def test_leader(run: Start, own_node: Doozerd, store: doozer.Client) -> None:
    store.set("/worker/interval", 0.02)
    worker = run(EXAMPLES / "leader.py", "a")
    assert read_line(worker) == "a says hello"
    for fault in (lambda: store.delete(session_path(store, "worker")), own_node.kill):
        fault()
        eventually(lambda: read_line(worker).startswith("a stands by"))
        if fault == own_node.kill:
            own_node.start()
        eventually(lambda: read_line(worker) == "a says hello")
    terminate(worker)
    assert store.leader("worker") is None


def test_worker_ends_when_it_loses_the_lead(run: Start, store: doozer.Client) -> None:
    code = python_code("docs/deployment.md").replace("\n", "\n    ")
    worker = run("-uc", f"try:\n    {code}\nexcept doozer.LockLost: print('lost')")
    eventually(lambda: read_line(worker) == "limit: 10")
    store.delete(session_path(store, "worker"))
    eventually(lambda: read_line(worker) == "lost")


def test_django(run: Start, own_node: Doozerd, store: doozer.Client) -> None:
    store.txn(("/site/BANNER", "news"), ("/site/read-only", "moving"))
    address = free_address()
    # Each request gets a new worker.
    options = ["--preload", "--max-requests=1", f"--bind={address}"]
    server = run("-m", "gunicorn", *options, "website")
    eventually(lambda: listens(address))
    own_node.kill()
    assert fetch(f"http://{address}/") == "news"
    with pytest.raises(HTTPError, match="503"):
        fetch(f"http://{address}/", "POST")
    own_node.start()
    store.txn(("/site/BANNER", "back"), ("/site/read-only", None))
    eventually(lambda: fetch(f"http://{address}/") == "back")
    terminate(server)


def test_dogpile(run: Start, own_node: Doozerd, store: doozer.Client) -> None:
    own_node.kill()
    assert run("-m", "cached").communicate("old\n")[0] == "regenerating\nold\n"
    assert run("-m", "cached").communicate("unused\n")[0] == "old\n"
    own_node.start()

    slow = run("-m", "cached")
    assert read_line(slow) == "regenerating"
    (session,) = store.glob("/session/*")
    store.delete(session)
    assert slow.communicate("new\n")[0] == "new\n"

    stopped = run("-m", "cached")
    assert read_line(stopped) == "regenerating"
    stopped.terminate()
    assert run("-m", "cached").communicate("unused\n")[0] == "new\n"


def test_celery_beat(
    run: Start, own_node: Doozerd, store: doozer.Client, tmp_path: Path
) -> None:
    said = tmp_path / "said"

    def await_runs() -> None:
        said.write_text("")
        eventually(lambda: "often" in said.read_text() or beat.poll() is not None)
        assert beat.poll() is None

    command = ["-m", "celery", "--app=schedule", "beat", "-S", "celery_beat:OneOfMany"]
    beat = run(*command)
    await_runs()
    token = entries(store, "celery-beat")[0].rev
    store.delete(session_path(store, "celery-beat"))
    eventually(lambda: any(e.rev > token for e in entries(store, "celery-beat")))
    await_runs()

    # An outage that outlasts the session.
    token = entries(store, "celery-beat")[-1].rev
    own_node.kill()
    with pytest.raises(subprocess.TimeoutExpired):
        beat.wait(16)
    own_node.start()
    eventually(lambda: any(e.rev > token for e in entries(store, "celery-beat")))
    await_runs()

    standby = run(*command)
    eventually(lambda: len(entries(store, "celery-beat")) == 2)
    terminate(standby)
    terminate(beat)
    assert not entries(store, "celery-beat")
