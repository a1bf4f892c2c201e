"""Prints the public API of the package, for test/release to compare with releases.

Each line is one thing that a program may rely on. A compatible change only adds lines.
"""

import inspect
import re
from typing import Any, Iterator

import doozer

# The special methods that programs use through syntax or built-in functions.
PROTOCOL = re.compile(r"__(a?(enter|exit|iter|next)|await|getitem|len|contains)__")


def calls(name: str, function: Any) -> Iterator[str]:
    """Yield the ways to call a function."""
    if inspect.iscoroutinefunction(function):
        name += " async"
    params = inspect.signature(function).parameters.values()
    keywords = [p for p in params if p.kind is p.KEYWORD_ONLY]
    required = [p.name + "=" for p in keywords if p.default is p.empty]
    given: list[str] = []
    for p in params:
        if p.default is not p.empty or p.kind in (p.VAR_POSITIONAL, p.VAR_KEYWORD):
            yield f"{name} accepts {p.name}"
            yield f"{name}({', '.join(given + required)})"
        if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD):
            given.append(p.name)
    yield f"{name}({', '.join(given + required)})"


def members(name: str, cls: type) -> Iterator[str]:
    """Yield the bases, attributes and methods of a class."""
    for base in cls.__mro__:
        ours = base.__module__.startswith("doozer")
        if not ours or base.__name__ in doozer.__all__:
            yield f"{name} is a {base.__name__}"
        if not ours:
            continue
        assigned = re.findall(r"self\.(\w+)(?:: .+)? = ", inspect.getsource(base))
        for member in [*vars(base), *vars(base).get("__annotations__", ()), *assigned]:
            if not member.startswith("_") or PROTOCOL.fullmatch(member):
                yield from describe(f"{name}.{member}", getattr(cls, member, None))


def describe(name: str, value: Any) -> Iterator[str]:
    """Yield the lines of a module, a class, a function or any other value."""
    yield name
    if inspect.ismodule(value):
        for member in value.__all__:
            yield from describe(f"{name}.{member}", getattr(value, member))
    elif inspect.isclass(value):
        yield from members(name, value)
        # Programs get instances of the other classes from the library.
        if value.__name__ in ("Client", "Node", "Ring", "LiveRing"):
            yield from calls(name, value)
    elif inspect.isfunction(value) or inspect.ismethod(value):
        yield from calls(name, value)


if __name__ == "__main__":
    print(*describe("doozer", doozer), sep="\n")
