"""Addresses and credentials of a cluster."""

from __future__ import annotations

import ipaddress
import os
import socket
import ssl
from collections.abc import Iterable, Sequence
from concurrent import futures
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Union
from urllib.parse import parse_qs, urlsplit

from ._arguments import check_text
from ._deadline import Limit
from ._keyfile import key_settings, tls_context
from ._runtime import in_thread, now

StrPath = Union[str, "os.PathLike[str]"]

WEB_PORT = 8000
GRPC_PORT = 8046
DEFAULT_KEY = "~/.config/doozer/key"
# Every node certificate from `doozerd init` is valid for this name.
ANY_NODE = "doozer"
# The reason of the ssl.SSLError with which a node rejects TLS 1.2.
VERSION_REJECTED = "TLSV1_ALERT_PROTOCOL_VERSION"


@dataclass(frozen=True)
class Endpoint:
    """The web port of a node. Without a scheme, the credentials decide on TLS."""

    scheme: str
    host: str
    port: int
    prefix: str = ""

    @classmethod
    def parse(cls, address: str) -> Endpoint:
        check_text(address=address)
        try:
            url = urlsplit(address if "://" in address else f"//{address}")
            port = url.port
        except ValueError as error:
            raise ValueError(f"bad address {address!r}: {error}") from None
        if url.username is not None:
            raise ValueError("an address can't contain a password: use token=")
        if (
            url.scheme not in ("", "http", "https")
            or not url.hostname
            or url.hostname.isdigit()
            or len(address.split()) > 1
        ):
            raise ValueError(f"bad address {address!r}: use http://HOST:{WEB_PORT}")
        if url.scheme:
            port = port or (443 if url.scheme == "https" else 80)
        elif port is None or port == GRPC_PORT:
            # DOOZER_URI is shared with the command line, which uses gRPC.
            port = WEB_PORT
        return cls(url.scheme, url.hostname, port, url.path.rstrip("/"))

    @property
    def is_loopback(self) -> bool:
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"


class Target:
    """Where a cluster is, and how to authenticate to it."""

    def __init__(
        self,
        uri: StrPath | Iterable[str] | None = None,
        key: StrPath | None = None,
        token: str | None = None,
        ca: StrPath | None = None,
    ) -> None:
        if uri is None and key is None:
            uri = os.environ.get("DOOZER_URI") or _default_uri()
        addresses, options = _split_uri(uri) if uri is not None else ([], {})
        key = key or options.get("key")
        self.key = Path(key).expanduser().absolute() if key else None
        self.ca = Path(ca).expanduser().absolute() if ca else None
        check_text(token=token or "")
        self.token = (token or os.environ.get("DOOZER_TOKEN") or "").strip()
        if not (self.token.isascii() and self.token.isprintable()):
            raise ValueError("bad token: use the output of 'doozer access add --token'")
        # The last files that accepted a node. A bad file is reported now.
        self._trusted = tls_context(self.key, self.ca) if key or ca else None
        self._pinned = any(path and path.is_file() for path in (self.key, self.ca))
        settings = key_settings(self.key) if self.key and self.key.is_file() else {}
        addresses = addresses or _addresses_in(settings)
        self.named_only = options.get("stay", settings.get("stay")) == "named"
        if not addresses:
            raise ValueError(f"no address of a node: pass http://HOST:{WEB_PORT}")
        self.addresses = tuple(addresses)
        self.endpoints = list(dict.fromkeys(map(Endpoint.parse, addresses)))

    @property
    def has_credentials(self) -> bool:
        return bool(self.key or self.ca or self.token)

    def key_version(self) -> object:
        """Return a value that changes when the key's files change."""
        if not self.key:
            return None
        version = []
        for path in (self.key, self.key / "tls.crt", self.key / "tls.key"):
            with suppress(OSError):
                info = path.stat()
                version.append((info.st_ino, info.st_mtime_ns, info.st_size))
        return version

    def connect(self, node: Endpoint, limit: Limit) -> socket.socket:
        if node.scheme == "http" or not (node.scheme or self.has_credentials):
            return _dial(node, limit)
        try:
            return self._dial_tls(node, limit)
        except ssl.SSLError as error:
            # With only a token, a loopback port may lack TLS. A key or CA demands it.
            needs_tls = node.scheme or not node.is_loopback or self.key or self.ca
            unverified = isinstance(error, ssl.SSLCertVerificationError)
            if needs_tls or unverified or ssl_reason(error) == VERSION_REJECTED:
                raise
            return _dial(node, limit)

    def _dial_tls(self, node: Endpoint, limit: Limit) -> socket.socket:
        # Reading the files for each connection picks up renewed keys. If they are
        # missing, damaged or of another cluster, the previous ones stay in use.
        try:
            context = tls_context(self.key, self.ca)
        except (OSError, ValueError):
            if not self._trusted:
                raise
            context = self._trusted
        try:
            sock = self._handshake(context, node, limit)
        except ssl.SSLCertVerificationError:
            if not self._trusted or self._trusted is context:
                raise
            return self._handshake(self._trusted, node, limit)
        self._trusted = context
        return sock

    def _handshake(
        self, context: ssl.SSLContext, node: Endpoint, limit: Limit
    ) -> socket.socket:
        def handshake(name: str) -> socket.socket:
            with _dial(node, limit) as sock:
                sock.settimeout(limit.left())
                return context.wrap_socket(sock, server_hostname=name)

        try:
            return handshake(node.host)
        except ssl.SSLCertVerificationError:
            if not self._pinned:
                raise
            return handshake(ANY_NODE)


