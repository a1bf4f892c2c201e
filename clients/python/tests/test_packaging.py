from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from .support import PACKAGE, Doozerd, fetch

PROGRAM = """
import asyncio, sys
sys.path.insert(0, sys.argv[1])
import doozer.aio
from doozer.ring import Ring

assert doozer.__file__.startswith(sys.argv[1])
with doozer.Client(sys.argv[2]).lock("packaging") as lock:
    rev = lock.set("/packaging", Ring(["a"]).get("key"))
file = asyncio.run(doozer.aio.Client(sys.argv[2]).get("/packaging"))
assert file == doozer.File("/packaging", b"a", rev)
"""


def run(*args: str | Path, cwd: Path | None = None) -> None:
    subprocess.run(args, cwd=cwd, check=True)


def check_installation(directory: Path, node: Doozerd) -> None:
    run(sys.executable, "-I", "-S", "-W", "error", "-c", PROGRAM, directory, node.url)


def test_file_from_a_node(node: Doozerd, tmp_path: Path) -> None:
    (tmp_path / "doozer.py").write_text(fetch(f"{node.url}/doozer.py"))
    check_installation(tmp_path, node)


@pytest.mark.parametrize("source", ["sdist", "git"])
def test_pip_needs_no_index(node: Doozerd, tmp_path: Path, source: str) -> None:
    """pip builds a wheel from either. test/clients installs the one of `make dist`."""
    if source == "sdist":
        code = f"import build_doozer; build_doozer.build_sdist({str(tmp_path)!r})"
        run(sys.executable, "-c", code, cwd=PACKAGE / "backend")
        requirement = str(next(tmp_path.glob("*.tar.gz")))
    else:
        repo = tmp_path / "repo"
        skip = shutil.ignore_patterns(".*", "__pycache__")
        shutil.copytree(PACKAGE, repo / "clients" / "python", ignore=skip)
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        for args in (["init", "-q"], ["add", "."], ["commit", "-qm", "test"]):
            run(*git, *args, cwd=repo)
        requirement = f"git+{repo.as_uri()}#subdirectory=clients/python"
    site = tmp_path / "site"
    pip = [sys.executable, "-m", "pip", "--isolated", "install", "--no-index"]
    run(*pip, "--no-compile", f"--target={site}", requirement)
    assert (site / "doozer" / "py.typed").exists()
    check_installation(site, node)
