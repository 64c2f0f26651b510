"""Registers the backend "synkti" as soon as the program has imported joblib.

joblib has no entry points for backends, and importing it here would load NumPy into each program and each CDK app.
"""

from __future__ import annotations

import importlib
import importlib.util
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any


def _register() -> None:
    # An old joblib must still work for programs that do not use the backend.
    if hasattr(sys.modules["joblib"], "parallel_config"):
        importlib.import_module("._joblib", __package__)


class _Finder:
    _is_searching = False

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if name != "joblib" or self._is_searching:
            return None
        self._is_searching = True
        try:
            spec = importlib.util.find_spec(name)
        finally:
            self._is_searching = False
        if spec is not None and spec.loader is not None:
            execute = spec.loader.exec_module

            def execute_and_register(module: ModuleType) -> None:
                execute(module)
                if module.__name__ == name:
                    _register()

            spec.loader.exec_module = execute_and_register  # type: ignore[method-assign]
        return spec


if "joblib" in sys.modules:
    _register()
else:
    sys.meta_path.insert(0, _Finder())
