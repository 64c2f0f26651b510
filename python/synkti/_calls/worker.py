"""Runs calls on a node, in a child of the task's program."""

from __future__ import annotations

import contextlib
import faulthandler
import io
import json
import multiprocessing
import os
import pickle
import re
import select
import signal
import sys
import threading
import time
import traceback
import types
import warnings
from collections import deque
from collections.abc import Sequence
from multiprocessing.connection import Connection
from pathlib import Path
from typing import IO, Any

import cloudpickle

from .. import _state, checkpoint
from .children import Children
from .copies import ItemArguments
from .formats import ATOMS, Kind, ListedCall, Segment, Wave, callers_class, record_bytes
from .initial import named_functions
from .observers import CallCode, SettingsObserver, observe_inputs, observe_output
from .process import CALL_START, FILLS_CACHE, ITEM_START, Link
from .script import LoadedCall, Script
from .seeds import Seeds
from .settings import is_project_file, modules_in, settings_of, variables_of

# The most warnings that a task forwards. One whose text differs for each call would bury all others.
MAX_WARNINGS = 1000
_READS_ARGUMENTS = re.compile(r"\b(argv|parse_\w*args)\b")


class Worker:
    def __init__(
        self, connection: Connection, link: Link, wave: Wave, packs: dict[int, Path], items: IO[bytes]
    ) -> None:
        """Creates the worker. `items` is the file in which the running chunk's records outlast this process."""
        self._connection, self._link, self._wave, self._packs, self._items = connection, link, wave, packs, items
        self._project = os.path.abspath(wave["root"])
        self._script = Script(wave["project"], self._project, self._note)
        self._sending = threading.RLock()
        self._position = 0
        self._warnings: set[tuple[Any, ...]] = set()
        self._modules: set[str] = set()
        self._module_count = len(sys.modules)
        self._settings: dict[str, list[Any]] = {}
        self._has_run_chunk = False
        self._arguments = ItemArguments(self._note)
        self._seeds = Seeds(self._project)
        self._code = CallCode(self._project)
        self._observer = SettingsObserver(wave["settings"], self._code, self._tell)
        # The script's functions in the initializer and in the calls so far, by their code.
        self._functions: dict[types.CodeType, types.FunctionType] = {}
        self._checked_code = 0, 0
        self._children = Children(self._script, os.path.dirname(os.environ["SYNKTI_OUTPUT_DIR"]))

    def serve(self, calls: list[ListedCall], finished_items: int) -> None:
        """Starts one call for each permit. An earlier process can have finished some items of the first one."""
        self._prepare()
        with contextlib.suppress(ConnectionError):
            self._position = calls[0][0]
            if self._wave["initializer"] and not self._initialize():
                return
            self._send(Kind.READY)
            folder = os.getcwd()
            for position, _, segments, items in calls:
                if not self._wait_for_permit():
                    return
                self._position, started = position, time.monotonic()
                kind, body = self._run(segments, finished_items if items else None)
                self._link.status[CALL_START] = finished_items = 0
                os.chdir(folder)
                self._report_arguments()
                self._report_imports()
                self._send(kind, body, time.monotonic() - started)

    def _prepare(self) -> None:
        """Makes this process resemble the caller's, by changing `__main__`, `sys.path`, `sys.argv`, and the variables.

        It also installs the hooks for checkpoints, warnings, and output.
        """
        os.register_at_fork(after_in_child=self._connection.close)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        multiprocessing.set_start_method(None, force=True)
        faulthandler.enable()
        sys.path[:0] = [os.path.abspath(path) for path in self._wave["paths"]]
        sys.modules["__main__"] = self._script.module
        _state.new_pickler, _state.new_unpickler = self._script.state_pickler, self._script.state_loader
        checkpoint._fails_task = False
        self._print_warning, warnings.showwarning = warnings.showwarning, self._show_warning
        if not self._wave["has_checkpoints"]:
            os.environ["SYNKTI_BATCH"] = "1"
            del os.environ["SYNKTI_CHECKPOINT_DIR"], os.environ["SYNKTI_CHECKPOINT_MARKER"]
        # That folder has the outcomes.
        del os.environ["SYNKTI_OUTPUT_DIR"]
        self._children.install()
        sys.argv = [self._wave["program"].replace(self._wave["project"] + os.sep, self._project + os.sep)]
        sys.argv += self._wave["arguments"]
        observe_inputs(self._is_own, self._tell)
        observe_output(lambda: self._tell(Kind.PRINTED, ""))

    def _is_own(self, frame: types.FrameType) -> bool:
        """True if the frame runs the user's script or a module of the project."""
        is_script = any(frame.f_globals is one for one in self._script.namespaces.values())
        return is_script or is_project_file(frame.f_code.co_filename, self._project)

    def _wait_for_permit(self) -> bool:
        """Waits until the next call may start. Returns False if the task has closed the connection instead."""
        while (
            self._connection.fileno() not in select.select([self._connection.fileno(), self._link.permits], [], [])[0]
        ):
            if self._link.take_permit():
                return True
        return False

    def _initialize(self) -> bool:
        """Runs the initializer. Returns False, after reporting the error, if it fails."""
        try:
            call = self._load(self._wave["initializer"])
            before = dict(variables_of(self._modules))
            with self._observer.running(), self._seeds.initializing(named_functions(call.function)):
                self._script.initialize(call)
        except BaseException as error:
            self._send(
                Kind.BROKEN, f"{traceback_text(error)}\n{advice_for(error, '')}".strip().encode(errors="replace")
            )
            return False
        # What the initializer sets in a module is meant to differ from a fresh import.
        same = [(name, one) for name, one in variables_of(self._modules) if before.get(name) is one]
        after = settings_of(same, self._project, self._wave["compared"])
        self._settings = {name: one for name, one in self._settings.items() if after.get(name, [None])[0] == one[0]}
        self._modules.update(modules_in(self._project))
        return True

    def _load(self, segments: list[Segment]) -> LoadedCall:
        call = self._script.load(io.BufferedReader(SegmentReader(segments, self._packs)))
        self._children.start_call()
        self._seeds.watch_names(one.__globals__ for one in call.functions)
        self._functions.update((one.__code__, one) for one in call.functions)
        if len(sys.modules) != self._module_count:
            # The variables are read before the call, which may change them.
            new = modules_in(self._project).keys() - self._modules
            self._settings.update(settings_of(variables_of(sorted(new)), self._project, self._wave["compared"]))
            self._modules |= new
        return call

    def _run(self, segments: list[Segment], first_item: int | None) -> tuple[Kind, bytes]:
        """Loads and runs a call, or a chunk from `first_item` on. Returns the kind and the body of its record."""
        while True:
            try:
                call = self._load(segments)
            except BaseException as error:
                return Kind.RAISED, exception_bytes(error, {}, "The call cannot be unpickled on the node.")
            self._link.status[FILLS_CACHE] = float(bool(self._script.caches.used))
            self._link.status[CALL_START] = time.monotonic()
            with self._script.watching(call), self._observer.running():
                if first_item is None:
                    outcome = self._make(call, call.args)
                else:
                    first_item += self._run_items(call, call.args[0][first_item:])
                    outcome = Kind.CHUNK, b""
            self._observer.report(call.functions)
            if first_item is None or first_item == len(call.args[0]):
                return outcome

    def _run_items(self, call: LoadedCall, items: list[tuple[Any, ...]]) -> int:
        """Runs a chunk's items, and returns how many.

        It stops before one whose arguments an earlier item has changed.
        """
        shared = [call.function] if len(items) > 1 and not self._has_run_chunk else []
        before = self._script.digest(shared)
        self._arguments.begin(items)
        for count, sent in enumerate(items):
            if (args := self._arguments.take(sent, is_first=count == 0)) is None:
                return count
            kind, body = self._make(call, args)
            self._items.write(record_bytes(kind, body=body))
            self._items.flush()
        self._arguments.end()
        self._has_run_chunk |= bool(shared)
        if self._script.digest(shared) != before:
            self._note(
                "An item modified the function or the globals that it shares with the rest of its chunk.\n"
                "If each item needs its own copy, use chunksize=1."
            )
        return len(items)

    def _make(self, call: LoadedCall, args: Sequence[Any]) -> tuple[Kind, bytes]:
        """Calls the function with these arguments, and publishes the start time for the check of the time limit."""
        self._link.status[ITEM_START] = time.monotonic()
        outcome = run(call, args, self._seeds)
        self._link.status[ITEM_START] = 0
        return outcome

    def _report_arguments(self) -> None:
        """Lets a later program, which attaches with other arguments, see that the results can depend on these."""
        if self._checked_code != (size := (len(self._functions), len(sys.modules))):
            self._checked_code = size
            if _READS_ARGUMENTS.search(self._code.text(self._functions.values())):
                self._tell(Kind.ARGUMENTS, json.dumps(self._wave["arguments"]))

    def _report_imports(self) -> None:
        if len(sys.modules) != self._module_count:
            self._module_count = len(sys.modules)
            self._modules.update(modules_in(self._project))
            unused = [name for name in self._settings if not self._code.uses(name, self._functions.values())]
            self._send(Kind.IMPORTED, imports_json(self._modules, self._settings, unused))
            self._settings = {}

    def _show_warning(
        self, message: Any, category: type[Warning], filename: str, lineno: int, file: Any = None, line: Any = None
    ) -> None:
        self._print_warning(message, category, filename, lineno, file, line)
        key = (str(message), category.__name__, filename, lineno)
        if key in self._warnings or len(self._warnings) >= MAX_WARNINGS:
            return
        self._warnings.add(key)
        frames = (frame for frame, _ in traceback.walk_stack(sys._getframe()) if frame.f_code.co_filename == filename)
        found = {
            "message": key[0],
            "categories": [one.__name__ for one in category.__mro__],
            "module": next((str(frame.f_globals.get("__name__")) for frame in frames), ""),
            # Each task has the project in another folder.
            "file": filename.replace(self._project + os.sep, self._wave["project"] + os.sep),
            "line": lineno,
        }
        self._tell(Kind.WARNING, json.dumps(found))
        if len(self._warnings) == MAX_WARNINGS:
            self._note(f"A task issued {MAX_WARNINGS} different warnings. See its log for any others.")

    def _note(self, text: str) -> None:
        self._tell(Kind.NOTE, text)

    def _tell(self, kind: Kind, text: str) -> None:
        """Sends a record with a text, unless the connection is gone.

        The user's code leads here, also in a process that it has forked, or while the task stops.
        """
        if not self._connection.closed:
            with contextlib.suppress(OSError):
                self._send(kind, text.encode(errors="replace"))

    def _send(self, kind: Kind, body: bytes = b"", seconds: float = 0) -> None:
        with self._sending:
            self._connection.send_bytes(record_bytes(kind, self._position, seconds, body))


