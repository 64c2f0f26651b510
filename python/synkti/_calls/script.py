"""Stands for the caller's script, which does not run on the node.

A worker process has one dict of globals for the script, as the process of a pool has. Each call overwrites the variables
that it uses with their values at `submit`. Only what the initializer has set or can reach (initial.py), and the
caches of `functools` (caches.py), last longer.

cloudpickle's pickles name the functions that rebuild definitions, so those names are stable. The loaders here put
functions of their own in their place.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import os
import pickle
import types
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator
from typing import IO, Any, NamedTuple

from cloudpickle.cloudpickle import _DYNAMIC_CLASS_TRACKER_BY_ID

from .caches import Cache, Caches
from .formats import NAMESPACE, cached, set_enum_state
from .initial import InitialObjects, named_functions
from .links import Objects, enum_namespaces, members, own_values, reach, replaced, set_own_values
from .pickling import global_names, is_reserved
from .snapshots import StatePickler, survey
from .stored import namespace_token
from .variables import ScriptVariables

_ABSENT, _EMPTY = object(), object()


class LoadedCall(NamedTuple):
    function: Callable[..., Any]
    args: list[Any]
    kwargs: dict[str, Any]
    # The token by which the caller knows each of its classes.
    tokens: dict[type, str]
    functions: list[types.FunctionType]
    # The objects that the initializer can reach too, by the numbers that the caller has given them.
    numbered: dict[int, Any]


class Script(ScriptVariables):
    def __init__(self, callers_folder: str, folder: str, note: Callable[[str], None] = print) -> None:
        super().__init__(note)
        self.caches = Caches(self)
        self._initializer: LoadedCall | None = None
        self._callers_folder, self._folder = callers_folder, folder

    def load(self, file: IO[bytes]) -> LoadedCall:
        """Unpickles a call that packing.py has written, and sets the script's globals and definitions that it uses."""
        loader = _CallLoader(file, self)
        (_, function), (count, names) = loader.load(), loader.load()
        args = [loader.load() for _ in range(count)]
        kwargs = {name: loader.load() for name in names}
        classes, functions, numbered, viewed = loader.load()
        self.initial.check_views(viewed, self._note)
        self.classes = {*classes.values(), *(self._initializer.tokens if self._initializer else ())}
        tokens = {cls: token for token, cls in classes.items()}
        if self._initializer is not None:
            tokens = {**{cls: f"initializer {token}" for cls, token in self._initializer.tokens.items()}, **tokens}
        call = LoadedCall(function, args, kwargs, tokens, functions, numbered)
        self.caches.copies = {id(one): one for one in loader.memo.copy().values()} if loader.cached_functions else {}
        # The loader is part of a cycle, and must not keep the arguments alive after the call.
        loader.memo.clear()
        if self._initializer is not None and numbered:
            call = self._link_to_initializer(call, loader)
        for one in loader.functions:
            vars(one).update(self.attributes.get(one.__code__, {}))
        self._define([*classes.values(), *call.functions])
        if held := self.caches.renew(loader.cached_functions) | self._earlier_texts(loader):
            parts: list[Any] = [call.function, call.args, call.kwargs, call.functions]
            self._link(held, loader, parts)
            call = LoadedCall(parts[0], parts[1], parts[2], tokens, parts[3], numbered)
            self._define(call.functions)
        return call

    def _link_to_initializer(self, call: LoadedCall, loader: _CallLoader) -> LoadedCall:
        earlier, disputed = self.initial.match(call.numbered)
        for owner, name in loader.variables.values() if disputed else ():
            if disputed.keys() & reach(members(owner).get(name)).keys():
                self._note(
                    f"Both the initializer and your program have changed {name}. Calls will see the initializer's version.\n"
                    "To send your change, pass it as an argument."
                )
        self._link(earlier, loader, [])

        def linked(one: Any) -> Any:
            # A pool sends functions by name, and all other arguments as copies.
            return earlier.get(id(one), one) if type(one) is types.FunctionType else one

        return call._replace(
            function=linked(call.function),
            args=list(map(linked, call.args)),
            kwargs={name: linked(one) for name, one in call.kwargs.items()},
            functions=list(map(linked, call.functions)),
        )

    def _link(self, earlier: Objects, loader: _CallLoader, parts: list[Any]) -> None:
        """Puts the earlier objects into the variables and functions that a call has brought, and into the parts."""
        variables = [(owner, name) for owner, name in loader.variables.values() if name in members(owner)]
        functions = [*loader.functions, *(self.caches.all[key].wrapper.__wrapped__ for key in loader.cached_functions)]
        root = [members(owner)[name] for owner, name in variables], list(map(own_values, functions)), parts
        # What lasts must not be rebuilt, even if it holds one of the copies.
        values, owned, parts[:] = replaced(root, earlier, self.initial.objects)
        for (owner, name), value in zip(variables, values):
            if isinstance(owner, dict):
                owner[name] = value
            elif vars(owner)[name] is not value:
                setattr(owner, name, value)
        for function, own in zip(functions, owned):
            set_own_values(function, own)

    def _earlier_texts(self, loader: _CallLoader) -> Objects:
        values = [members(owner).get(name) for owner, name in loader.variables.values()] if self.texts else []
        return {id(one): self.texts[one] for one in values if type(one) is str and self.texts.get(one, one) is not one}

    def _define(self, definitions: list[Any]) -> None:
        """Adds the script's functions and classes to `__main__`, and points their `__file__` at this node's project.

        A call can then pickle them, as a pool of its own does, and find files beside the script.
        """
        for one in definitions:
            if one.__module__ == "__main__" and one.__qualname__.isidentifier():
                setattr(self.module, one.__qualname__, one)
            file = getattr(one, "__globals__", {}).get("__file__") or ""
            if file.startswith(self._callers_folder + os.sep) and not file.startswith(self._folder + os.sep):
                one.__globals__["__file__"] = self._folder + file.removeprefix(self._callers_folder)

    def initialize(self, call: LoadedCall) -> None:
        """Runs the initializer, and remembers which variables it has assigned or changed in place."""
        owners: list[Any] = [*self.namespaces.values(), *call.tokens, *enum_namespaces(call.tokens), *call.functions]

        def variables() -> list[tuple[Any, str, Any]]:
            listed = [(one, list(members(one).items())) for one in owners]
            return [(one, name, value) for one, items in listed for name, value in items if not is_reserved(name)]

        before = {(id(one), name): (value, self.digest(value, with_code=False)) for one, name, value in variables()}
        self.initial = InitialObjects(call.numbered)
        call.function(*call.args)
        self.initial.find_changes()
        for owner, name, value in variables():
            old, digest = before.get((id(owner), name), (_ABSENT, None))
            if value is old and self.digest(value, with_code=False) == digest:
                continue
            if isinstance(owner, types.FunctionType):
                self.attributes.setdefault(owner.__code__, {})[name] = value
            else:
                self.kept[id(owner)].add(name)
        for function in named_functions(call.function):
            # It can have assigned the value that a variable had already.
            self.kept[id(function.__globals__)] |= global_names(function.__code__, "STORE_GLOBAL")
        self._initializer = call
        kept = [one for owner, name, one in self.variables() if name in self.kept.get(id(owner), ())]
        self.hold([*kept, *self.initial.objects.values()], set())
        for cache in self.caches.used:
            self.caches.examine(cache, has_missed=True)

    @contextlib.contextmanager
    def watching(self, call: LoadedCall) -> Iterator[None]:
        """Drops the caches whose globals the call changes, and tells the user about changes that will not last."""
        before = {
            name: (one.__globals__, _extent(one.__globals__.get(name)))
            for one in call.functions
            for name in global_names(one.__code__)
            if name not in self.kept.get(id(one.__globals__), ())
            and id(one.__globals__.get(name)) not in self.initial.objects
            and (type(one.__globals__.get(name)) not in (int, float) or _is_counter(one.__code__, name))
        }
        with self.caches.watching():
            yield
        for name, (namespace, extent) in before.items():
            if extent is _EMPTY and _extent(namespace.get(name)) is not _EMPTY:
                self.note_filling(f"the global variable {name}")
            elif extent is not None and extent != _extent(namespace.get(name)):
                self.note_change(name)

    def digest(self, value: Any, with_code: bool = True) -> bytes | None:
        """Returns a digest that shows changes of a value within this process, or None if it cannot be pickled."""
        return survey(self, value, with_code).digest

    def state_pickler(self, file: IO[bytes]) -> StatePickler:
        return StatePickler(file, self)

    def state_loader(self, file: IO[bytes]) -> pickle.Unpickler:
        return _StateLoader(file, self)


