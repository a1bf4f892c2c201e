from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

import doozer

from .support import PATIENCE, Doozerd, free_address


def nodes(store: doozer.Client) -> str:
    return repr(store).removeprefix("<doozer.Client of ").removesuffix(">")


def init(directory: Path, *members: str) -> Path:
    key = directory / "key"
    command = ["doozerd", "init", f"--dir={directory}", f"--key={key}", *members]
    subprocess.run(command, check=True)
    return key


@pytest.mark.parametrize(
    "uri, expected",
    [
        ("", "127.0.0.1:8000"),
        ("h1, h2:8046,h3:9000", "h1:8000,h2:8000,h3:9000"),
        ("http://h1,https://h2/doozer/,http://[::1]:81", "h1:80,h2:443,[::1]:81"),
        ("doozer:?ca=h1:8046&ca=h2:8046", "h1:8000,h2:8000"),
    ],
)
def test_uri(monkeypatch: pytest.MonkeyPatch, uri: str, expected: str) -> None:
    monkeypatch.setenv("DOOZER_URI", uri)
    assert nodes(doozer.Client()) == expected


@pytest.mark.parametrize(
    "uri, message",
    [
        ("", "no address"),
        ("8000", "bad address"),
        ("h1 h2", "bad address"),
        ("h1:port", "bad address"),
        ("grpc://h1", "bad address"),
        ("http://me:secret@h1", "use token="),
        ("doozer:?srv=name", "not supported"),
        ("-----BEGIN secret", "pass the file's name"),
        (__file__, "not a key file"),
    ],
)
def test_bad_uri(uri: str, message: str) -> None:
    with pytest.raises(ValueError, match=message) as caught:
        doozer.Client(uri)
    assert "secret" not in str(caught.value)


def test_missing_key_file() -> None:
    with pytest.raises(FileNotFoundError, match="missing.key"):
        doozer.Client("missing.key")


def test_addresses_in_key_files(tmp_path: Path) -> None:
    directory = tmp_path / ".config" / "doozer"
    directory.mkdir(parents=True)
    key = init(directory, "a=h1", "b=h2", "c=h3:9046")
    for uri in (None, key, str(key), directory / "a.node"):
        assert nodes(doozer.Client(uri)) == "h1:8000,h2:8000,h3:8000"
    key.write_text("\ufeff" + key.read_text().replace("h1:8000", "h1:9000"))
    assert nodes(doozer.Client(key)).startswith("h1:9000,")


class Secured(NamedTuple):
    address: str
    key: Path
    token: str


@pytest.fixture(scope="module", params=["TLS", "loopback"])
def secured(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Secured]:
    """A node with keys. Its web port has TLS only if other machines can reach it."""
    directory = tmp_path_factory.mktemp("keys")
    key = init(directory, f"a={free_address()}")
    with socket.create_server(("", 0)) as sock:
        everywhere = f"0.0.0.0:{sock.getsockname()[1]}"
    web = everywhere if request.param == "TLS" else ""
    with Doozerd(directory, f"--node={directory}/a.node", web=web) as node:
        command = ["doozer", "-a", f"doozer:?ca={node.address}&key={key}", "access"]
        command += ["add", "app", "--write=/app/**", "--read=/app/**", "--token"]
        token = subprocess.check_output(command, text=True)
        yield Secured(node.web.replace("0.0.0.0", "127.0.0.1"), key, token)


def test_token(secured: Secured, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOOZER_TOKEN", secured.token)
    store = doozer.Client(secured.address, ca=secured.key, timeout=PATIENCE)
    assert store.set("/app/a", 1)
    with pytest.raises(doozer.Denied):
        store.set("/other", 1)
    with pytest.raises(doozer.Denied):
        doozer.Client(secured.address, ca=secured.key, token="wrong").get("/app/a")


@pytest.mark.parametrize("secured", ["TLS"], indirect=True)
def test_key(secured: Secured, tmp_path: Path) -> None:
    assert doozer.Client(secured.address, key=secured.key).set("/anywhere", 1)
    with pytest.raises(doozer.Error, match="this cluster's key file"):
        doozer.Client(secured.address, key=init(tmp_path, "a=h1")).get("/anywhere")
    with pytest.raises(doozer.Error, match="ca="):
        doozer.Client(secured.address, token=secured.token).get("/app/a")
    with pytest.raises(doozer.Error, match="HTTPS"):
        doozer.Client(f"http://{secured.address}").get("/app/a")


@pytest.mark.parametrize("secured", ["loopback"], indirect=True)
def test_key_without_tls(secured: Secured) -> None:
    with pytest.raises(doozer.Denied, match="set DOOZER_TOKEN"):
        doozer.Client(secured.address, key=secured.key).get("/app/a")


def test_https_never_falls_back(node: Doozerd) -> None:
    with pytest.raises(doozer.Error, match="no TLS"):
        doozer.Client(f"https://{node.web}").get("/a")
