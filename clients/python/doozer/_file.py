"""Files, and how values are encoded."""

from __future__ import annotations

import base64
import json
from dataclasses import dataclass, field
from typing import Any, Dict


@dataclass(frozen=True, eq=False)
class File:
    """A file as it was at one rev.

    `int(file)`, `float(file)`, `str(file)` and `bytes(file)` convert its value.
    A file is always true, even if it is empty. It equals the text or bytes of its
    value, and any other value that its JSON equals:

    >>> File("/mode", b"on", 1) == "on" and File("/limit", b"10", 1) == 10
    True
    """

    path: str
    value: bytes
    rev: int
    # The rev of the file's creation, and the number of its writes since then. Both are
    # 0 in the result of `update`.
    created: int = field(default=0, repr=False)
    version: int = field(default=0, repr=False)

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()

    def json(self) -> Any:
        """Return the value, parsed as JSON."""
        return json.loads(self.value)

    def __eq__(self, other: object) -> bool:
        if isinstance(other, File):
            same_change = (self.path, self.rev) == (other.path, other.rev)
            return same_change and self.value == other.value
        if isinstance(other, str):
            return self.value == other.encode(errors="surrogatepass")
        if isinstance(other, (bytes, bytearray, memoryview)):
            return self.value == other
        if not isinstance(other, (int, float, list, dict)):
            return NotImplemented
        try:
            return bool(self.json() == other)
        except ValueError:
            return False

    def __hash__(self) -> int:
        return hash(str(self))  # for `file in {"on", "yes"}`

    def __bytes__(self) -> bytes:
        return self.value

    def __str__(self) -> str:
        return self.value.decode(errors="backslashreplace")

    def __int__(self) -> int:
        return int(self.text)

    def __float__(self) -> float:
        return float(self.text)


class Files(Dict[str, File]):
    """Files by path, as they were at `rev`."""

    rev: int


def decode_file(item: dict[str, Any]) -> File:
    """Convert an element of a list or watch response."""
    if "value_base64" in item:
        value = base64.b64decode(item["value_base64"])
    else:
        value = item["value"].encode()
    created = item.get("created", 0)
    return File(item["path"], value, item["rev"], created, item.get("version", 0))


def encode_value(value: object) -> bytes:
    """Encode bytes and text unchanged, and anything else as JSON."""
    if value is None:
        raise TypeError("a value can't be None: use delete() to remove a file")
    if isinstance(value, (bytes, bytearray, memoryview, File)):
        return bytes(value)
    if isinstance(value, str):
        return value.encode()
    return json.dumps(value, ensure_ascii=False, allow_nan=False).encode()