def _extent(value: Any) -> object:
    """Returns a cheap summary of a value, which changes if a call fills the variable, adds to it, or counts in it."""
    if value is None or (type(value) is dict and not value):
        return _EMPTY
    if type(value) in (int, float):
        return value.hex() if type(value) is float else value
    return len(value) if type(value) in (list, dict, set, defaultdict, Counter, deque) else None


def _is_counter(code: types.CodeType, name: str) -> bool:
    """True if the code both reads and assigns this global."""
    return name in global_names(code, "STORE_GLOBAL") and name in global_names(code, "LOAD_GLOBAL")


class _Loader(pickle.Unpickler):
    """An unpickler that replaces some of cloudpickle's functions.

    A method with the name of such a function takes its place, and gets the original as its first argument.
    """

    _REPLACED = ("_make_function", "_function_setstate", "_make_skeleton_class", "_class_setstate")

    def __init__(self, file: IO[bytes], script: Script) -> None:
        super().__init__(file)
        self._script = script

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        is_replaced = name in self._REPLACED and module.startswith("cloudpickle.")
        return functools.partial(getattr(self, name), found) if is_replaced else found

    def _make_skeleton_class(self, make: Any, *arguments: Any) -> Any:
        # cloudpickle would first create a second class, which `__subclasses__` and `__init_subclass__` would see.
        known = _DYNAMIC_CLASS_TRACKER_BY_ID.get(arguments[4])
        return make(*arguments) if known is None else known


