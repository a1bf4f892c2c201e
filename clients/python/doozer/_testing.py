"""A node for tests."""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import weakref
from pathlib import Path

from ._client import Client
from ._errors import Error
from ._runtime import now

# Seconds. Only a broken program needs that long.
START_TIMEOUT = 60.0
START_ATTEMPTS = 5


class ThrowawayNode:
    """A cluster of one node, with an empty store and free ports on loopback.

    It runs until `close`, the end of `with`, or the end of the program. `program`
    defaults to $DOOZERD, and then to doozerd in $PATH.

    Attributes:
        url: The address for `doozer.Client`.
        address: The address for the command `doozer`, and for Go programs.
    """

    def __init__(self, program: str | os.PathLike[str] | None = None) -> None:
        wanted = os.fspath(program or os.environ.get("DOOZERD") or "doozerd")
        found = shutil.which(wanted)
        if not found:
            hint = "install doozer, or set DOOZERD to the path of doozerd"
            raise FileNotFoundError(f"can't find the program {wanted}: {hint}")
        self._program = os.path.abspath(found)
        self._directory = Path(tempfile.mkdtemp(prefix="doozer-"))
        self._running: list[subprocess.Popen[bytes]] = []  # at most one
        self._remove = weakref.finalize(
            self, _remove_node, os.getpid(), self._running, self._directory
        )
        # Another program can take a free port before the node does.
        for attempts_left in reversed(range(START_ATTEMPTS)):
            self.address, web = _free_addresses()
            self.url = f"http://{web}"
            try:
                self.start()
                break
            except Error as error:
                if not (attempts_left and re.search("in use|bind", str(error))):
                    self.close()
                    raise

    def stop(self) -> None:
        """Kill the node, to test an outage."""
        _kill_node(self._running)

    def start(self) -> None:
        """Start a stopped node, with its data and addresses. Wait until it serves."""
        if self._running:
            raise RuntimeError("the node is already running")
        web, log = self.url.removeprefix("http://"), self._directory / "log"
        flags = [f"--data-dir={self._directory / 'data'}", f"--listen={self.address}"]
        env = {k: v for k, v in os.environ.items() if not k.startswith("DOOZERD_")}
        with log.open("wb") as out:
            command = [self._program, *flags, f"--web={web}"]
            process = subprocess.Popen(command, env=env, stdout=out, stderr=out)
        self._running.append(process)
        deadline = now() + START_TIMEOUT
        # Until the node has its ports, another program could respond there.
        while b"msg=serving" not in log.read_bytes():
            if process.poll() is not None or now() > deadline:
                self.stop()
                raise Error(f"doozerd did not start: {log.read_text(errors='replace')}")
            time.sleep(0.005)
        with Client(self.url, timeout=START_TIMEOUT, discover=False) as store:
            store.glob("/ready")

    def pause(self) -> None:
        """Make the node hang: it accepts connections, but does not respond."""
        for process in self._running:
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)

    def resume(self) -> None:
        """Undo `pause`."""
        for process in self._running:
            process.send_signal(signal.SIGCONT)

    def close(self) -> None:
        """Stop the node and delete its data."""
        self._remove()

    def __enter__(self) -> ThrowawayNode:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()


def _free_addresses() -> list[str]:
    with socket.socket() as first, socket.socket() as second:
        for sock in (first, second):
            sock.bind(("127.0.0.1", 0))
        return [f"127.0.0.1:{sock.getsockname()[1]}" for sock in (first, second)]


def _kill_node(running: list[subprocess.Popen[bytes]]) -> None:
    while running:
        process = running.pop()
        process.kill()
        process.wait()


def _remove_node(
    pid: int, running: list[subprocess.Popen[bytes]], directory: Path
) -> None:
    if pid == os.getpid():  # and not a forked child
        _kill_node(running)
        shutil.rmtree(directory, ignore_errors=True)
