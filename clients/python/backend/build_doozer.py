"""A build backend (PEP 517) that needs only the standard library.

`python build_doozer.py DIR` builds the wheel. $DOOZER_VERSION sets its version, in
Go's format. By default the version comes from git.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import io
import os
import re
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
    return pep440(os.environ.get("DOOZER_VERSION") or _go_version())


def _go_version() -> str:
    """Return the tag of the commit, or else its pseudo-version in Go."""
    commit = _git("log", "-1", "--format=%ct %H").split()
    if not commit:  # an archive of the sources
        newest = max(path.stat().st_mtime for path in ROOT.glob("doozer/*.py"))
        return f"v0.0.0.dev{_timestamp(newest)}"
    pseudo = f"{_timestamp(int(commit[0]))}-{commit[1][:12]}"
    described = _git("describe", "--tags", "--long", "--match=v[0-9]*.[0-9]*.[0-9]*")
    if not described:
        return f"v0.0.0-{pseudo}"
    tag, commits_since, _ = described.rsplit("-", 2)
    if commits_since == "0":
        return tag
    return f"{tag}.0.{pseudo}" if "-" in tag else f"{_increment(tag)}-0.{pseudo}"


def pep440(version: str) -> str:
    """Convert a version of Go to one of Python that has the same order."""
    version, suffix = version.removeprefix("v"), ""
    if pseudo := re.fullmatch(
        r"(.*?)(?:[-.]0\.|-)(\d{14})-(\w{12})(\+dirty)?", version
    ):
        version, stamp, commit, dirty = pseudo.groups()
        suffix = f".dev{stamp}+g{commit}{'.dirty' if dirty else ''}"
        if "-" in version:  # In Python, rc1.dev comes before rc1.
            version = _increment(version)
    return re.sub(r"-(a|b|rc)[a-z]*\.?", r"\1", version) + suffix


def _increment(version: str) -> str:
    stem = version.rstrip("0123456789")
    return f"{stem}{int(version.removeprefix(stem) or 0) + 1}"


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
