"""Prints the public surface of the `sluice` package on PYTHONPATH: its names, members and parameters."""

import inspect
import re
import typing
from collections.abc import Callable, Iterator
from typing import Any

import sluice

#: Only the library constructs these classes.
PRIVATE_CONSTRUCTORS = {"Job", "Message"}
PUBLIC_DUNDERS = {"__enter__", "__exit__"}


def type_lines(path: str, hint: Any) -> Iterator[str]:
    """Yields the literal values and the dictionary keys that a type permits."""
    if typing.get_origin(hint) is typing.Literal:
        yield from (f"{path} = {value!r}" for value in typing.get_args(hint))
    elif typing.is_typeddict(hint):
        for key, inner in typing.get_type_hints(hint).items():
            yield f"{path}[{key}]"
            if key in hint.__optional_keys__:
                yield f"{path}[{key}] may be absent"
            yield from type_lines(f"{path}[{key}]", inner)
    else:
        for inner in typing.get_args(hint):
            yield from type_lines(path, inner)


def function_lines(path: str, function: Callable[..., object]) -> Iterator[str]:
    yield f"{path}() is {'async' if inspect.iscoroutinefunction(function) else 'sync'}"
    _self, *parameters = inspect.signature(function).parameters.values()
    for position, parameter in enumerate(parameters, start=1):
        at = f"{path}({parameter.name})"
        if parameter.kind is parameter.VAR_KEYWORD:
            yield f"{path}(**{parameter.annotation})"
        if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
            yield at
        if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.POSITIONAL_ONLY):
            yield f"{at} is argument {position}"
        if parameter.default is not parameter.empty:
            yield f"{at} may be absent"


def class_lines(name: str, exported: type) -> Iterator[str]:
    yield from (f"{name} extends {base.__name__}" for base in exported.__mro__[1:-1])
    members: set[str] = set()
    for owner in exported.__mro__:
        if owner.__module__.startswith("sluice."):
            members.update(vars(owner), re.findall(r"\bself\.(\w+)(?::.+)? = ", inspect.getsource(owner)))
    hints = typing.get_type_hints(exported)
    for member in members | hints.keys():
        value = getattr(exported, member, None)
        if member == "__init__" and name not in PRIVATE_CONSTRUCTORS and inspect.isfunction(value):
            yield from function_lines(name, value)
        elif member.startswith("_") and member not in PUBLIC_DUNDERS:
            continue
        elif inspect.isfunction(value):
            yield from function_lines(f"{name}.{member}", value)
        else:
            yield f"{name}.{member}"
            yield from type_lines(f"{name}.{member}", hints.get(member))


for name in sluice.__all__:
    exported = getattr(sluice, name)
    is_class = inspect.isclass(exported) and not typing.is_typeddict(exported)
    for line in (name, *(class_lines if is_class else type_lines)(name, exported)):
        print("python", line)
