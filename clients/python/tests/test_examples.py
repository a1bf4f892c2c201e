"""The programs in examples/python and in the documentation."""

from __future__ import annotations

import signal
from datetime import datetime, timedelta, timezone
from operator import attrgetter
from pathlib import Path
from urllib.error import HTTPError

import pytest

import doozer

from .support import (
    EXAMPLES,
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
)


@pytest.mark.parametrize("path", sorted(EXAMPLES.glob("*.py")), ids=attrgetter("name"))
def test_examples_are_short(path: Path) -> None:
    assert len(path.read_text().splitlines()) <= 40


def test_counter(python: Start) -> None:
    processes = [python(EXAMPLES / "counter.py") for _ in range(3)]
    assert sorted(map(read_line, processes)) == ["1", "2", "3"]


def test_leader(store: doozer.Client, python: Start) -> None:
    store.set("/worker/interval", 0.02)
    a = python(EXAMPLES / "leader.py", "a")
    assert read_line(a) == "a says hello"
    b = python(EXAMPLES / "leader.py", "b")
    eventually(lambda: len(entries(store, "worker")) == 2)
    store.set("/worker/word", "bye")
    eventually(lambda: read_line(a) == "a says bye")

    store.delete(entries(store, "worker")[0].path)
    eventually(lambda: read_line(a).startswith("a stands by"))
    assert read_line(b) == "b says bye"
    assert store.leader("worker") == "b"


@long_tier
def test_django(store: doozer.Client, python: Start) -> None:
    address = free_address()
    python("-m", "gunicorn", f"--bind={address}", "website")
    eventually(lambda: listens(address))

    def request(method: str) -> str:
        try:
            return fetch(f"http://{address}/", method)
        except HTTPError as error:
            return f"{error.code} {error.read().decode()}"

    assert request("POST") == "no news"
    store.txn(("/site/BANNER", "news"), ("/site/read-only", "moving"))
    eventually(lambda: (request("GET"), request("POST")) == ("news", "503 moving"))
    store.txn(("/site/BANNER", None), ("/site/read-only", None))
    eventually(lambda: request("POST") == "no news")


def test_dogpile(python: Start) -> None:
    assert python("-m", "cached").communicate("old\n")[0] == "regenerating\nold\n"
    slow = python("-m", "cached")
    assert read_line(slow) == "regenerating"
    assert python("-m", "cached").communicate("unused\n")[0] == "old\n"
    assert slow.communicate("new\n")[0] == "new\n"


@long_tier
def test_celery_beat(store: doozer.Client, python: Start, tmp_path: Path) -> None:
    def runs(task: str) -> list[int]:
        lines = [line.split() for line in (tmp_path / "said").read_text().splitlines()]
        return [int(words[1]) for words in lines if words[0] == task]

    (tmp_path / "said").touch()
    two_days_ago = datetime.now(timezone.utc) - timedelta(days=2)
    store.set("/celery-beat/daily", two_days_ago.isoformat())
    beat = ["-m", "celery", "--app=schedule", "beat", "-S", "celery_beat:OneOfMany"]
    processes = {process.pid: process for process in (python(*beat), python(*beat))}
    eventually(lambda: runs("often") and runs("daily"))
    eventually(lambda: len(entries(store, "celery-beat")) == 2)
    (first,) = set(runs("often"))

    processes.pop(first).send_signal(signal.SIGTERM)
    (second,) = processes
    eventually(lambda: runs("often").count(second) >= 3)
    assert runs("daily") == [first]


@pytest.mark.parametrize("page", ["docs/python.md", "clients/python/README.md"])
def test_manual(python: Start, own_node: Doozerd, page: str) -> None:
    code = python_code(page)
    assert "asyncio.run" in code
    assert python("-c", code, DOOZER_URI=own_node.url).wait() == 0


def test_worker_of_the_deployment(python: Start, own_node: Doozerd) -> None:
    worker = python("-uc", python_code("docs/deployment.md"), DOOZER_URI=own_node.url)
    assert [read_line(worker), read_line(worker)] == ["standing by", "limit: 10"]
    doozer.Client(own_node.url).set("/worker/limit", 20)
    eventually(lambda: read_line(worker) == "limit: 20")
