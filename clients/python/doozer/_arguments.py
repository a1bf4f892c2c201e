"""Checks of arguments that would otherwise be misread, or fail obscurely."""

from __future__ import annotations

import inspect
import math
import re
import threading

from ._runtime import now


def check_text(**arguments: object) -> None:
    for name, value in arguments.items():
        if not isinstance(value, str):
            raise TypeError(f"{name} must be a str, not {type(value).__name__}")


def check_integer(name: str, value: object, least: int) -> None:
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError(f"{name} must be an int, not {type(value).__name__}")
    if value < least:
        raise ValueError(f"{name} is {value}: it must be at least {least}")


def check_seconds(name: str, value: object, least: float, most: float) -> None:
    if not isinstance(value, (int, float)) or isinstance(value, bool):
        kind = type(value).__name__
        raise TypeError(f"{name} must be a number of seconds, not {kind}")
    if not least <= value <= most:
        allowed = f"{least} to {most}" if most <= 3600 else f"at least {least}"
        raise ValueError(f"{name} is {value}: use {allowed} seconds")


def check_callback(on_change: object) -> None:
    if on_change is not None and not callable(on_change):
        raise TypeError(f"on_change must be a function, not {type(on_change).__name__}")
    if inspect.iscoroutinefunction(on_change):
        raise TypeError("on_change can't be a coroutine function: use watch()")


def checked_name(name: object) -> str:
    """Return the name of a lock or service as text. It may be a number or a UUID."""
    if name is None or isinstance(name, bytes):
        raise TypeError(f"name must be a str, not {type(name).__name__}")
    if name == "":
        raise ValueError("name can't be empty")
    return str(name)


def name_in_glob(name: object) -> str:
    """Like `checked_name`, for a name that no node checks."""
    text = checked_name(name)
    if re.search(r"[*?\[\]{}\\]", text):
        raise ValueError(f"name {text!r} can't contain any of *?[]{{}}\\")
    return text


def deadline_after(timeout: float | None) -> float:
    if timeout is None:
        return math.inf
    check_seconds("timeout", timeout, 0, math.inf)
    return now() + timeout if timeout < threading.TIMEOUT_MAX else math.inf
