"""Stands for the caller's script, which does not run on the node.

A worker process has one dict of globals for the script, as the process of a pool has. Each call overwrites the variables
that it uses with their values at `submit`. Only what the initializer has set, and the caches of `functools`, last longer.

cloudpickle's pickles name the functions that rebuild definitions, so those names are stable. The loaders here put
functions of their own in their place.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import hashlib
import operator
import os
import pickle
import types
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import IO, Any, NamedTuple

from cloudpickle.cloudpickle import _DYNAMIC_CLASS_TRACKER_BY_ID

from .formats import NAMESPACE, cached
from .pickling import ScriptPickler, cell_contents, global_names, is_definition, is_reserved

_ABSENT = object()


class LoadedCall(NamedTuple):
    function: Callable[..., Any]
    args: list[Any]
    kwargs: dict[str, Any]
    # The caller knows its classes by these.
    tokens: dict[type, str]
    functions: list[types.FunctionType]


@dataclass
class Cache:
    wrapper: Any
    # The digest of the function and its globals for which the entries are valid.
    digest: bytes | None = None


class _Guard:
    """Stands for a cached function until its first use in a call, which may have changed its globals by then.

    A lasting wrapper would slow a recursive function down, and halve the depth that it can reach.
    """

    def __init__(self, cache: Cache, check: Callable[[Cache], None]) -> None:
        self._cache, self._check = cache, check
        self._is_set = self._swap(cache.wrapper, self)

    def _swap(self, old: object, new: object) -> bool:
        function = self._cache.wrapper.__wrapped__
        if is_there := function.__globals__.get(function.__name__) is old:
            function.__globals__[function.__name__] = new
        return is_there

    def remove(self) -> None:
        self._swap(self, self._cache.wrapper)
        self._is_set = False

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        if self._is_set:
            self._check(self._cache)
            self.remove()
        return self._cache.wrapper(*args, **kwargs)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cache.wrapper, name)

    def __reduce__(self) -> Any:
        return operator.getitem, ([self._cache.wrapper], 0)


class Script:
    def __init__(self, callers_folder: str, folder: str, note: Callable[[str], None] = print) -> None:
        self.module = types.ModuleType("__main__")
        self.namespaces: dict[int, dict[str, Any]] = {}
        # The names that the initializer has set, by the address of their namespace or class.
        self.kept: defaultdict[int, set[str]] = defaultdict(set)
        # Each call brings new copies of its functions, so the attributes that the initializer gave them are kept here.
        self.attributes: dict[types.CodeType, dict[str, Any]] = {}
        self.caches: dict[tuple[Any, ...], Cache] = {}
        # These belong to the call that was loaded last.
        self.used_caches: list[Cache] = []
        self.classes: set[type] = set()
        self.codes: dict[types.CodeType, int] = {}
        self._initializer: LoadedCall | None = None
        self._fillings: Counter[str] = Counter()
        self._callers_folder, self._folder, self._note = callers_folder, folder, note

    def load(self, file: IO[bytes]) -> LoadedCall:
        """Reads the pickles that packing.py has written."""
        loader = _CallLoader(file, self)
        (_, function), (count, names) = loader.load(), loader.load()
        args = [loader.load() for _ in range(count)]
        kwargs = {name: loader.load() for name in names}
        classes, functions = loader.load()
        self.classes = {*classes.values(), *(self._initializer.tokens if self._initializer else ())}
        self._define([*classes.values(), *functions])
        self._renew_caches(loader.cached_functions)
        tokens = {cls: token for token, cls in classes.items()}
        if self._initializer is not None:
            tokens = {**{cls: f"initializer {token}" for cls, token in self._initializer.tokens.items()}, **tokens}
        # The loader is part of a cycle, and must not keep the arguments alive after the call.
        loader.memo.clear()
        return LoadedCall(function, args, kwargs, tokens, functions)

    def _define(self, definitions: list[Any]) -> None:
        """Lets a call pickle the script's functions and classes, as a pool of its own does, and find files beside it."""
        for one in definitions:
            if one.__module__ == "__main__" and one.__qualname__.isidentifier():
                setattr(self.module, one.__qualname__, one)
            file = getattr(one, "__globals__", {}).get("__file__") or ""
            if file.startswith(self._callers_folder + os.sep) and not file.startswith(self._folder + os.sep):
                one.__globals__["__file__"] = self._folder + file.removeprefix(self._callers_folder)

    def _renew_caches(self, functions: dict[tuple[Any, ...], types.FunctionType]) -> None:
        # The model of an earlier definition must not stay in memory.
        names = {name for name, *_ in functions}
        self.caches = {key: one for key, one in self.caches.items() if key in functions or key[0] not in names}
        self.used_caches = [self.caches[key] for key in functions]
        for key, new in functions.items():
            old = self.caches[key].wrapper.__wrapped__
            for name in ("__defaults__", "__kwdefaults__", "__annotations__", "__dict__"):
                setattr(old, name, getattr(new, name))
            for ours, theirs in zip(old.__closure__ or (), new.__closure__ or ()):
                for content in cell_contents(theirs):
                    ours.cell_contents = content
        for cache in self.used_caches:
            self._check(cache)

    def _check(self, cache: Cache) -> None:
        digest = self.digest(cache.wrapper)
        if digest is None or digest != cache.digest:
            cache.wrapper.cache_clear()
        cache.digest = digest

    def initialize(self, call: LoadedCall) -> None:
        """Runs the initializer, and remembers which variables it has assigned or changed in place."""
        owners: list[Any] = [*self.namespaces.values(), *call.tokens, *call.functions]

        def variables() -> list[tuple[Any, str, Any]]:
            members = [(one, list((one if isinstance(one, dict) else vars(one)).items())) for one in owners]
            return [(one, name, value) for one, items in members for name, value in items if not is_reserved(name)]

        before = {(id(one), name): (value, self.digest(value, with_code=False)) for one, name, value in variables()}
        call.function(*call.args)
        for owner, name, value in variables():
            old, digest = before.get((id(owner), name), (_ABSENT, None))
            if value is old and self.digest(value, with_code=False) == digest:
                continue
            if isinstance(owner, types.FunctionType):
                self.attributes.setdefault(owner.__code__, {})[name] = value
            else:
                self.kept[id(owner)].add(name)
        function = getattr(call.function, "func", call.function)
        if isinstance(function, types.FunctionType):
            # It can have assigned the value that a variable had already.
            self.kept[id(function.__globals__)] |= global_names(function.__code__, "STORE_GLOBAL")
        for cache in self.used_caches:
            cache.digest = self.digest(cache.wrapper)
        self._initializer = call

    @contextlib.contextmanager
    def watching(self, call: LoadedCall) -> Iterator[None]:
        """Drops the caches whose globals the call changes, and tells the user when it loads something in vain."""
        misses = [(cache.wrapper.cache_info().misses, cache.digest) for cache in self.used_caches]
        empty = {
            name: one.__globals__
            for one in call.functions
            for name in global_names(one.__code__)
            if _is_empty(one.__globals__.get(name)) and name not in self.kept.get(id(one.__globals__), ())
        }
        guards = [_Guard(cache, self._check) for cache in self.used_caches if cache.wrapper.cache_info().currsize]
        yield
        for guard in guards:
            guard.remove()
        for cache, (count, digest) in zip(self.used_caches, misses):
            has_missed = cache.wrapper.cache_info().misses != count
            if cache.digest != digest or (has_missed and self.digest(cache.wrapper) != digest):
                # The next call gets the variables as they were, so the function has to change them again.
                cache.digest = None
                self._note_filling(f"the cache of {cache.wrapper.__wrapped__.__name__}, whose globals it changes,")
        for name, namespace in empty.items():
            if not _is_empty(namespace.get(name)):
                self._note_filling(f"the global variable {name}")

    def _note_filling(self, what: str) -> None:
        self._fillings[what] += 1
        if self._fillings[what] == 2:
            self._note(
                f"Each call fills {what} again, because it gets the script's variables as they were at submit.\n"
                "To load something once for each process, use an initializer, or return it from a function with functools.cache."
            )

    def digest(self, value: Any, with_code: bool = True) -> bytes | None:
        """Shows whether a value has changed within this process. It is None if the value cannot be pickled."""
        hasher = hashlib.sha256()
        file = types.SimpleNamespace(write=lambda data: hasher.update(pickle.PickleBuffer(data).raw()))
        try:
            _DigestPickler(file, self, with_code).dump(value)
        except Exception:
            return None
        return hasher.digest()

    def dump_state(self, value: Any, file: IO[bytes]) -> None:
        _StatePickler(file, self).dump(value)

    def load_state(self, file: IO[bytes]) -> Any:
        loader = _StateLoader(file, self)
        value = loader.load()
        loader.memo.clear()
        return value

    def without_kept(self, owner: object, variables: dict[str, Any]) -> dict[str, Any]:
        for name in self.kept.get(id(owner), ()):
            variables.pop(name, None)
        return variables


