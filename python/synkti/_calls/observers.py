"""Notices when a call uses a part of its process that differs from the caller's. No observer changes what a call gets."""

from __future__ import annotations

import contextlib
import functools
import importlib
import os
import re
import sys
import types
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from .formats import Kind
from .libraries import LIBRARIES, Settings, changed_settings
from .pickling import uses_name
from .settings import modules_in

# A call that tries more names than this is searching, and does not depend on one of them.
MAX_VARIABLES = 200


def observe_inputs(is_own: Callable[[types.FrameType], bool], tell: Callable[[Kind, str], None]) -> None:
    """Lets the task's observer of inputs (packages/node-scripts/run/inputs.py) fail the calls instead of the task."""
    observer: Any = importlib.import_module("_synkti_inputs")
    missed: set[str] = set()

    def report(kind: str, name: str, _: types.FrameType) -> None:
        if name in missed or (kind == "variable" and len(missed) >= MAX_VARIABLES):
            return
        missed.add(name)
        if kind == "variable":
            return tell(Kind.MISSED_VARIABLE, name)
        path = observer.shown(name)
        tell(
            Kind.MISSED_SETTINGS,
            f"The call uses {path}, which exists here but was not sent.\n"
            "If it is an input, create the Executor with it or its folder in data=[...], and otherwise in without=[...].",
        )

    observer.is_own, observer.report, observer.sees_all = is_own, report, True


def observe_output(report: Callable[[], None]) -> None:
    """Patches stdout to call `report` once, at the first write."""
    stream: Any = sys.stdout

    def write(text: str) -> Any:
        if vars(stream).get("write") is write:
            del stream.write
            report()
        return type(stream).write(stream, text)

    stream.write = write


class CallCode:
    """The code that calls can run: functions of the script, and the project's modules that this process has imported."""

    def __init__(self, project: str) -> None:
        self._project = project
        self._module_count, self._sources = 0, ""

    def text(self, functions: Iterable[types.FunctionType]) -> str:
        """Returns the source of the modules, and the names in the functions."""
        return "\n".join([self._read_sources(), *(_names_in(one.__code__) for one in functions)])

    def uses(self, variable: str, functions: Iterable[types.FunctionType]) -> bool:
        """True if the code names a variable such as `config.RATE` anywhere but in its definition."""
        name = variable.rpartition(".")[2]
        mentions = re.findall(rf"\b{re.escape(name)}\b", self._read_sources())
        return len(mentions) != 1 or any(uses_name(one.__code__, name) for one in functions)

    def _read_sources(self) -> str:
        if self._module_count != len(sys.modules):
            self._module_count = len(sys.modules)
            self._sources = "\n".join(map(_source, modules_in(self._project).values()))
        return self._sources


class SettingsObserver:
    """Reports the caller's settings that this process lacks, unless its calls choose values of their own."""

    def __init__(self, callers: Settings, code: CallCode, tell: Callable[[Kind, str], None]) -> None:
        # The caller's settings that have been neither reported nor set here.
        self._open = {
            key: dict(values) for key, values in callers.items() if key != "time zone" or "TZ" not in os.environ
        }
        self._code, self._tell = code, tell

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Wraps the user's code, and forgets the settings that it changes."""
        before = changed_settings(self._open)
        yield
        after = changed_settings(self._open)
        for key, values in list(self._open.items()):
            old, new = before.get(key, {}), after.get(key, {})
            self._open[key] = {name: one for name, one in values.items() if old.get(name) == new.get(name) != one}
            if not self._open[key]:
                del self._open[key]

    def report(self, functions: Iterable[types.FunctionType]) -> None:
        """Reports the missing settings of the libraries that a call with these functions of the script has used."""
        lines: dict[tuple[Kind, str], list[str]] = {}
        for key in [key for key in self._open if LIBRARIES[key].is_used(lambda: self._code.text(functions))]:
            listed = (f"{name}: {value}" for name, value in self._open.pop(key).items())
            kind = Kind.MISSED_SETTINGS if LIBRARIES[key].changes_results else Kind.NOTE
            lines.setdefault((kind, LIBRARIES[key].advice), []).extend(listed)
        for (kind, advice), settings in lines.items():
            self._tell(
                kind, "\n  ".join(["These settings of your program do not reach the nodes:", *settings]) + f"\n{advice}"
            )


@functools.cache
def _source(path: str) -> str:
    """Returns the text of a `.py` file, or an empty string for any other or an unreadable file."""
    with contextlib.suppress(OSError):
        return Path(path).read_text(errors="replace") if path.endswith(".py") else ""
    return ""


@functools.lru_cache(maxsize=1024)
def _names_in(code: types.CodeType) -> str:
    """Returns the names that code and its inner functions use, separated by spaces."""
    inner = (_names_in(one) for one in code.co_consts if isinstance(one, types.CodeType))
    return " ".join([*code.co_names, *code.co_varnames, *inner])
