"""Fixtures. pytest finds them when this package is installed with pip."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from . import Client, testing


@pytest.fixture
def doozer_node(monkeypatch: pytest.MonkeyPatch) -> Iterator[testing.Node]:
    """A node with an empty store. `doozer.Client()` uses it during the test."""
    monkeypatch.delenv("DOOZER_TOKEN", raising=False)
    with testing.Node() as node:
        monkeypatch.setenv("DOOZER_URI", node.url)
        yield node


@pytest.fixture
def doozer_store(doozer_node: testing.Node) -> Iterator[Client]:
    """A client of `doozer_node`."""
    with Client(doozer_node.url) as store:
        yield store
