"""Runs calls on a node, in a child of the task's program."""

from __future__ import annotations

import contextlib
import faulthandler
import io
import json
import multiprocessing
import os
import pickle
import signal
import sys
import time
import traceback
import types
from collections import deque
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import cloudpickle

from .. import checkpoint
from .formats import Kind, ListedCall, Segment, Wave, callers_class, record_bytes
from .settings import modules_in, settings_of


def serve(
    connection: Connection, parents_end: Connection, wave: Wave, packs: dict[int, Path], calls: list[ListedCall]
) -> None:
    """Starts one call for each message."""
    parents_end.close()
    os.register_at_fork(after_in_child=connection.close)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    multiprocessing.set_start_method(None, force=True)
    faulthandler.enable()
    sys.path[:0] = [os.path.abspath(path) for path in wave["paths"]]
    checkpoint._dump = cloudpickle.dump
    if not wave["has_checkpoints"]:
        os.environ["SYNKTI_BATCH"] = "1"
        del os.environ["SYNKTI_CHECKPOINT_DIR"], os.environ["SYNKTI_CHECKPOINT_MARKER"]
    # That folder has the outcomes.
    del os.environ["SYNKTI_OUTPUT_DIR"]
    folder, module_count = os.getcwd(), len(sys.modules)
    script = Script(wave["project"], folder)
    sys.modules["__main__"] = script.module
    with contextlib.suppress(EOFError, ConnectionError):
        for position, _, segments in calls:
            connection.recv_bytes()
            started = time.monotonic()
            kind, body = run(io.BufferedReader(SegmentReader(segments, packs)), script)
            os.chdir(folder)
            if len(sys.modules) != module_count:
                module_count = len(sys.modules)
                connection.send_bytes(record_bytes(Kind.IMPORTED, body=imports_json(script.settings)))
            connection.send_bytes(record_bytes(kind, position, time.monotonic() - started, body))


class Script:
    """Stands for the caller's script, which does not run on the node."""

    def __init__(self, callers_folder: str, folder: str) -> None:
        self.module = types.ModuleType("__main__")
        # These are read before the first call, which may change them.
        self.settings: dict[str, int] | None = None
        self._callers_folder, self._folder = callers_folder, folder

    def define(self, definitions: list[Any]) -> None:
        """Lets a call pickle the script's functions and classes, as a pool of its own does, and find files beside it."""
        if self.settings is None:
            self.settings = settings_of(modules_in(self._folder))
        for one in definitions:
            if one.__module__ == "__main__" and one.__qualname__.isidentifier():
                setattr(self.module, one.__qualname__, one)
            file = getattr(one, "__globals__", {}).get("__file__") or ""
            if file.startswith(self._callers_folder + os.sep):
                one.__globals__["__file__"] = self._folder + file.removeprefix(self._callers_folder)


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


def run(file: io.BufferedReader[SegmentReader], script: Script) -> tuple[Kind, bytes]:
    """Reads the pickles that packing.py has written, and makes the call."""
    tokens: dict[type, str] = {}
    advice = "The call cannot be loaded on the node."
    try:
        load = pickle.Unpickler(file).load
        function, (count, names) = load(), load()
        args = [load() for _ in range(count)]
        kwargs = {name: load() for name in names}
        classes, functions = load()
        tokens = {cls: token for token, cls in classes.items()}
        script.define([*tokens, *functions])
        reseed()
        advice = ""
        value = function(*args, **kwargs)
        advice = f"The call has returned a {type(value).__name__}, which cannot be pickled."
        return Kind.RETURNED, dumps(value, tokens)
    except BaseException as error:
        return Kind.RAISED, exception_bytes(error, tokens, advice)


def reseed() -> None:
    """A call that sets a seed must not decide the numbers of the next one."""
    for name in ("random", "numpy.random", "torch"):
        if seed := getattr(sys.modules.get(name), "seed", None):
            seed()


class OutcomePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Only names the caller's classes. Sent back whole, they would replace the methods of the originals with copies."""

    tokens: dict[type, str]

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, type) and value in self.tokens:
            return callers_class, (self.tokens[value],)
        return super().reducer_override(value)


def dumps(value: Any, tokens: dict[type, str]) -> bytes:
    file = io.BytesIO()
    pickler = OutcomePickler(file, protocol=5)
    pickler.tokens = tokens
    pickler.dump(value)
    return file.getvalue()


def exception_bytes(error: BaseException, tokens: dict[type, str], advice: str) -> bytes:
    if isinstance(error, ModuleNotFoundError):
        advice = (
            f"The node lacks the module {error.name}. Add its package to the project's requirements or to "
            "packages=[...]. A module of your own must be in the project's folder, and not be ignored."
        )
    frames = error.__traceback__.tb_next if error.__traceback__ else None
    text = "".join(traceback.format_exception(type(error), error, frames))
    summary = "".join(traceback.format_exception_only(type(error), error)).strip()
    pickles = []
    # Pickle calls the constructor with `args`, which is wrong for most exceptions with a constructor of their own.
    for form in (error, (type(error), error.args, vars(error))):
        with contextlib.suppress(Exception):
            pickles.append(dumps(form, tokens))
    where = f"In the task {os.environ['SYNKTI_TASK_ID']}:"
    return pickle.dumps((pickles, summary, f"{where}\n{text}".rstrip(), advice))


def imports_json(settings: dict[str, int] | None) -> bytes:
    """Reads versions from the names of folders, because `importlib.metadata` would take longer than most batches."""
    folders = [path.stem for entry in reversed(sys.path) for path in Path(entry).glob("*-*.dist-info")]
    modules = {name.partition(".")[0] for name in list(sys.modules)} - sys.stdlib_module_names - {"cloudpickle"}
    return json.dumps(
        {"packages": dict(name.split("-", 1) for name in folders), "modules": sorted(modules), "settings": settings}
    ).encode()
