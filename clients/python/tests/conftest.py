from __future__ import annotations

import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

import doozer

from .support import APPS, EXAMPLES, PACKAGE, PATIENCE, Doozerd, Start


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Keep the tests away from the developer's own cluster."""
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("DOOZER_URI", "DOOZER_TOKEN", "XDG_CONFIG_HOME"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Doozerd]:
    with Doozerd(tmp_path_factory.mktemp("node")) as node:
        yield node


@pytest.fixture
def own_node(tmp_path: Path) -> Iterator[Doozerd]:
    """A node that the test may kill."""
    with Doozerd(tmp_path) as node:
        yield node


@pytest.fixture
def store(node: Doozerd) -> Iterator[doozer.Client]:
    with doozer.Client(node.url, timeout=PATIENCE) as store:
        yield store


@pytest.fixture
def other(node: Doozerd) -> Iterator[doozer.Client]:
    """A second client."""
    with doozer.Client(node.url, timeout=PATIENCE) as store:
        yield store


@pytest.fixture
def name() -> str:
    """A name for files and locks that no other test uses."""
    return f"t{secrets.token_hex(4)}"


@pytest.fixture
def python(node: Doozerd, tmp_path: Path) -> Iterator[Start]:
    """Start Python with the given arguments, as a client of the node."""
    started: list[subprocess.Popen[str]] = []

    def start(*args: str | Path, **env: str) -> subprocess.Popen[str]:
        path = os.pathsep.join(map(str, (PACKAGE, EXAMPLES, APPS)))
        process = subprocess.Popen(
            [sys.executable, *args],
            cwd=tmp_path,
            env={**os.environ, "DOOZER_URI": node.url, "PYTHONPATH": path, **env},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        started.append(process)
        return process

    yield start
    for process in started:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
