"""The times of sessions, and heartbeats in simulated time."""

from __future__ import annotations

import itertools
from types import SimpleNamespace
from typing import Any

import pytest

from doozer import Client, _session, _transport
from doozer._client import DEFAULT_TTL
from doozer._connection import Scope
from doozer._session import Session
from doozer._timing import Timing

MAX_SILENCE = 2  # for which a node waits for a leader that hangs
ELECTION = 3
LASTS = 0.9  # of the TTL


@pytest.mark.parametrize("ttl", [DEFAULT_TTL, 20, 60, 3600])
def test_survival_inequality(ttl: float) -> None:
    timing = Timing(ttl)
    assert timing.attempt > MAX_SILENCE
    assert timing.outage(LASTS * ttl) >= MAX_SILENCE + ELECTION


class Outage:
    """A clock, and nodes of which one hangs. The others serve from `end` on."""

    def __init__(self, hung: int, end: float, reject: bool) -> None:
        self.hung, self.end, self.reject = hung, end, reject
        self.time = 0.0

    def sleep(self, seconds: float) -> None:
        self.time += seconds

    def attempt(self, node: Any, request: Any, deadline: float, *_: object) -> Any:
        timeout = min(request.timeout, deadline - self.time)
        self.connection, self.node = self, node
        if node.port == self.hung:
            self.sleep(timeout)
        elif self.time >= self.end:
            return self
        elif not self.reject:
            self.time = min(self.time + timeout, self.end)
        raise _transport.AttemptFailed("no response")

    def json(self) -> None:
        return None


@pytest.mark.parametrize("nodes", [2, 3, 5])
def test_heartbeat_outlasts_an_outage(
    monkeypatch: pytest.MonkeyPatch, nodes: int
) -> None:
    timing, ports = Timing(DEFAULT_TTL), range(1, nodes + 1)
    ends = [tenths / 10 for tenths in range(10 * (MAX_SILENCE + ELECTION) + 1)]
    for hung, end, reject in itertools.product(ports, ends, [False, True]):
        outage = Outage(hung, end, reject)
        client = Client([f"127.0.0.1:{port}" for port in ports], discover=False)
        session = object.__new__(Session)  # without its threads
        session.transport, session.timing = client._sessions.get().transport, timing
        monkeypatch.setattr(session.transport, "_attempt", outage.attempt)
        monkeypatch.setattr(_transport, "now", lambda o=outage: o.time)
        monkeypatch.setattr(Scope, "sleep", outage.sleep)
        left = LASTS * DEFAULT_TTL - timing.interval
        session._send("PUT", "/v1/sessions/1", {}, left)
        assert outage.time < left, (hung, end, reject)


def test_lock_after_an_outage_has_time_for_a_heartbeat(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clock = SimpleNamespace(time=0.0, outage=0.0)
    reply = {"session": "1", "ttl_ms": 15000, "lasts_ms": 13500}
    reply.update(held=True, path="/lock/x/e/1-1")

    def send(_: object, request: Any, *args: object) -> Any:
        if request.path == "/v1/locks/x":
            clock.time = clock.outage
        return SimpleNamespace(json=lambda: reply)

    monkeypatch.setattr(_transport.Transport, "send", send)
    monkeypatch.setattr(_session, "now", lambda: clock.time)
    monkeypatch.setattr(_session, "spawn", lambda *_: None)
    monkeypatch.setattr(Session, "close", lambda _: None)
    monkeypatch.setattr(Scope, "sleep", lambda *_: None)
    for tenths in range(int(30 * DEFAULT_TTL) + 1):
        clock.time, clock.outage = 0.0, tenths / 10
        with Client("127.0.0.1:1", discover=False) as client:
            client._sessions.get().transport.reached = True
            lock = client.lock("x")
            assert lock.acquire()
            clock.time += DEFAULT_TTL / 4
            assert lock.held(), clock.outage