def _is_empty(value: object) -> bool:
    return value is None or (type(value) is dict and not value)


class _StatePickler(ScriptPickler):
    """Leaves out what the initializer has set, because the next process runs it again."""

    def __init__(self, file: Any, script: Script) -> None:
        super().__init__(file)
        self._script = script

    def namespace_token(self, namespace: dict[str, Any]) -> int | None:
        return next((token for token, one in self._script.namespaces.items() if one is namespace), None)

    def reducer_override(self, value: Any) -> Any:
        reduced = super().reducer_override(value)
        if is_definition(value, reduced):
            attributes, slots, *_ = reduced[2]
            if isinstance(value, type):
                self._script.without_kept(value, attributes)
            else:
                used = self._script.without_kept(value.__globals__, slots["__globals__"])
                used.update({name: one._cache.wrapper for name, one in used.items() if type(one) is _Guard})
                kept = self._script.attributes.get(value.__code__, {})
                own = {name: one for name, one in attributes.items() if name not in kept}
                return *reduced[:2], (own, slots), *reduced[3:]
        return reduced


class _DigestPickler(_StatePickler):
    def __init__(self, file: Any, script: Script, with_code: bool) -> None:
        super().__init__(file, script)
        self._with_code = with_code

    def persistent_id(self, value: Any) -> int | None:
        # A pickle would show which equal texts are one object, and that differs between two loads.
        if type(value) is str:
            return hash(value)
        if type(value) is types.CodeType:
            return self._script.codes.setdefault(value, len(self._script.codes))
        return None if self._with_code or not isinstance(value, (type, types.FunctionType)) else id(value)


