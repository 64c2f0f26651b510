"""Saves the state from which a task continues after an interruption.

Outside a task, nothing is stored, so that a trial on your machine never seeds the tasks that you submit afterwards.
"""

from __future__ import annotations

import contextlib
import os
import pickle
import shutil
import tempfile
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Any

__all__ = ["load", "load_folder", "save", "save_folder"]

# Checkpoints contain these names, so they never change.
_STATE = "synkti-state.pickle"
_FOLDER = "synkti-files-"
_DRAFT = ".synkti-draft-"

# A call of an Executor gets cloudpickle's function here, because its classes have no module on the node.
_dump: Callable[[Any, IO[bytes]], None] = pickle.dump
_has_warned = False


def load(default: Any = None) -> Any:
    """Returns the value that the task saved last, or `default` if there is none."""
    directory = _directory()
    if directory is None or not (directory / _STATE).exists():
        return default
    with (directory / _STATE).open("rb") as file:
        return pickle.load(file)


def save(value: Any) -> None:
    """Pickles the value as the task's state. If that fails, the previous state stays."""
    directory = _directory()
    if directory is None:
        _warn_once(stacklevel=3)
        return
    with _replacing(directory / _STATE) as file:
        _dump(value, file)
    _mark(directory)


def load_folder() -> Path | None:
    """Returns the folder that `save_folder` completed last, or None. The next one deletes it."""
    directory = _directory()
    numbers = [] if directory is None else _numbers(directory)
    return directory / f"{_FOLDER}{max(numbers)}" if directory and numbers else None


@contextlib.contextmanager
def save_folder() -> Iterator[Path]:
    """Yields an empty folder, which becomes the task's state if the block ends without an exception."""
    directory = _directory()
    if directory is None:
        _warn_once(stacklevel=4)
    draft = Path(tempfile.mkdtemp(prefix=_draft_prefix(), dir=directory))
    try:
        yield draft
        if directory is not None:
            earlier = _numbers(directory)
            draft.rename(directory / f"{_FOLDER}{max(earlier, default=0) + 1}")
            for number in earlier:
                shutil.rmtree(directory / f"{_FOLDER}{number}")
            _mark(directory)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


def _is_in_task() -> bool:
    return "SYNKTI_TASK_ID" in os.environ


def _is_in_batch() -> bool:
    return "SYNKTI_BATCH" in os.environ


def _directory() -> Path | None:
    if _is_in_batch():
        raise RuntimeError("The calls of a batch would share one checkpoint. Use synkti.Executor(checkpoint=True).")
    path = os.environ.get("SYNKTI_CHECKPOINT_DIR")
    return Path(path) if path and _is_in_task() else None


def _warn_once(stacklevel: int) -> None:
    global _has_warned
    if _is_in_task() and not _has_warned:
        _has_warned = True
        text = "This task has no checkpoint directory, so nothing is saved. Submit it with --checkpoint ckpt."
        warnings.warn(text, RuntimeWarning, stacklevel=stacklevel)


def _numbers(directory: Path) -> list[int]:
    return [int(path.name[len(_FOLDER) :]) for path in directory.glob(f"{_FOLDER}*")]


def _draft_prefix() -> str:
    """Differs between the executions of a task."""
    parts = [os.environ.get(f"SYNKTI_{name}", "") for name in ("TASK_ID", "RUN", "FENCING_TOKEN")]
    return f"{_DRAFT}{'.'.join(parts)}-"


@contextlib.contextmanager
def _replacing(path: Path) -> Iterator[IO[bytes]]:
    draft = path.with_name(_draft_prefix() + os.urandom(4).hex())
    try:
        with draft.open("xb") as file:
            yield file
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)


def _mark(directory: Path) -> None:
    # A restored checkpoint can have the half-written state that followed its marker.
    for draft in directory.glob(f"{_DRAFT}*"):
        if not draft.name.startswith(_draft_prefix()):
            shutil.rmtree(draft, ignore_errors=True)
            draft.unlink(missing_ok=True)
    with _replacing(Path(os.environ["SYNKTI_CHECKPOINT_MARKER"])):
        pass
