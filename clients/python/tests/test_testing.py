from __future__ import annotations

import pytest

import doozer
from doozer.testing import Node

from .support import PATIENCE


def test_outages_keep_the_data(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOOZERD_JOIN", "the developer's own cluster")
    with Node() as node, doozer.Client(node.url, timeout=PATIENCE) as store:
        store.set("/a", 1)
        node.pause()
        with pytest.raises(doozer.Unavailable):
            doozer.Client(node.url, timeout=0.05).get("/a")
        node.resume()
        assert store.get("/a") == 1
        node.stop()
        node.start()
        assert store.get("/a") == 1
    assert not node._running and not node._directory.exists()


def test_program_that_does_not_start() -> None:
    with pytest.raises(FileNotFoundError, match="DOOZERD"):
        Node("missing-doozerd")
    with pytest.raises(doozer.Error, match="did not start"):
        Node("false")