def ssl_reason(error: ssl.SSLError) -> str:
    return getattr(error, "reason", None) or ""


def _dial(node: Endpoint, limit: Limit) -> socket.socket:
    failure = OSError(f"{node.host} has no address")
    for family, kind, protocol, _, address in _resolve_host(node, limit.deadline):
        try:
            with ExitStack() as on_failure:
                sock = on_failure.enter_context(socket.socket(family, kind, protocol))
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                sock.settimeout(limit.left())
                sock.connect(address)
                on_failure.pop_all()
                return sock
        except OSError as error:
            failure = error
    raise failure


def _resolve_host(node: Endpoint, deadline: float) -> Sequence[Any]:
    """Look up a host. The system's resolver has no timeout, so it gets a thread."""

    def resolve() -> Sequence[Any]:
        return socket.getaddrinfo(node.host, node.port, type=socket.SOCK_STREAM)

    with suppress(ValueError):
        ipaddress.ip_address(node.host)
        return resolve()
    try:
        return in_thread(resolve, "resolve").result(max(deadline - now(), 0))
    except futures.TimeoutError:
        raise OSError(f"DNS did not respond for {node.host}") from None
    except RuntimeError:  # Python 3.12 starts no thread at exit.
        return resolve()


def _default_uri() -> str:
    key = os.path.expanduser(DEFAULT_KEY)
    return key if os.path.exists(key) else "127.0.0.1"


def _split_uri(uri: StrPath | Iterable[str]) -> tuple[list[str], dict[str, str]]:
    """Return the addresses in `uri`, and its options key and stay."""
    if isinstance(uri, os.PathLike):
        return [], {"key": os.fspath(uri)}
    if not isinstance(uri, str):
        return list(uri), {}
    if "-----BEGIN" in uri:
        raise ValueError("this is the content of a key file: pass the file's name")
    if uri.startswith("doozer:?"):
        query = parse_qs(uri.partition("?")[2])
        for name in query.keys() - {"ca", "key", "stay"}:
            raise ValueError(f"{name}= is not supported over HTTP: list the nodes")
        return query.pop("ca", []), {name: values[0] for name, values in query.items()}
    has_separator = "/" in uri or "\\" in uri
    is_path = has_separator or uri.endswith((".key", ".node")) or os.path.isfile(uri)
    if is_path and "://" not in uri:
        return [], {"key": uri}
    return [address.strip() for address in uri.split(",") if address.strip()], {}


def _addresses_in(settings: dict[str, str]) -> list[str]:
    """Return the web addresses of the nodes in the settings of a key file."""
    # In a node's file, web is the address on which that node listens.
    if "web" in settings and "name" not in settings:
        return settings["web"].split(",")
    nodes = filter(None, settings.get("nodes", "").split(","))
    return [address.rpartition(":")[0] for address in nodes]
