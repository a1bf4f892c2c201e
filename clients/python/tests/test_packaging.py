from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import doozer

from .support import PACKAGE, Doozerd, fetch, python_code

PROGRAM = """
import asyncio, sys
sys.path.insert(0, sys.argv[1])
import doozer.aio
from doozer.ring import Ring
from doozer.testing import Node

assert doozer.__file__.startswith(sys.argv[1])
assert doozer.__version__ == sys.argv[3]
with doozer.Client(sys.argv[2]).lock("packaging") as lock:
    rev = lock.set("/packaging", Ring(["a"]).get("key"))
file = asyncio.run(doozer.aio.Client(sys.argv[2]).get("/packaging"))
assert file == doozer.File("/packaging", b"a", rev)
"""


def run(*args: str | Path, cwd: Path | None = None) -> None:
    subprocess.run(args, cwd=cwd, check=True)


def check_installation(directory: Path, node: Doozerd) -> None:
    python = [sys.executable, "-I", "-S", "-W", "error"]
    run(*python, "-c", PROGRAM, directory, node.url, doozer.__version__)


def copy_package(repo: Path) -> None:
    skip = shutil.ignore_patterns(".*", "__pycache__", "tests")
    shutil.copytree(PACKAGE, repo / "clients" / "python", ignore=skip)


def commit(repo: Path, day: int) -> None:
    git = "git -c user.name=test -c user.email=test@example.com"
    date = f"GIT_COMMITTER_DATE=2030-01-0{day}T00:00:00Z"
    script = f"git init -q; git add .; {date} {git} commit -qm test --allow-empty"
    run("sh", "-ec", script, cwd=repo)


def test_pip_replaces_an_earlier_commit(tmp_path: Path) -> None:
    repo, env = tmp_path / "repo", tmp_path / "env"
    copy_package(repo)
    venv = ["venv", "--without-pip", "--system-site-packages"]
    run(sys.executable, "-m", *venv, env)
    pip = [str(env / "bin" / "python"), "-m", "pip", "--isolated", "install"]
    url = f"git+{repo.as_uri()}#subdirectory=clients/python"
    for day in 1, 2:
        commit(repo, day)
        run(*pip, "--no-index", "--no-compile", url)
        (info,) = env.rglob("*.dist-info")
        assert f"-{doozer.__version__}+2030010{day}000000.g" in info.name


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
