from __future__ import annotations

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from .support import PACKAGE, Doozerd, fetch, python_code

PROGRAM = """
import asyncio, sys
sys.path.insert(0, sys.argv[1])
import doozer.aio
from doozer.ring import Ring
from doozer.testing import Node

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


def copy_package(repo: Path) -> None:
    skip = shutil.ignore_patterns(".*", "__pycache__", "tests")
    shutil.copytree(PACKAGE, repo / "clients" / "python", ignore=skip)


def commit(repo: Path, day: int, tag: str = "") -> None:
    git = "git -c user.name=test -c user.email=test@example.com"
    date = f"GIT_COMMITTER_DATE=2030-01-0{day}T00:00:00Z"
    script = f"git init -q; git add .; {date} {git} commit -qm test --allow-empty"
    run("sh", "-ec", script + (f"; git tag {tag}" if tag else ""), cwd=repo)


def test_versions_rise(tmp_path: Path) -> None:
    copy_package(tmp_path)
    backend = tmp_path / "clients" / "python" / "backend" / "build_doozer.py"
    history = [
        ("", "0.0.0.dev20300101000000"),
        ("v1.2.0-rc.1", "1.2.0rc1"),
        ("", "1.2.0rc2.dev20300103000000"),
        ("v1.2.0", "1.2.0"),
        ("", "1.2.1.dev20300105000000"),
    ]
    for day, (tag, expected) in enumerate(history, 1):
        commit(tmp_path, day, tag)
        assert runpy.run_path(str(backend))["_version"]().partition("+")[0] == expected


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
        copy_package(repo)
        commit(repo, day=1)
        requirement = f"git+{repo.as_uri()}#subdirectory=clients/python"
    site = tmp_path / "site"
    pip = [sys.executable, "-m", "pip", "--isolated", "install", "--no-index"]
    run(*pip, "--no-compile", f"--target={site}", requirement)
    assert (site / "doozer" / "py.typed").exists()
    check_installation(site, node)
    if source == "git":
        check_fixtures(site)


def check_fixtures(site: Path) -> None:
    """Run the test in the manual."""
    test = "def test_" + python_code("docs/python.md").partition("def test_")[2]
    (site.parent / "test_app.py").write_text(f"import doozer\n{test}")
    env = {**os.environ, "PYTHONPATH": str(site)}
    command = [sys.executable, "-m", "pytest", "-q", "test_app.py"]
    subprocess.run(command, cwd=site.parent, env=env, check=True)
