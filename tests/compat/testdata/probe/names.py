"""Prints what a program can use of the Python package in the directory that the argument names, one fact per line."""

import dis
import importlib
import inspect
import os
import pkgutil
import sys
import typing
from collections.abc import Callable, Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(sys.argv[1]))


def facts(name: str, value: object) -> Iterator[str]:
    yield name
    if typing.is_typeddict(value):
        yield from (f"{name}[{key}]" for key in value.__annotations__)
    elif inspect.isclass(value):
        yield from class_facts(name, value)
    elif inspect.isfunction(value):
        yield from call_facts(name, value)


def class_facts(name: str, cls: type) -> Iterator[str]:
    for base in cls.__mro__[1:]:
        if issubclass(base, BaseException | tuple):
            yield f"{name} is a {base.__name__}"
    members = set(dir(cls))
    for base in cls.__mro__:
        members.update(inspect.get_annotations(base), assigned_by(vars(base).get("__init__")))
    if cls.__name__ == "Lease":  # only the package creates these
        members.remove("__init__")
    for member in members:
        if not member.startswith("_") or member in ("__init__", "__call__", "__enter__", "__aenter__", "__iter__"):
            yield from facts(f"{name}.{member}", getattr(cls, member, None))
    yield from (f"{name} field {i} is {field}" for i, field in enumerate(getattr(cls, "_fields", ())))


def assigned_by(function: object) -> list[str]:
    """Return the attributes that a function sets."""
    return [i.argval for i in dis.get_instructions(function) if i.opname == "STORE_ATTR"] if inspect.isfunction(function) else []


def call_facts(name: str, function: Callable[..., object]) -> Iterator[str]:
    parameters = inspect.signature(function).parameters.values()
    required = [p.name for p in parameters if p.default is p.empty and p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)]
    yield f"{name} is {'async' if inspect.iscoroutinefunction(function) else 'plain'}"
    for i, p in enumerate(parameters):
        if p.kind is p.POSITIONAL_OR_KEYWORD:
            yield f"{name} argument {i} is {p.name}"
        if p.kind is p.VAR_KEYWORD:
            for options in typing.get_args(p.annotation):
                yield from (f"{name} takes {key}" for key in getattr(options, "__annotations__", ()))
        else:
            yield f"{name} takes {p.name}"
        if isinstance(p.default, int | float | str | None):
            yield f"{name} has the default {p.name}={p.default!r}"
    yield f"{name} requires {required}"


for module in ["leadership", *(f"leadership.{m.name}" for m in pkgutil.iter_modules([sys.argv[1]]) if not m.name.startswith("_"))]:
    loaded = importlib.import_module(module)
    for exported in loaded.__all__:
        print(*facts(f"{module}.{exported}", getattr(loaded, exported)), sep="\n")