class _CallLoader(_Loader):
    def __init__(self, file: IO[bytes], script: Script) -> None:
        super().__init__(file, script)
        self.cached_functions: dict[tuple[Any, ...], types.FunctionType] = {}
        self.functions: list[types.FunctionType] = []
        # The globals and class attributes that the call has set, with their namespace or class.
        self.variables: dict[tuple[int, str], tuple[Any, str]] = {}

    def _receive(self, owner: object, variables: dict[str, Any]) -> dict[str, Any]:
        for name in self._script.without_kept(owner, variables):
            self.variables[id(owner), name] = owner, name
        return variables

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        return self._cached if found is cached else self._set_enum_state if found is set_enum_state else found

    def persistent_load(self, value: Any) -> Any:
        """Returns the persistent ID itself, which `SortingPickler` has written in place of a set."""
        return value

    def _set_enum_state(self, cls: Any, state: Any) -> None:
        for name, attributes in state[3].items():
            self._receive(vars(cls[name]), attributes)
        set_enum_state(cls, state)

    def _cached(self, function: Any, options: dict[str, Any], token: int) -> Any:
        if not isinstance(function, types.FunctionType):
            return cached(function, options)
        key = (function.__code__.co_name, token, function.__code__, id(function.__globals__), *options.values())
        self.cached_functions[key] = function
        if key not in self._script.caches.all:
            self._script.caches.all[key] = Cache(cached(function, options))
        return self._script.caches.all[key].wrapper

    def _make_function(self, make: Any, code: types.CodeType, namespace: dict[str, Any], *rest: Any) -> Any:
        token = namespace.get(NAMESPACE)
        return make(code, namespace if token is None else self._script.namespaces.setdefault(token, namespace), *rest)

    def _function_setstate(self, set_state: Any, function: types.FunctionType, state: Any) -> None:
        namespace, script = function.__globals__, self._script
        sent = self._receive(namespace, state[1]["__globals__"])
        self.functions.append(function)
        # An earlier call can have created a variable that the caller lacks.
        for name in global_names(function.__code__).difference(sent, script.kept.get(id(namespace), ())):
            namespace.pop(name, None)
        set_state(function, state)

    def _class_setstate(self, set_state: Any, cls: type, state: Any) -> None:
        set_state(cls, (self._receive(cls, state[0]), state[1]))


class _StateLoader(_Loader):
    """Loads a checkpoint, which has copies of the script's definitions and globals.

    Those of the running call take precedence.
    """

    def _make_function(self, make: Any, code: types.CodeType, namespace: dict[str, Any], *rest: Any) -> Any:
        live = self._script.namespaces
        return make(code, live.get(namespace_token(namespace, NAMESPACE, live), namespace), *rest)

    def _function_setstate(self, set_state: Any, function: types.FunctionType, state: Any) -> None:
        saved = state[1]["__globals__"]
        state[1]["__globals__"] = {name: one for name, one in saved.items() if name not in function.__globals__}
        set_state(function, state)
        vars(function).update(self._script.attributes.get(function.__code__, {}))

    def _class_setstate(self, set_state: Any, cls: type, state: Any) -> None:
        attributes = state[0]
        if cls in self._script.classes:
            # Data of the class, such as a counter of its instances, is restored, unless it is also a global.
            namespaces = self._script.namespaces.values()
            shared = {id(one) for space in namespaces for one in space.values() if _is_mutable(one)}
            attributes = {
                name: one
                for name, one in attributes.items()
                if not (is_reserved(name) or hasattr(type(one), "__get__") or id(vars(cls).get(name)) in shared)
                and not issubclass(cls, enum.Enum)
            }
        set_state(cls, (attributes, state[1]))


def _is_mutable(value: object) -> bool:
    return not isinstance(value, (type(None), int, float, str, bytes, tuple, frozenset, enum.Enum, type))