class SegmentReader(io.RawIOBase):
    def __init__(self, segments: list[Segment], packs: dict[int, Path]) -> None:
        self._segments, self._packs = deque(segments), packs

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self._segments:
            return 0
        pack, offset, size = self._segments.popleft()
        with open(self._packs[pack], "rb", buffering=0) as file:
            file.seek(offset)
            count = file.readinto(memoryview(buffer)[:size]) or 0
        if count < size:
            self._segments.appendleft(Segment(pack, offset + count, size - count))
        return count


def run(call: LoadedCall, args: Sequence[Any], seeds: Seeds) -> tuple[Kind, bytes]:
    """Calls the function with fresh random seeds, and returns the kind and the body of its record."""
    advice, tokens = "", call.tokens
    try:
        seeds.reseed()
        value = call.function(*args, **call.kwargs)
        seeds.check()
        advice = f"The call returned a value of type {type(value).__name__}, which cannot be pickled."
        return Kind.RETURNED, dumps(value, tokens)
    except BaseException as error:
        return Kind.RAISED, exception_bytes(error, tokens, advice)


class OutcomePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Pickles an outcome, in which it only names the caller's classes.

    Sent back whole, they would replace the methods of the originals with copies.
    """

    tokens: dict[type, str]

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, type) and value in self.tokens:
            return callers_class, (self.tokens[value],)
        return super().reducer_override(value)


def dumps(value: Any, tokens: dict[type, str]) -> bytes:
    """Pickles an outcome, with a token in place of each class that came from the caller."""
    if type(value) in ATOMS:
        return pickle.dumps(value, protocol=5)
    file = io.BytesIO()
    pickler = OutcomePickler(file, protocol=5)
    pickler.tokens = tokens
    pickler.dump(value)
    return file.getvalue()


def advice_for(error: BaseException, otherwise: str) -> str:
    """Returns advice on installing a missing module, or `otherwise` for any other error."""
    if not isinstance(error, ModuleNotFoundError):
        return otherwise
    return (
        f"{error.name} is not installed on the node. Add its package to your requirements or to packages=[...]. "
        "If it is your own module, put it in the project before creating the Executor, and do not ignore it."
    )


def traceback_text(error: BaseException) -> str:
    """Formats a traceback with the task's ID, and without Synkti's own frames at its start."""
    frames = error.__traceback__
    while frames is not None and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next
    text = "".join(traceback.format_exception(type(error), error, frames))
    return f"In the task {os.environ['SYNKTI_TASK_ID']}:\n{text}".rstrip()


def exception_bytes(error: BaseException, tokens: dict[type, str], advice: str) -> bytes:
    """Returns the body of a RAISED record: pickles of the exception, its last line, its traceback, and advice."""
    summary = "".join(traceback.format_exception_only(type(error), error)).strip()
    pickles = []
    # Pickle calls the constructor with `args`, which is wrong for most exceptions with a constructor of their own.
    for form in (error, (type(error), error.args, vars(error))):
        with contextlib.suppress(Exception):
            pickles.append(dumps(form, tokens))
    return pickle.dumps((pickles, summary, traceback_text(error), advice_for(error, advice)))


def imports_json(own: set[str], settings: dict[str, list[Any]], unused: list[str]) -> bytes:
    """Returns the body of a record of the kind IMPORTED.

    It reads versions from the names of folders, because `importlib.metadata` would take longer than most batches.
    """
    folders = [path.stem for entry in reversed(sys.path) for path in Path(entry).glob("*-*.dist-info")]
    modules = {name.partition(".")[0] for name in list(sys.modules)} - sys.stdlib_module_names - {"cloudpickle"}
    packages = dict(name.split("-", 1) for name in folders)
    found = {"packages": packages, "modules": sorted(modules), "own": sorted(own), "variables": settings}
    return json.dumps({**found, "unused": unused}).encode()
