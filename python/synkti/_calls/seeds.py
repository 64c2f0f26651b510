"""Gives each call new random seeds, and fails a call that relies on the seed of the initializer."""

from __future__ import annotations

import contextlib
import functools
import os
import pickle
import struct
import sys
import types
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .pickling import uses_name
from .settings import modules_in

# Returns the arguments of `seed`, by module. Without an argument, the first two take several times as long as a trivial
# item of a chunk.
_SEEDS: dict[str, Callable[[], tuple[Any, ...]]] = {
    "random": lambda: (int.from_bytes(os.urandom(16), "little"),),
    "numpy.random": lambda: (struct.unpack("4I", os.urandom(16)),),
    "torch": tuple,
}
_SETTERS = ("seed", "manual_seed", "setstate", "set_state", "set_rng_state")


def _state(name: str) -> bytes:
    module = sys.modules[name]
    if name == "torch":
        return bytes(module.get_rng_state().tolist())
    return pickle.dumps(module.getstate() if name == "random" else module.get_state())


class Seeds:
    """A state does not tell a draw from a new seed, so this wraps the functions that set one."""

    def __init__(self, project: str) -> None:
        self._project = project
        self._wrappers: dict[Any, Any] = {}
        # The modules whose generators the initializer has seeded, and the running code.
        self._initial: set[str] = set()
        self._seeded: dict[str, bool] = {}
        self._states: dict[str, bytes] = {}

    @contextlib.contextmanager
    def initializing(self, functions: Iterable[types.FunctionType]) -> Iterator[None]:
        functions = list(functions)
        imported = self._watch(functions)
        yield
        # For a module that the initializer has imported, only the names in its code can tell.
        names = {name for name in _SEEDS.keys() - imported if name in sys.modules}
        codes = [one.__code__ for one in functions]
        if any(uses_name(code, name) for code in codes for name in _SETTERS):
            self._initial = {name for name in names if any(uses_name(code, name.split(".")[-1]) for code in codes)}
        self._initial |= {name for name, is_fixed in self._seeded.items() if is_fixed}
        self._watch(functions)

    def _watch(self, functions: list[types.FunctionType]) -> set[str]:
        imported = {name for name in _SEEDS if name in sys.modules}
        for name in imported:
            for setter in _SETTERS:
                real = getattr(sys.modules[name], setter, None)
                if real is not None and real not in self._wrappers and real not in self._wrappers.values():
                    self._wrappers[real] = self._wrap(name, real)
                    setattr(sys.modules[name], setter, self._wrappers[real])
        self.watch_names(one.__globals__ for one in functions)
        self.watch_names(vars(sys.modules[name]) for name in modules_in(self._project))
        return imported

    def _wrap(self, module: str, real: Any) -> Any:
        @functools.wraps(real)
        def setter(*args: Any, **kwargs: Any) -> Any:
            # Without a value, a seed only separates the processes of a pool, as the new seeds do too.
            self._seeded[module] = any(one is not None for one in (*args, *kwargs.values()))
            return real(*args, **kwargs)

        setter.__module__, setter.__qualname__ = module, real.__name__
        return setter

    def watch_names(self, namespaces: Iterable[dict[str, Any]]) -> None:
        """Also wraps the names of `from random import seed`."""
        for namespace in namespaces if self._wrappers else ():
            for name in _SETTERS:
                with contextlib.suppress(KeyError, TypeError):
                    namespace[name] = self._wrappers[namespace[name]]

    def reseed(self) -> None:
        """Gives the global generators new seeds, so that one call's seed does not decide the next call's numbers."""
        for name, arguments in _SEEDS.items():
            if seed := getattr(sys.modules.get(name), "seed", None):
                seed(*arguments())
        if self._initial:
            self._seeded, self._states = {}, {name: _state(name) for name in self._initial}

    def check(self) -> None:
        """Raises if the call has drawn from a generator that only the initializer has seeded."""
        for name, state in self._states.items():
            if name not in self._seeded and _state(name) != state:
                call = f"{name}.{'manual_seed' if name == 'torch' else 'seed'}(seed)"
                raise RuntimeError(
                    f"The call draws from {name}, which only the initializer has seeded. Calls can run in any process, "
                    "so each gets a new seed, and its numbers would not be those of a process pool.\n"
                    f"Pass a seed to each call, as in executor.map(function, items, range(len(items))), and start the "
                    f"function with {call}. If the numbers need not repeat, remove the seed from the initializer."
                )
