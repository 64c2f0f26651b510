"""Run Python functions and programs on EC2 Spot Instances.

Use `Executor` to run functions in parallel, and `submit` to run a whole program. Inside a running task, use
`checkpoint` to save progress and `report` to return a result. See docs/python.md and docs/python-reference.md.
"""

from __future__ import annotations

import importlib
import importlib.util
from typing import TYPE_CHECKING

from . import checkpoint as checkpoint
from ._report import report as report

if TYPE_CHECKING:
    from ._construct import *  # noqa: F403
    from ._errors import CallFailed as CallFailed
    from ._errors import RemoteError as RemoteError
    from ._errors import SynktiError as SynktiError
    from ._errors import TaskFailed as TaskFailed
    from ._errors import UsageError as UsageError
    from ._executor import Executor as Executor
    from ._tasks import Task as Task
    from ._tasks import submit as submit
    from ._tasks import task as task
else:
    # Names load on first use, so that `import synkti` starts neither Node.js nor the CDK. Tasks get this file too,
    # without the modules that submit work.
    _MODULES = {
        **dict.fromkeys(["CallFailed", "RemoteError", "SynktiError", "TaskFailed", "UsageError"], "_errors"),
        **dict.fromkeys(["Task", "submit", "task"], "_tasks"),
        "Executor": "_executor",
    }
    # The build of the wheels fills in the names of the construct.
    _CONSTRUCT = []

    def _has(module: str) -> bool:
        return importlib.util.find_spec(f"{__name__}.{module}") is not None

    def _only_outside_tasks(*args: object, **options: object) -> None:
        raise RuntimeError(
            "Cannot submit work from inside a task. Only synkti.checkpoint and synkti.report work there."
        )

    def __getattr__(name: str) -> object:
        if name in _MODULES and not _has(_MODULES[name]):
            # A module with `from synkti import Executor` must still load on the node, for the sake of its functions.
            return type(name, (), {"__init__": _only_outside_tasks})
        if name in _CONSTRUCT and not _has("_jsii"):
            raise ImportError(
                f"{name} is part of the CDK construct. To use it, uninstall synkti-light and install the full wheel."
            )
        if name not in _MODULES and name not in _CONSTRUCT:
            raise AttributeError(f"module 'synkti' has no attribute {name!r}")
        globals()[name] = getattr(importlib.import_module(f".{_MODULES.get(name, '_construct')}", __name__), name)
        return globals()[name]

    def __dir__() -> list[str]:
        return sorted({*__all__, *_API, *(name for name in globals() if name.startswith("__"))})

    _API = ["checkpoint", "report", *_MODULES]
    # Words such as `task` would replace the variables of an app that has `from synkti import *`.
    __all__ = _CONSTRUCT if _has("_jsii") else _API
    if _has("_joblib_hook"):
        importlib.import_module("._joblib_hook", __name__)
