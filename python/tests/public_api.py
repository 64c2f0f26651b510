"""Describes the public names of the package synkti on the PYTHONPATH. As a program, it prints them as JSON."""

import inspect
import json

import synkti


def public_api():
    api = dict(entry for name in synkti.__all__ for entry in describe(name, getattr(synkti, name)))
    # Only Synkti creates tasks.
    api.pop("Task.__init__", None)
    return api


def describe(path, value):
    if inspect.ismodule(value):
        for name in value.__all__:
            yield from describe(f"{path}.{name}", getattr(value, name))
    elif inspect.isclass(value):
        yield path, {"kind": "class", "bases": [base.__name__ for base in value.__mro__[1:]]}
        for name, member in inspect.getmembers(value):
            is_public = not name.startswith("_") or name in ("__init__", "__enter__", "__exit__")
            if is_public and (inspect.isfunction(member) or isinstance(member, property)):
                yield from describe(f"{path}.{name}", member)
    elif callable(value):
        # Python itself calls __exit__, so the names of its parameters do not matter.
        parameters = [] if path.endswith("__exit__") else inspect.signature(value).parameters.values()
        yield path, {"kind": "function", "parameters": dict(ways_to_pass(parameters)), "required": required(parameters)}
    else:
        yield path, {"kind": "value"}


def ways_to_pass(parameters):
    """Yields each position and keyword that a call can use, with the name and the default of its parameter."""
    for position, one in enumerate(parameters):
        found = {"default": repr(one.default)} if one.default is not one.empty else {}
        if one.kind is one.POSITIONAL_ONLY:
            yield f"position {position}", found
        elif one.kind is one.VAR_POSITIONAL:
            yield f"positions from {position}", {}
        elif one.kind is one.VAR_KEYWORD:
            yield "other keywords", {}
        else:
            yield f"keyword {one.name}", found
            if one.kind is one.POSITIONAL_OR_KEYWORD:
                yield f"position {position}", {**found, "name": one.name}


def required(parameters):
    return [
        f"keyword {one.name}" if one.kind is one.KEYWORD_ONLY else f"position {position}"
        for position, one in enumerate(parameters)
        if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)
    ]


if __name__ == "__main__":
    print(json.dumps(public_api()))
