"""Finds the parts of the value that a program passes to `load`: the objects that a resume restores in place.

A part is known by its path in that value, which is the same in each execution. Whatever the program creates later has no
path, and is pickled as usual.
"""

from __future__ import annotations

import collections
import functools
import hashlib
import pickle
import random
import sys
import types
import weakref
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from . import _generators, _tensors

# States contain these kinds, so they never change. A fixed part can't be pickled, and stays as the program has built it.
TENSOR, GENERATOR, STATEFUL, OBJECT, DICT, LIST, FIXED = "tensor generator stateful object dict list fixed".split()
ATOMS = frozenset([type(None), bool, int, float, complex, str, bytes])
_DICTS = (dict, collections.OrderedDict, collections.defaultdict)
# The attributes of these wrappers and loaders describe their process, such as the buckets of DDP.
_WRAPPERS = ("torch.nn.parallel.", "torch._dynamo.", "torch.distributed.", "torch.utils.data.dataloader", "synkti.")
_PICKLE_HOOKS = ("__new__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__")


class Part(NamedTuple):
    kind: str
    path: str
    # What a later save compares with: the simple attributes of an object, or the digest of a generator's state.
    initial: Any


class _Place(NamedTuple):
    """How to find an object again. A strong reference would keep the models of earlier keys in memory."""

    get: Callable[[], Any] | None
    # Lists and dicts allow no weak reference, so they are looked up in the object that held them.
    parent: str | None
    key: Any
    identity: int


class Parts:
    def __init__(self, found: dict[str, tuple[Part | None, Any, _Place]]) -> None:
        self.all = {path: part for path, (part, _, _) in found.items() if part is not None}
        self._places = {path: place for path, (_, _, place) in found.items()}
        stateful = {path: one for path, (part, one, _) in found.items() if part is not None and part.kind == STATEFUL}
        # The `state_dict` of a model covers the modules in it.
        inner = {id(child) for one in stateful.values() for child in _tensors.children_of(one)}
        self.outer = {path: _tensors.describe(one) for path, one in stateful.items() if id(one) not in inner}
        self._held = [
            place.get
            for path, place in self._places.items()
            if path in self.all and self.all[path].kind in (TENSOR, STATEFUL)
        ]

    def has(self, value: Any) -> bool:
        return any(get and get() is value for get in reversed(self._held))

    def identities(self) -> set[Any]:
        """Identifies the objects with a state, and the storages, that still exist."""
        alive = [(get, one) for get in self._held if get and (one := get()) is not None]
        self._held = [get for get, _ in alive]
        return {(_tensors.is_tensor(one) and _tensors.memory_of(one)) or id(one) for _, one in alive}

    def find_replaced(self, value: Any) -> str | None:
        """Returns the path of an object with a `state_dict` in whose place this value has a dict."""
        for path in self.outer:
            keys, place = [], self._places[path]
            while place.parent is not None:
                keys.append(place.key)
                place = self._places[place.parent]
            one = value
            for key in reversed(keys):
                one = dict(_children(one)).get(key) if isinstance(one, (tuple, list, dict)) else None
            if isinstance(one, dict) and not is_stateful(one):
                return path
        return None

    def find(self, value: Any) -> dict[str, Any]:
        """Returns the parts that still exist, by their paths."""
        found: dict[str | None, Any] = {None: [value]}
        held: dict[str | None, dict[Any, Any]] = {}
        for path, (get, parent, key, identity) in self._places.items():
            if get is None and parent not in held:
                held[parent] = dict(_children(found[parent])) if parent in found else {}
            one = held[parent].get(key) if get is None else get()
            if one is not None and (id(one) == identity or isinstance(one, tuple)):
                found[path] = one
        return {path: found[path] for path in self.all if path in found}


class _Visit(NamedTuple):
    value: Any
    path: str = "value"
    parent: str | None = None
    key: Any = 0
    # This is false below an object that pickle rebuilds, which may need its lists and dicts to be complete.
    is_kept: bool = True
    # Below an object with `state_dict`, that method answers for what can't be pickled.
    is_covered: bool = False


def find_parts(default: Any, can_pickle: Callable[[Any], bool]) -> Parts | None:
    """Returns `None` if the value has nothing that needs more than pickle."""
    found: dict[str, tuple[Part | None, Any, _Place]] = {}
    seen: set[int] = set()
    queue = collections.deque([_Visit(default)])
    while queue:
        value, path, parent, key, is_kept, is_covered = queue.popleft()
        if type(value) in ATOMS or id(value) in seen:
            continue
        seen.add(id(value))
        kind = _kind_of(value, can_pickle)
        if (kind in (DICT, LIST, OBJECT) and not is_kept) or (kind == FIXED and not (is_covered or is_code(value))):
            kind = None
        if kind is None and not _holds_parts(value):
            continue
        if kind == STATEFUL:
            _tensors.watch_gradients(value)
        place = _Place(
            None if kind in (DICT, LIST, None) or type(value) is types.SimpleNamespace else _reference(value),
            parent,
            key,
            id(value),
        )
        found[path] = (Part(kind, path, _initial(kind, value)) if kind else None, value, place)
        if kind not in (TENSOR, GENERATOR, FIXED):
            flags = (
                kind is not None or (is_kept and isinstance(value, (tuple, types.MethodType))),
                is_covered or kind == STATEFUL,
            )
            children = [(name, one) for name, one in _children(value) if type(one) not in ATOMS]
            queue.extend(_Visit(one, f"{path}[{name!r}]", path, name, *flags) for name, one in children)
    is_needed = any(part and part.kind in (TENSOR, GENERATOR, STATEFUL) for part, _, _ in found.values())
    return Parts(found) if is_needed else None


