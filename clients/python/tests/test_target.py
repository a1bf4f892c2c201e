from __future__ import annotations

import socket
import ssl
import subprocess
from collections.abc import Iterator
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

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


@pytest.mark.parametrize("path", [r"C:\a\key", "C:/a/key", "C:a.key", r"\\h\a\key"])
def test_windows_path_is_no_address(path: str) -> None:
    with pytest.raises(FileNotFoundError):
        doozer.Client(path)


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


def everywhere() -> str:
    with socket.create_server(("", 0)) as sock:
        return f"0.0.0.0:{sock.getsockname()[1]}"


class Secured(NamedTuple):
    address: str
    key: Path
    token: str


@pytest.fixture(scope="module", params=["TLS", "loopback"])
def secured(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Secured]:
    """A node with keys. On loopback, its web port also accepts plain HTTP."""
    directory = tmp_path_factory.mktemp("keys")
    key = init(directory, f"a={free_address()}")
    web = everywhere() if request.param == "TLS" else ""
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


def test_key(secured: Secured, tmp_path: Path) -> None:
    assert doozer.Client(secured.address, key=secured.key).set("/anywhere", 1)
    with pytest.raises(doozer.Error, match="this cluster's key file"):
        doozer.Client(secured.address, key=init(tmp_path, "a=h1")).get("/anywhere")


@pytest.mark.parametrize("secured", ["TLS"], indirect=True)
def test_port_that_requires_tls(secured: Secured) -> None:
    with pytest.raises(doozer.Error, match="ca="):
        doozer.Client(secured.address, token=secured.token).get("/app/a")
    with pytest.raises(doozer.Error, match="HTTPS"):
        doozer.Client(f"http://{secured.address}").get("/app/a")


@pytest.mark.parametrize("secured", ["TLS"], indirect=True)
def test_key_saved_on_windows(secured: Secured, tmp_path: Path) -> None:
    key, text = tmp_path / "saved.key", secured.key.read_text().replace("\n", "\r\n")
    for encoding, mark in product(["utf-8", "utf-16-le", "utf-16-be"], ["", "\ufeff"]):
        key.write_bytes((mark + text).encode(encoding))
        assert nodes(doozer.Client(key)) == nodes(doozer.Client(secured.key))
        assert doozer.Client(secured.address, key=key, timeout=PATIENCE).set("/a", 1)
    key.write_bytes(b"x" * (9 << 20))
    with pytest.raises(ValueError, match="too large"):
        doozer.Client(key)
    key.write_bytes(text.encode("utf-32"))
    with pytest.raises(ValueError, match="save it as UTF-8"):
        doozer.Client(key)


def change_tls_defaults(monkeypatch: pytest.MonkeyPatch, **settings: object) -> None:
    def create(**options: Any) -> ssl.SSLContext:
        context = original(**options)
        for name, value in settings.items():
            setattr(context, name, value)
        return context

    original = ssl.create_default_context
    monkeypatch.setattr(ssl, "create_default_context", create)


@pytest.mark.parametrize("secured", ["TLS"], indirect=True)
def test_python_without_tls_13(
    secured: Secured, monkeypatch: pytest.MonkeyPatch
) -> None:
    change_tls_defaults(monkeypatch, maximum_version=ssl.TLSVersion.TLSv1_2)
    store = doozer.Client(secured.address, key=secured.key, timeout=PATIENCE)
    with pytest.raises(doozer.Error, match="TLS 1.3") as caught:
        store.lock("a").acquire()
    assert caught.type is doozer.Error  # and not Unavailable, after the timeout


def test_plain_openssl_ca(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    new = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    (tmp_path / "ext").write_text("subjectAltName=IP:127.0.0.1,DNS:ops")
    for command in (
        f"req -x509 {new} -keyout ca.key -out ca.crt -subj /CN=corp",
        f"req {new} -keyout tls.key -out csr -subj /CN=ops",
        "x509 -req -in csr -CA ca.crt -CAkey ca.key -set_serial 1 -extfile ext"
        " -out tls.crt",
    ):
        subprocess.run(["openssl", *command.split()], cwd=tmp_path, check=True)
    change_tls_defaults(monkeypatch, verify_flags=ssl.VERIFY_X509_STRICT)  # as in 3.13
    with Doozerd(
        tmp_path, f"--tls={tmp_path}", "--admin=ops", web=everywhere()
    ) as node:
        url = node.url.replace("http://0.0.0.0", "https://127.0.0.1")
        assert doozer.Client(url, key=tmp_path, timeout=PATIENCE).set("/a", 1)


@pytest.mark.parametrize("secured", ["loopback"], indirect=True)
def test_plain_http_on_loopback(secured: Secured) -> None:
    store = doozer.Client(secured.address, token=secured.token, timeout=PATIENCE)
    assert store.set("/app/a", 1)
    with pytest.raises(doozer.Denied, match="remove http://"):
        doozer.Client(f"http://{secured.address}", key=secured.key).get("/app/a")


@pytest.mark.parametrize("option", ["key", "ca"])
@pytest.mark.parametrize("token", [None, "secret"])
def test_other_cluster_without_tls(
    node: Doozerd, tmp_path: Path, option: str, token: str | None
) -> None:
    options: dict[str, Any] = {option: init(tmp_path, "a=127.0.0.1"), "token": token}
    with pytest.raises(doozer.Error, match="may belong to another cluster"):
        doozer.Client(node.web, timeout=PATIENCE, **options).set("/stray", 1)
    assert doozer.Client(node.url, timeout=PATIENCE).get("/stray") is None


def test_https_never_falls_back(node: Doozerd) -> None:
    with pytest.raises(doozer.Error, match="no TLS"):
        doozer.Client(f"https://{node.web}").get("/a")
