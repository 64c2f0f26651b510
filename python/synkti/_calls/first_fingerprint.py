"""Tells whether two processes make the same call.

Their pickles cannot: the order of a set depends on the process, a class of a script gets a random ID, and equal texts are
written once or twice. So this follows the recipes that a pickle would follow, and leaves those differences out.
"""

from __future__ import annotations

import abc
import dis
import enum
import functools
import hashlib
import io
import pickle
import sys
import types
from collections.abc import Iterable, Iterator
from typing import Any, TypeVar

from .packing import CallPickler, is_dispatcher

# Python fills these in by itself, from the file's layout or at first use.
_DERIVED = {"__dict__", "__weakref__", "__slotnames__", "__firstlineno__", "__static_attributes__", "__doc__"}


def fingerprint(value: Any) -> str:
    return _Walk().digest(value).hex()[:24]


class _Walk:
    def __init__(self) -> None:
        self._pickler = CallPickler(io.BytesIO())
        # The object stays here so that no other one gets its address.
        self._digests: dict[int, tuple[Any, bytes]] = {}

    def digest(self, value: Any) -> bytes:
        kind = type(value)
        if value is None or kind in (bool, int, float, complex):
            return f"{hex(value) if kind is int else value};".encode()
        if id(value) not in self._digests:
            # A cycle ends at this entry.
            self._digests[id(value)] = (value, b"cycle;")
            hasher = hashlib.sha256()
            for part in self._parts(value):
                hasher.update(part)
            self._digests[id(value)] = (value, hasher.digest())
        return self._digests[id(value)][1]

    def _parts(self, value: Any) -> Iterable[bytes | memoryview]:
        kind = type(value)
        if kind is str:
            return b"str", value.encode(errors="surrogatepass")
        if kind in (bytes, bytearray, pickle.PickleBuffer):
            return b"bytes", pickle.PickleBuffer(value).raw()
        if kind in (list, tuple):
            return kind.__name__.encode(), *map(self.digest, value)
        if kind is dict:
            # The values are visited in a fixed order, which decides where their cycles end.
            entries = sorted(((self.digest(key), one) for key, one in value.items()), key=lambda entry: entry[0])
            return b"dict", *(key + self.digest(one) for key, one in entries)
        if isinstance(value, (set, frozenset)):
            return self.digest((kind, getattr(value, "__dict__", None))), *sorted(map(self.digest, value))
        return b"object", *map(self.digest, self._recipe(value))

    def _recipe(self, value: Any) -> Iterable[Any]:
        if isinstance(value, types.CodeType):
            counts = value.co_argcount, value.co_kwonlyargcount, getattr(value, "co_exceptiontable", b"")
            return value.co_code, value.co_consts, value.co_names, value.co_varnames, counts
        if isinstance(value, TypeVar):
            return (value.__name__,)
        torch = sys.modules.get("torch")
        if torch is not None and isinstance(value, torch.Tensor) and value.layout == torch.strided:
            # Its pickle has the address of its memory. Only a fresh copy is certain to have its bytes in order.
            flat = torch.empty(value.numel(), dtype=value.dtype, device="cpu").copy_(value.detach().reshape(-1))
            content = flat.view(torch.uint8).numpy()
            return str(value.dtype), tuple(value.shape), value.requires_grad, content
        if type(value) is getattr(sys.modules.get("pandas"), "DataFrame", None):
            # Its pickle shows which columns happen to share a block of memory.
            return value.index, value.columns, value.attrs, [column.array.copy() for _, column in value.items()]
        reduced = self._pickler.reducer_override(value)
        if isinstance(value, (type, types.FunctionType)):
            if reduced is NotImplemented or value.__module__ == "builtins":
                return value.__module__, value.__qualname__
            if is_dispatcher(value):
                return (dict(vars(value)["registry"]),)
            return _class_recipe(value) if isinstance(value, type) else _function_recipe(value)
        if reduced is NotImplemented:
            reducer = self._pickler.dispatch_table.get(type(value))
            reduced = reducer(value) if reducer else value.__reduce_ex__(5)
        if isinstance(reduced, str):
            return getattr(value, "__module__", None), reduced
        return [list(part) if at > 2 and isinstance(part, Iterator) else part for at, part in enumerate(reduced)]


def _class_recipe(cls: type) -> Iterable[Any]:
    # ABCs and Pydantic keep caches in their classes, which contain addresses.
    members = {
        name: member
        for name, member in vars(cls).items()
        if name not in _DERIVED and not (isinstance(cls, abc.ABCMeta) and name.startswith(("_abc_", "__pydantic_")))
    }
    if issubclass(cls, enum.Enum):
        members = {name: one for name, one in members.items() if isinstance(one, (types.FunctionType, property))}
        members.update({name: one.value for name, one in cls.__members__.items()})
    return cls.__qualname__, cls.__bases__, members


def _function_recipe(function: types.FunctionType) -> Iterable[Any]:
    used = {
        name: function.__globals__[name] for name in _global_names(function.__code__) if name in function.__globals__
    }
    cells = [_contents(cell) for cell in function.__closure__ or ()]
    return function.__code__, function.__defaults__, function.__kwdefaults__, vars(function), cells, used


@functools.lru_cache(maxsize=1024)
def _global_names(code: types.CodeType) -> frozenset[str]:
    own = (one.argval for one in dis.get_instructions(code) if one.opname.endswith("_GLOBAL"))
    return frozenset(own).union(*(_global_names(one) for one in code.co_consts if isinstance(one, types.CodeType)))


def _contents(cell: types.CellType) -> tuple[Any, ...]:
    try:
        return (cell.cell_contents,)
    except ValueError:
        return ()