def is_code(value: Any) -> bool:
    return isinstance(value, (types.FunctionType, types.MethodType, types.ModuleType, functools.partial))


def is_stateful(value: Any) -> bool:
    return all(callable(getattr(type(value), name, None)) for name in ("state_dict", "load_state_dict"))


def is_wrapper(value: Any) -> bool:
    return is_stateful(value) and any(one.__module__.startswith(_WRAPPERS) for one in type(value).__mro__)


def attributes_of(value: Any) -> dict[str, Any]:
    """Returns the attributes of an object that a state keeps."""
    found = dict(getattr(value, "__dict__", {}))
    if is_wrapper(value):
        return {name: found[name] for name in ("training", "_modules") if name in found}
    for name in slots_of(type(value)):
        if hasattr(value, name):
            found[name] = getattr(value, name)
    return found


def items_of(value: Any) -> list[Any] | None:
    if isinstance(value, dict):
        return list(value.items())
    return list(value) if isinstance(value, (list, collections.deque)) else None


def set_items(container: Any, items: list[Any]) -> None:
    container.clear()
    (container.update if isinstance(container, dict) else container.extend)(
        dict(items) if isinstance(container, dict) else items
    )


def slots_of(cls: type) -> list[str]:
    owners = [one for one in cls.__mro__ if "__slots__" in vars(one)]
    return [name for one in owners for name, slot in vars(one).items() if type(slot) is types.MemberDescriptorType]


def digest_of(generator: Any) -> str:
    return hashlib.sha256(pickle.dumps(_generators.state_of(generator))).hexdigest()


def _kind_of(value: Any, can_pickle: Callable[[Any], bool]) -> str | None:
    cls = type(value)
    if cls in _DICTS or cls is list:
        return LIST if cls is list else DICT
    if _tensors.is_tensor(value):
        return TENSOR
    if isinstance(value, _generators.classes()) and not isinstance(value, random.SystemRandom):
        return GENERATOR
    if is_stateful(value):
        return STATEFUL
    if isinstance(value, (tuple, collections.deque)):
        return None
    if cls is types.SimpleNamespace:
        return OBJECT
    # A hook can be a method of an object that the value has nowhere else.
    if (
        cls is types.MethodType
        and _kind_of(value.__self__, can_pickle) in (OBJECT, STATEFUL)
        and _is_found_by_name(value)
    ):
        return None
    is_plain = all(getattr(cls, name, None) is getattr(object, name, None) for name in _PICKLE_HOOKS)
    # A library's object with threads or files in it belongs to its process as a whole.
    if is_plain and (is_users(cls.__module__) or can_pickle(value)):
        return OBJECT
    # An Executor would pickle a function as a copy, which has lost its ties to the program's variables.
    is_named = not isinstance(value, types.FunctionType) or "<" not in value.__qualname__
    return None if is_named and not is_plain and can_pickle(value) else FIXED


def _is_found_by_name(method: Any) -> bool:
    return getattr(type(method.__self__), getattr(method, "__name__", ""), None) is method.__func__


def is_users(module: Any) -> bool:
    """True if the module with this name is not an installed one."""
    path = getattr(sys.modules.get(module), "__file__", None) or ""
    return module == "__main__" or (path != "" and "-packages" not in path and "/lib/python" not in path)


def _holds_parts(value: Any) -> bool:
    containers = (tuple, list, dict, collections.deque, types.MethodType)
    return isinstance(value, containers) or (not isinstance(value, type) and is_users(type(value).__module__))


def _children(value: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, types.MethodType):
        return [("__self__", value.__self__)]
    if is_stateful(value) or not isinstance(value, (tuple, list, dict, collections.deque)):
        return attributes_of(value).items()
    if isinstance(value, dict):
        # Other keys can differ between executions, as the numbers of hooks do.
        return [(key if type(key) is str else index, one) for index, (key, one) in enumerate(value.items())]
    return enumerate(value)


def _initial(kind: str, value: Any) -> Any:
    if kind == GENERATOR:
        return None if value is _generators.GLOBAL else digest_of(value)
    if kind == TENSOR:
        return str(value.device)
    if kind not in (STATEFUL, OBJECT):
        return None
    return {name: one if is_simple(one) else ... for name, one in attributes_of(value).items()}


def is_simple(value: Any) -> bool:
    return type(value) in ATOMS or type(value).__name__ == "device"


def _reference(value: Any) -> Callable[[], Any]:
    try:
        return weakref.ref(value)
    except TypeError:
        return lambda: value
