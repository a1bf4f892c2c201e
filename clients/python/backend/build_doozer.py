"""A build backend (PEP 517) that needs only the standard library.

`python build_doozer.py DIR` builds the wheel. $DOOZER_VERSION sets its version.
"""

from __future__ import annotations

import base64
import hashlib
import io
import os
import sys
import tarfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent

METADATA = """\
Metadata-Version: 2.1
Name: doozer
Version: {version}
Summary: Settings, locks, elections and service discovery with doozer
Project-URL: Source, https://github.com/doozer-store/doozer
License: MIT
Classifier: Framework :: AsyncIO
Classifier: Programming Language :: Python :: 3 :: Only
Classifier: Topic :: System :: Distributed Computing
Classifier: Typing :: Typed
Requires-Python: >=3.9
Description-Content-Type: text/markdown

"""

WHEEL = b"""\
Wheel-Version: 1.0
Generator: build_doozer
Root-Is-Purelib: true
Tag: py3-none-any
"""


def build_wheel(
    wheel_directory: str,
    config_settings: object = None,
    metadata_directory: object = None,
) -> str:
    return _write_wheel(wheel_directory, _read("doozer/*.py", "doozer/py.typed"))


def build_editable(
    wheel_directory: str,
    config_settings: object = None,
    metadata_directory: object = None,
) -> str:
    return _write_wheel(wheel_directory, {"doozer.pth": os.fsencode(ROOT)})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    files = _read("*/*.py", "doozer/py.typed", "pyproject.toml", "README.md", "LICENSE")
    name = f"doozer-{_version()}"
    with tarfile.open(Path(sdist_directory, f"{name}.tar.gz"), "w:gz") as archive:
        for path, data in {**files, "PKG-INFO": _metadata()}.items():
            member = tarfile.TarInfo(f"{name}/{path}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return f"{name}.tar.gz"


def _write_wheel(directory: str, content: dict[str, bytes]) -> str:
    info = f"doozer-{_version()}.dist-info"
    files = {
        **content,
        f"{info}/LICENSE": (ROOT / "LICENSE").read_bytes(),
        f"{info}/METADATA": _metadata(),
        f"{info}/WHEEL": WHEEL,
    }
    record = [f"{path},{_digest(data)},{len(data)}\n" for path, data in files.items()]
    files[f"{info}/RECORD"] = "".join([*record, f"{info}/RECORD,,\n"]).encode()
    name = f"doozer-{_version()}-py3-none-any.whl"
    with zipfile.ZipFile(Path(directory, name), "w") as archive:
        for path, data in files.items():
            member = zipfile.ZipInfo(path)  # Its date is fixed, for repeatable builds.
            member.external_attr = 0o100644 << 16
            archive.writestr(member, data, zipfile.ZIP_DEFLATED)
    return name


def _read(*patterns: str) -> dict[str, bytes]:
    paths = sorted(path for pattern in patterns for path in ROOT.glob(pattern))
    return {path.relative_to(ROOT).as_posix(): path.read_bytes() for path in paths}


def _version() -> str:
    if (ROOT / "PKG-INFO").exists():  # in an sdist
        return (ROOT / "PKG-INFO").read_text().split("\nVersion: ")[1].split()[0]
    return os.environ.get("DOOZER_VERSION", "0.0.0")


def _metadata() -> bytes:
    header = METADATA.format(version=_version())
    return header.encode() + (ROOT / "README.md").read_bytes()


def _digest(data: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest())
    return "sha256=" + digest.decode().rstrip("=")


if __name__ == "__main__":
    print(build_wheel(sys.argv[1]))
