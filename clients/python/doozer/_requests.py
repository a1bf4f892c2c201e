"""Requests that change files."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable, Mapping

from ._arguments import check_integer, check_text
from ._errors import Error
from ._file import encode_value
from ._transport import Request


def file_url(path: str) -> str:
    check_text(path=path)
    if not path.startswith("/"):
        raise Error(f"bad path {path!r}: it must begin with /", "BAD_PATH", path)
    return f"/v1/files{path}"


def file_request(
    method: str, path: str, body: bytes | None, if_rev: int | None, message: str
) -> Request:
    check_text(message=message or "")
    if if_rev is not None:
        check_integer("if_rev", if_rev, 0)
    headers = {}
    if if_rev == 0:
        headers["If-None-Match"] = "*"
    elif if_rev is not None:
        headers["If-Match"] = f'"{if_rev:d}"'
    params = {"message": message} if message else {}
    return Request(method, file_url(path), params, body, headers)


def txn_request(
    changes: Iterable[tuple[str, object]],
    unchanged: Iterable[tuple[str, int]],
    message: str,
) -> Request:
    check_text(message=message or "")
    conditions = []
    for path, rev in unchanged:
        check_text(path=path)
        check_integer(f"the rev of {path}", rev, 0)
        if path.endswith("**"):
            conditions.append({"path": path, "dir_rev": rev})
        elif rev:
            conditions.append({"path": path, "rev": rev})
        else:
            conditions.append({"path": path, "missing": True})
    operations = []
    for change in changes:
        if not isinstance(change, (tuple, list)) or len(change) != 2:
            raise TypeError("each change must be a (path, value) pair")
        path, value = change
        check_text(path=path)
        if value is None:
            operations.append({"del": path})
        else:
            encoded = base64.b64encode(encode_value(value)).decode()
            operations.append({"set": path, "value_base64": encoded})
    body = {"if": conditions, "do": operations, "message": message}
    return Request("POST", "/v1/txn", body=json.dumps(body).encode())


def conditions_in(unchanged: Mapping[str, int] | None) -> list[tuple[str, int]]:
    if not isinstance(unchanged or {}, Mapping):
        raise TypeError("unchanged must be a mapping from paths to revs")
    return list((unchanged or {}).items())
