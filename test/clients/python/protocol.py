"""What the drivers share. ../doc.go describes their protocol."""

from __future__ import annotations

import base64
import json
import logging
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "clients" / "python"))

import doozer as doozer  # noqa: E402

Message = dict[str, Any]

logging.basicConfig(level=logging.DEBUG, format="%(asctime)s %(process)d %(message)s")


def client_options(request: Message) -> Message:
    options = {name: request.get(name) for name in ("key", "token", "ca")}
    timeout = request["timeout_ms"] / 1000
    return {**options, "uri": request["nodes"] or None, "timeout": timeout}


def lock_options(request: Message) -> Message:
    options = {name: request[name] for name in ("mode", "limit") if name in request}
    return {**options, "timeout": wait(request)}


def wait(request: Message) -> float | None:
    return request["wait_ms"] / 1000 if "wait_ms" in request else None


def value(request: Message) -> bytes:
    return base64.b64decode(request["value"])


def changes(request: Message) -> list[tuple[str, bytes | None]]:
    sets = [(path, base64.b64decode(v)) for path, v in request.get("set", {}).items()]
    return [*sets, *((path, None) for path in request.get("delete", []))]


def increment(file: doozer.File | None) -> int:
    return int(file or 0) + 1


def fail(*args: object) -> None:
    raise RuntimeError("the callback fails")


def describe_file(file: doozer.File | None) -> Message:
    if file is None:
        raise doozer.NotFound("no such file")
    return {"value": base64.b64encode(file.value).decode(), "rev": file.rev}


def describe_files(files: Mapping[str, doozer.File]) -> Message:
    return {"files": {path: describe_file(f)["value"] for path, f in files.items()}}


def describe_view(view: object) -> Message:
    if isinstance(view, doozer.ServiceFollower):
        return {"instances": [describe_instance(i) for i in view.instances]}
    if isinstance(view, doozer.LeaderFollower):
        leader = view.leader or doozer.Leader("", 0)
        return {"leader": leader.value, "token": leader.token}
    assert isinstance(view, doozer.Follower)
    return describe_files(view)


def describe_instance(instance: doozer.Instance) -> str:
    return ";".join([instance.addr, *map("=".join, sorted(instance.meta.items()))])


def describe_error(error: doozer.Error) -> Message:
    name = type(error).__name__
    return {"error": name, "message": str(error), "path": error.path, "rev": error.rev}


def respond(request: Message, response: Message | None) -> None:
    sys.stdout.write(json.dumps({"id": request["id"], **(response or {})}) + "\n")
    sys.stdout.flush()