class _Loader(pickle.Unpickler):
    """A method with the name of one of cloudpickle's functions takes its place, and gets it as its first argument."""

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

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        return self._cached if found is cached else found

    def _cached(self, function: Any, options: dict[str, Any], token: int) -> Any:
        if not isinstance(function, types.FunctionType):
            return cached(function, options)
        key = (function.__code__.co_name, token, function.__code__, id(function.__globals__), *options.values())
        self.cached_functions[key] = function
        if key not in self._script.caches:
            self._script.caches[key] = Cache(cached(function, options))
        return self._script.caches[key].wrapper

    def _make_function(self, make: Any, code: types.CodeType, namespace: dict[str, Any], *rest: Any) -> Any:
        token = namespace.get(NAMESPACE)
        return make(code, namespace if token is None else self._script.namespaces.setdefault(token, namespace), *rest)

    def _function_setstate(self, set_state: Any, function: types.FunctionType, state: Any) -> None:
        namespace, script = function.__globals__, self._script
        sent = script.without_kept(namespace, state[1]["__globals__"])
        # An earlier call can have created a variable that the caller lacks.
        for name in global_names(function.__code__).difference(sent, script.kept.get(id(namespace), ())):
            namespace.pop(name, None)
        set_state(function, state)
        vars(function).update(script.attributes.get(function.__code__, {}))

    def _class_setstate(self, set_state: Any, cls: type, state: Any) -> None:
        set_state(cls, (self._script.without_kept(cls, state[0]), state[1]))


class _StateLoader(_Loader):
    """A checkpoint has copies of the script's definitions and globals. Those of the running call take precedence."""

    def _make_function(self, make: Any, code: types.CodeType, namespace: dict[str, Any], *rest: Any) -> Any:
        live = self._script.namespaces
        # A checkpoint of 0.7.0 has only the name of the module.
        namesakes = (token for token, one in live.items() if one["__name__"] == namespace.get("__name__"))
        return make(code, live.get(namespace.get(NAMESPACE, next(namesakes, 0)), namespace), *rest)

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
