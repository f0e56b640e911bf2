"""Prints what Python reports as the client's public API, as JSON by the dotted name of each item."""

import dis
import inspect
import json
import typing
from collections.abc import Callable, Iterator
from typing import Any

import sluice
import sluice.testing

#: Only the library constructs these classes.
PRIVATE_CONSTRUCTORS = {"Job", "JobData", "Message", "TestMessage"}
EXPORTS = {name: getattr(module, name) for module in (sluice, sluice.testing) for name in module.__all__}

Item = tuple[str, dict[str, Any]]


def describe(function: Callable[..., object]) -> dict[str, Any]:
    parameters = inspect.signature(function).parameters.values()
    return {
        "parameters": [
            one.name + ("" if one.default is one.empty else "?") for one in parameters if one.name != "self"
        ],
        "isAsync": inspect.iscoroutinefunction(function),
        "doc": function.__doc__,
    }


def members(name: str, exported: type) -> Iterator[Item]:
    """Omits what an exported base already has."""
    for owner in exported.__mro__:
        if not owner.__module__.startswith("sluice.") or (
            owner is not exported and owner in EXPORTS.values()
        ):
            break
        yield from ((f"{name}.{field}", {}) for field in inspect.get_annotations(owner))
        for member, value in vars(owner).items():
            if member == "__init__" and not hasattr(owner, "__dataclass_fields__"):
                stores = (one for one in dis.get_instructions(value) if one.opname == "STORE_ATTR")
                yield from ((f"{name}.{one.argval}", {}) for one in stores)
                if name not in PRIVATE_CONSTRUCTORS:
                    yield f"{name}()", describe(value)
            elif inspect.isfunction(value):
                yield f"{name}.{member}()", describe(value)
            else:
                yield f"{name}.{member}", {"doc": value.__doc__} if isinstance(value, property) else {}


def items() -> Iterator[Item]:
    for name, exported in EXPORTS.items():
        if inspect.isfunction(exported):
            yield f"{name}()", describe(exported)
        elif inspect.isclass(exported):
            # A dataclass without a docstring gets its signature as one.
            doc = exported.__doc__ or ""
            yield name, {} if doc.startswith(f"{name}(") else {"doc": doc}
            yield from members(name, exported)
        else:
            assert typing.get_origin(exported) is not None, name
            yield name, {}


print(json.dumps({path: item for path, item in items() if "._" not in path}))
