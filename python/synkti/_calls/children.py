"""Lets the processes that a call starts with `spawn` or `forkserver` use the script's functions and classes.

multiprocessing sends those by name, and expects the new process to run the script. A node does not run it, so the
process loads the definitions from a file instead. A forked process has them already, and does not read the file.
"""

from __future__ import annotations

import operator
import os
import pickle
import sys
import tempfile
import threading
from multiprocessing.reduction import ForkingPickler
from typing import Any

from .script import Script

# multiprocessing imports one of these when it first starts such a process.
_STARTERS = ("multiprocessing.popen_spawn_posix", "multiprocessing.popen_forkserver")


def script_definition(name: str, path: str) -> Any:
    """Returns a function or class of the script in any process.

    If `__main__` lacks it, this first loads the script's definitions from the pickle at `path` into that module.
    """
    main = vars(sys.modules["__main__"])
    if name.partition(".")[0] not in main:
        with open(path, "rb") as file:
            for key, one in pickle.load(file).items():
                main.setdefault(key, one)
    return operator.attrgetter(name)(sys.modules["__main__"])


class Children:
    def __init__(self, script: Script, folder: str) -> None:
        self._script, self._folder = script, folder
        # A pool pickles its work in a thread.
        self._lock = threading.Lock()
        self._path = ""
        self._is_current = False

    def install(self) -> None:
        """Patches the pickler of multiprocessing, so that new processes can load the script's definitions."""
        ForkingPickler.reducer_override = lambda _, value: self._reduce(value)  # type: ignore[method-assign]
        os.register_at_fork(after_in_child=self._forget_lock)

    def start_call(self) -> None:
        self._is_current = False

    def _forget_lock(self) -> None:
        self._lock = threading.Lock()

    def _reduce(self, value: Any) -> Any:
        if not callable(value) or not any(name in sys.modules for name in _STARTERS):
            return NotImplemented
        try:
            name = value.__qualname__
            if value.__module__ == "__main__" and operator.attrgetter(name)(self._script.module) is value:
                return script_definition, (name, self._file())
        except Exception:
            # It is not a definition of the script, or cannot be pickled. Its name is enough for a forked process.
            pass
        return NotImplemented

    def _file(self) -> str:
        """Returns the path of a pickle with the script's definitions, which it writes at most once for each call."""
        with self._lock:
            if not self._is_current:
                definitions = {name: one for name, one in vars(self._script.module).items() if callable(one)}
                with tempfile.NamedTemporaryFile(dir=self._folder, prefix=".synkti-script-", delete=False) as file:
                    self._script.state_pickler(file).dump(definitions)
                # A pool can outlast a call, so the path stays the same.
                self._path = self._path or f"{file.name}.pickle"
                os.replace(file.name, self._path)
                self._is_current = True
            return self._path
