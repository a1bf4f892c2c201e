"""A build backend (PEP 517) that needs only the standard library.

`python build_doozer.py DIR` builds the wheel. $DOOZER_VERSION sets its version. By
default, that is doozer.__version__ with the time and id of the commit.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import io
import os
import subprocess
import sys
import tarfile
import time
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent

# The distribution "doozer" is another project's. File names have an underscore.
NAME = "doozer_store"

METADATA = """\
Metadata-Version: 2.1
Name: doozer-store
Version: {version}
Summary: Settings, locks, elections and service discovery with doozer
License: MIT
Classifier: Framework :: AsyncIO
Classifier: Framework :: Pytest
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

ENTRY_POINTS = b"""\
[pytest11]
doozer = doozer.pytest_plugin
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
    name = f"{NAME}-{_version()}"
    with tarfile.open(Path(sdist_directory, f"{name}.tar.gz"), "w:gz") as archive:
        for path, data in {**files, "PKG-INFO": _metadata()}.items():
            member = tarfile.TarInfo(f"{name}/{path}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return f"{name}.tar.gz"


def _write_wheel(directory: str, content: dict[str, bytes]) -> str:
    info = f"{NAME}-{_version()}.dist-info"
    files = {
        **content,
        f"{info}/LICENSE": (ROOT / "LICENSE").read_bytes(),
        f"{info}/METADATA": _metadata(),
        f"{info}/WHEEL": WHEEL,
        f"{info}/entry_points.txt": ENTRY_POINTS,
    }
    record = [f"{path},{_digest(data)},{len(data)}\n" for path, data in files.items()]
    files[f"{info}/RECORD"] = "".join([*record, f"{info}/RECORD,,\n"]).encode()
    name = f"{NAME}-{_version()}-py3-none-any.whl"
    with zipfile.ZipFile(Path(directory, name), "w") as archive:
        for path, data in files.items():
            member = zipfile.ZipInfo(path)  # Its date is fixed, for repeatable builds.
            member.external_attr = 0o100644 << 16
            archive.writestr(member, data, zipfile.ZIP_DEFLATED)
    return name


def _read(*patterns: str) -> dict[str, bytes]:
    paths = sorted(path for pattern in patterns for path in ROOT.glob(pattern))
    return {path.relative_to(ROOT).as_posix(): path.read_bytes() for path in paths}


@functools.cache
def _version() -> str:
    if (ROOT / "PKG-INFO").exists():  # in an sdist
        return (ROOT / "PKG-INFO").read_text().split("\nVersion: ")[1].split()[0]
    if given := os.environ.get("DOOZER_VERSION"):
        return given
    source = (ROOT / "doozer" / "__init__.py").read_text()
    number = source.split('__version__ = "')[1].split('"')[0]
    return f"{number}+{_build()}"


def _build() -> str:
    """Return what follows the number, in the format of packaging/version.

    pip keeps an installed package if a git URL has the same version. So each commit
    needs its own.
    """
    commit = _git("log", "-1", "--format=%ct %H").split()
    if not commit:  # an archive of the sources
        return _timestamp(max(p.stat().st_mtime for p in ROOT.glob("doozer/*.py")))
    return f"{_timestamp(int(commit[0]))}.g{commit[1][:12]}"


def _timestamp(seconds: float) -> str:
    return time.strftime("%Y%m%d%H%M%S", time.gmtime(seconds))


def _git(*args: str) -> str:
    """Return the output of git, or "" if it fails."""
    command = ["git", "-c", "log.showSignature=false", *args]
    try:
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    except OSError:
        return ""
    return "" if done.returncode else done.stdout.strip()


def _metadata() -> bytes:
    header = METADATA.format(version=_version())
    return header.encode() + (ROOT / "README.md").read_bytes()


def _digest(data: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest())
    return "sha256=" + digest.decode().rstrip("=")


if __name__ == "__main__":
    print(build_wheel(sys.argv[1]))
