"""Lets a dict stand for a struct in each option. The build of the wheel applies this to the construct.

jsii converts a dict only if the option has exactly one struct as its type. In a list or a union, it hands the dict to
JavaScript, which drops each key with an underscore without a message.
"""

import collections.abc
import functools
import inspect
import typing
import warnings
from typing import Any


def accept_dicts(namespace: dict[str, Any]) -> None:
    """Wraps the constructor of each struct. Methods with keyword arguments call these constructors too."""
    for struct in [one for one in namespace.values() if _is_struct(one) and one.__module__ == namespace["__name__"]]:
        struct.__init__ = _converting(struct.__init__)


def _is_struct(value: Any) -> bool:
    return isinstance(value, type) and hasattr(value, "__jsii_name_mapping__")


def _converting(init: Any) -> Any:
    @functools.wraps(init)
    def converting(self: Any, **options: Any) -> None:
        init(self, **{name: _converted(init, name, value) for name, value in options.items()})

    return converting


def _converted(init: Any, name: str, value: Any) -> Any:
    if isinstance(value, (list, tuple)) and any(isinstance(entry, dict) for entry in value):
        return [_converted(init, name, entry) for entry in value]
    structs = _structs_of(init, name) if isinstance(value, dict) else []
    if not structs:
        return value
    # Without a match, the first struct reports what is missing.
    struct = next((one for one in structs if _required(one) <= _options(one, value).keys()), structs[0])
    names = _names(struct)
    for key in [key for key in value if key not in names]:
        warnings.warn(f"{name}: {key!r} is not an option of {struct.__name__}, so it has no effect.", stacklevel=2)
    return struct(**_options(struct, value))


@functools.cache
def _structs_of(init: Any, name: str) -> list[Any]:
    """Resolves only the type of this option, because the others would import their modules of the CDK."""

    def holder() -> None:
        pass

    holder.__annotations__ = {name: init.__annotations__.get(name, typing.Any)}
    return _structs_in(typing.get_type_hints(holder, init.__globals__)[name])


def _structs_in(hint: Any) -> list[Any]:
    if typing.get_origin(hint) in (typing.Union, collections.abc.Sequence):
        return [struct for part in typing.get_args(hint) for struct in _structs_in(part)]
    return [hint] if _is_struct(hint) else []


def _names(struct: Any) -> dict[str, str]:
    """Maps the names of Python, and those of JavaScript, to the former."""
    mapping = struct.__jsii_name_mapping__
    return {**{theirs: ours for ours, theirs in mapping.items()}, **{ours: ours for ours in mapping}}


def _options(struct: Any, value: dict[str, Any]) -> dict[str, Any]:
    names = _names(struct)
    return {names[key]: entry for key, entry in value.items() if key in names}


def _required(struct: Any) -> set[str]:
    parameters = inspect.signature(struct).parameters.values()
    return {one.name for one in parameters if one.default is inspect.Parameter.empty}
