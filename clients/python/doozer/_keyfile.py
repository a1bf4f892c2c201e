"""Files with keys and certificates."""

from __future__ import annotations

import ssl
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

OLD_TLS = (
    f"nodes need TLS 1.3, which this Python's {ssl.OPENSSL_VERSION} does not offer:"
    " use a Python with OpenSSL 1.1.1 or later, such as the one from python.org"
)

# A larger file was named by mistake, and could exhaust the memory.
_MAX_FILE = 8 << 20


def tls_context(key: Path | None, ca: Path | None) -> ssl.SSLContext:
    """Return the settings for TLS. `key` is a key file or a directory."""
    cert = secret = key
    if key and key.is_dir():
        ca, cert, secret = ca or key / "ca.crt", key / "tls.crt", key / "tls.key"
    ca = ca or key
    if not ca:
        return ssl.create_default_context()
    try:
        with _as_utf8(ca) as cafile:
            context = ssl.create_default_context(cafile=cafile)
        if cert and secret:
            with _as_utf8(cert) as certfile, _as_utf8(secret) as keyfile:
                context.load_cert_chain(certfile, keyfile)
    except ssl.SSLError as error:
        damaged = f"{key or ca} is not a key file or certificate, or is damaged"
        raise ValueError(damaged if ssl.HAS_TLSv1_3 else OLD_TLS) from error
    # Python 3.13 demands extensions that nodes don't, and that `openssl req` omits.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    # Without ALPN, a web port on loopback offers no TLS.
    context.set_alpn_protocols(["http/1.1"])
    return context


def key_settings(key: Path) -> dict[str, str]:
    """Return the lines above the certificates of a key file."""
    header = _decode_text(key, _read(key)).partition("-----BEGIN")[0]
    lines = (line.split() for line in header.splitlines())
    return {words[0]: words[1] for words in lines if len(words) == 2}


def _read(path: Path) -> bytes:
    with path.open("rb") as file:
        data = file.read(_MAX_FILE + 1)
    if len(data) > _MAX_FILE:
        raise ValueError(f"{path} is too large for a key file or certificate")
    return data


def _decode_text(path: Path, data: bytes) -> str:
    """Decode what an editor on Windows may have saved, as package usertext does."""
    if data[:2] in (b"\xff\xfe", b"\xfe\xff"):
        encoding = "utf-16"
    elif 0 in data[:2]:
        encoding = "utf-16-le" if data[0] else "utf-16-be"
    else:
        return data.decode("utf-8-sig", errors="replace")
    text = data.decode(encoding, errors="replace")
    if "\0" in text[:2]:
        raise ValueError(f"{path} is UTF-32, or not text: save it as UTF-8")
    return text


@contextmanager
def _as_utf8(path: Path) -> Iterator[Path]:
    """Yield the file, or a private copy in UTF-8: ssl reads keys only from files."""
    data = _read(path)
    if b"\0" not in data[:4]:
        yield path
        return
    with tempfile.TemporaryDirectory() as directory:
        converted = Path(directory, "key")
        converted.write_bytes(_decode_text(path, data).encode())
        yield converted
