"""Processes, addresses and waiting."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import pytest

import doozer

T = TypeVar("T")
Start = Callable[..., "subprocess.Popen[str]"]

PACKAGE = Path(__file__).resolve().parent.parent
EXAMPLES = PACKAGE.parent.parent / "examples" / "python"
APPS = PACKAGE / "tests" / "apps"

# Seconds for anything that must happen. Only a failing test waits this long.
PATIENCE = 60.0

# Marks tests that start another project's server, which takes seconds.
long_tier = pytest.mark.skipif(
    os.environ.get("DOOZER_TEST_TIER") != "3", reason="needs DOOZER_TEST_TIER=3"
)


def eventually(condition: Callable[[], T | None]) -> T:
    """Poll until the result of `condition` is true, and return it."""
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.01)
    return result


_returned_ports: set[int] = set()


def free_address() -> str:
    """Return an unused address, never twice. On Linux its host is the process's own."""
    pid = os.getpid()
    own = f"127.{1 + (pid >> 16) % 128}.{pid >> 8 & 255}.{pid & 255}"
    while True:
        with socket.socket() as sock:
            sock.bind((own if sys.platform == "linux" else "127.0.0.1", 0))
            host, port = sock.getsockname()
        if port not in _returned_ports:
            _returned_ports.add(port)
            return f"{host}:{port}"


def listens(address: str) -> bool:
    host, _, port = address.rpartition(":")
    with suppress(OSError), socket.create_connection((host, int(port))):
        return True
    return False


def fetch(url: str, method: str = "GET") -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    request = urllib.request.Request(url, method=method)
    with opener.open(request, timeout=PATIENCE) as response:
        return str(response.read().decode())


def read_line(process: subprocess.Popen[str]) -> str:
    assert process.stdout
    return process.stdout.readline().strip()


def python_code(page: str) -> str:
    """Return the Python code on a page of the documentation."""
    text = (EXAMPLES.parent.parent / page).read_text(encoding="utf-8")
    return "".join(re.findall(r"^```python\n(.*?)^```$", text, re.M | re.S))


def entries(store: doozer.Client, lock: str) -> list[doozer.File]:
    """Return the queue of a lock, in order."""
    return sorted(store.glob(f"/lock/{lock}/e/*").values(), key=lambda file: file.rev)


def session_path(store: doozer.Client, lock: str) -> str:
    """Return the file of the session that holds a lock."""
    entry = entries(store, lock)[0].path.rpartition("/")[2]
    return "/session/" + entry.partition("-")[0]


class Doozerd:
    """A cluster of one node. A restart keeps its addresses and data."""

    def __init__(self, directory: Path, *args: str, web: str = "") -> None:
        self.address = free_address()
        self.web = web or free_address()
        self.url = f"http://{self.web}"
        self._args = [f"--data-dir={directory}/data", f"--listen={self.address}"]
        self._args += [f"--web={self.web}", *args]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(["doozerd", *self._args])
        eventually(lambda: self.process.poll() is not None or listens(self.web))
        assert self.process.poll() is None, "doozerd did not start"

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> Doozerd:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.kill()
