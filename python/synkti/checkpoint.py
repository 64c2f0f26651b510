"""Save a task's progress so that it can resume after an interruption.

Outside a task, these functions store nothing. That way, a test run on your machine leaves no state behind for the tasks
that you submit later.
"""

from __future__ import annotations

import contextlib
import datetime
import enum
import functools
import hashlib
import os
import pickle
import shutil
import sys
import tempfile
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any, NoReturn

from . import _due, _guards, _snapshots, _values, _writers
from ._batches import Batches as Batches
from ._generators import GLOBAL

__all__ = ["load", "save", "due", "generators", "Batches", "load_folder", "save_folder"]

generators: Any = GLOBAL

# Checkpoints contain these names, so they never change.
_STATE = "state.pickle"
_FOLDER = "files-"
_DRAFT = ".synkti-draft-"
# If the checkpoint directory has this name, a save takes in the working directory around it.
_PRIVATE = ".synkti-checkpoint"

# This is false in a call of an Executor, whose exception reaches the caller as the outcome of its task.
_fails_task = True
_has_warned = False
_computations = {_STATE: _guards.Computation(), _FOLDER: _guards.Computation()}
# The kinds of state that this process has warned about.
_noted: set[str] = set()
# This exists once the process has asked whether a save is due.
_listener: _due.Listener | None = None


def load(default: Any = None, *, key: object = None) -> Any:
    """Returns the value that this task last saved, or `default` if it has not saved one yet.

    Models, optimizers, other objects with `state_dict`, tensors, and random generators in `default` are restored in
    place, and the result has those same objects. It raises `RuntimeError` if the saved state does not fit them.

    With `synkti run`, the task's files are as they were at that save, unless you have limited the checkpoint to one
    directory. Your script's global variables are not restored.

    It raises `RuntimeError` if a second computation of the task loads the state without a key, or if the shell's `>`
    or `tee` would empty a file of results whenever the task resumes.

    Args:
        key: Identifies one of several independent states, such as one per cross-validation fold. It can be a string,
            number, path, or date, or a tuple, list, or dict of those.
    """
    directory, name = _directory(), _name(_STATE, key)
    path = directory / name if directory is not None and (directory / name).exists() else None
    if path is not None and _writers.is_foreign(path):
        path = None
    _check_load(_STATE, key, path, "load(default, key=fold) and save(value, key=fold)")
    if directory is None:
        return default
    with _failing():
        return _value(directory, key).load(default, is_saved=path is not None, has_key=key is not None)


def save(value: Any, *, key: object = None) -> None:
    """Pickles `value` so that `load` returns it after an interruption. Pass the same `key` to both.

    The save is atomic: if it fails, the previous value is kept.

    It flushes Python's open files, and waits until the node has a snapshot of the task's files. Nothing that this process
    writes afterwards is in that snapshot. If saves are frequent, the node skips some, so that waiting costs about 10% of
    the program's time plus ten seconds. It uploads the latest snapshot periodically, and at an interruption or a failure.

    A save is no checkpoint while a file is incomplete, so commit transactions and close compressed files first.
    """
    directory = _directory()
    if directory is None:
        _name(_STATE, key)
        _warn_once(stacklevel=3)
    else:
        with _answering(), _failing():
            _value(directory, key).save(value, _facts(_STATE, key), _draft_prefix())
            _snapshot(directory)
    if key is None:
        _computations[_STATE].has_saved = True


def due() -> bool:
    """Returns `True` if it is time to call `save`, and takes microseconds. Outside a task, it returns `False`.

    That is so when the checkpoint interval has passed, and when the task is about to be interrupted or stopped. The node
    then waits for the save, and never skips it. Ranks get the same answer to their n-th call.
    """
    global _listener
    if _listener is None:
        if _directory() is None or _guards.is_onlooker():
            return False
        _listener = _due.Listener(_marker().parent)
    return _listener.is_due()


def load_folder(*, key: object = None) -> Path | None:
    """Returns the path of the last folder that `save_folder` completed with this `key`, or `None`.

    The result is also `None` if the folder came through `--results-from`, and another program saved it. The next
    `save_folder` with the same key deletes the folder.
    """
    path, name = _last_folder(key), _name(_FOLDER, key)
    record = path and path.with_name(_record_name(name))
    _check_load(_FOLDER, key, record, "load_folder(key=fold) and save_folder(key=fold)")
    return path


@contextlib.contextmanager
def save_folder(*, key: object = None) -> Iterator[Path]:
    """A context manager that provides an empty folder to write checkpoint files into.

    If the `with` block ends without an exception, the folder replaces the previous one with the same `key`.
    """
    directory, name = _directory(), _name(_FOLDER, key)
    if directory is None:
        _warn_once(stacklevel=4)
    with _answering(), tempfile.TemporaryDirectory(prefix=_draft_prefix(), dir=directory) as made:
        draft = Path(made)
        yield draft
        if directory is not None:
            earlier = _numbers(directory, name)
            draft.rename(directory / f"{name}{max(earlier, default=0) + 1}")
            for number in earlier:
                shutil.rmtree(directory / f"{name}{number}")
            record = _writers.record(_facts(_FOLDER, key))
            if record:
                with _replacing(directory / _record_name(name)) as file:
                    file.write(pickle.dumps(None) + record)
            _snapshot(directory)
        if key is None:
            _computations[_FOLDER].has_saved = True


def _last_folder(key: object) -> Path | None:
    directory, name = _directory(), _name(_FOLDER, key)
    numbers = [] if directory is None else _numbers(directory, name)
    if directory is None or not numbers or _writers.is_foreign(directory / _record_name(name)):
        return None
    return directory / f"{name}{max(numbers)}"


@contextlib.contextmanager
def _failing() -> Iterator[None]:
    try:
        yield
    except _values.Misfit as error:
        problem = str(error)
    else:
        return
    _fail(problem)


def _answering() -> contextlib.AbstractContextManager[None]:
    return contextlib.nullcontext() if _listener is None else _listener.saving()


def _value(directory: Path, key: object) -> _values.SavedValue:
    name = _name(_STATE, key)
    return _values.named(
        directory / name, _marker().parent, lambda rank: directory / _name(_STATE, ("synkti.rank", name, rank))
    )


def _name(kind: str, key: object) -> str:
    """Returns the file name for a kind of state, with a digest of the key if there is one."""
    if key is None:
        return f"synkti-{kind}"
    return f"synkti-{hashlib.sha256(_spelled(key).encode()).hexdigest()[:32]}-{kind}"


def _record_name(folder_name: str) -> str:
    """Returns the file that tells who has saved a folder. It is named like a state, so that all nodes pass it on as one."""
    return _name(_STATE, ("synkti.writer", folder_name))


def _spelled(key: Any) -> str:
    """Returns a key as a text that is the same in each process and release. The `repr` of most objects is not."""
    if key is None or type(key) in (bool, int, float, str, bytes):
        return ascii(key)
    if isinstance(key, enum.Enum):
        return f"{type(key).__name__}({_spelled(key.name or key.value)})"
    if isinstance(key, (datetime.date, datetime.time)):
        return key.isoformat()
    if isinstance(key, os.PathLike):
        return ascii(os.fspath(key))
    if isinstance(key, (tuple, list)):
        return f"({','.join(map(_spelled, key))})"
    if isinstance(key, (dict, set, frozenset)):
        return f"{{{','.join(sorted(map(_spelled, key.items() if isinstance(key, dict) else key)))}}}"
    if hasattr(key, "tolist"):
        return _spelled(key.tolist())
    raise TypeError(
        f"A checkpoint key cannot be of type {type(key).__name__}, because it could change after an interruption. "
        "Use a string, a number, or a tuple or dict of those."
    )


def _check_load(kind: str, key: object, record: Path | None, keyed_form: str) -> None:
    """Raises if a load would lead to a wrong result. Outside a task, where it cannot, this only prints a note.

    Args:
        record: The file that ends with the facts about the state that was found.
    """
    directory, computation = _directory(), _computations[kind]
    if directory is not None and _guards.is_onlooker():
        return
    facts = {} if record is None else _writers.read_facts(record)
    if directory is not None:
        _announce(_marker().parent)
        _check_output(directory)
        if record is not None:
            _guards.resume_output(_marker().parent, has_key=key is not None)
    if key is not None:
        return
    caller = sys._getframe(2)
    is_first = not computation.callers
    advice = (
        f"Give each computation its own key, as in {keyed_form}. "
        "To read a state again on purpose, pass the key that saved it. Then start a new run."
    )
    if computation.is_repeated((caller.f_code, caller.f_lasti), facts.get("loads")):
        problem = "synkti.checkpoint was loaded a second time without a key"
        if directory is not None:
            _fail(
                f"{problem}, so one computation could get the state of another.\n"
                "- If this load only reads what the program has just saved, use that value in its place. To finish without "
                f"repeating the saved work, add --continue {_continued_id()} to your command.\n"
                f"- Otherwise: {advice}"
            )
        if kind not in _noted:
            _noted.add(kind)
            print(f"synkti: {problem}. In a task, that is an error.\n  {advice}", file=sys.stderr, flush=True)
    elif is_first and directory is not None and not _guards.claim(_marker().parent, kind):
        _fail(f"Another process of this task has already loaded synkti.checkpoint without a key. {advice}")
    elif "turn" in facts and _guards.turn_of_loop() not in (None, facts["turn"]):
        _fail(f"Another turn of the shell's loop has saved synkti.checkpoint without a key. {advice}")


def _continued_id() -> str:
    """A sweep is continued as a whole."""
    task, index = os.environ["SYNKTI_TASK_ID"], os.environ.get("SYNKTI_ARRAY_INDEX")
    return task if index is None else task.rpartition("-")[0]


@functools.lru_cache(maxsize=None)
def _check_output(directory: Path) -> None:
    """Raises now if the command would empty a file of results at a resume, when the node would fail the task."""
    path = _guards.emptied_output(directory.parent if directory.name == _PRIVATE else directory)
    if path is not None:
        _fail(
            f"The command empties {path.name} whenever the task resumes, so its earlier lines would be lost. "
            "Use >> instead of >, or tee -a instead of tee."
        )


def _facts(kind: str, key: object) -> dict[str, Any]:
    """Returns what a later load has to know about this process."""
    facts: dict[str, Any] = {}
    if key is None and _computations[kind].callers:
        facts["loads"] = len(_computations[kind].callers)
    if key is None and _guards.turn_of_loop():
        facts["turn"] = _guards.turn_of_loop()
    return facts


def _fail(problem: str) -> NoReturn:
    """Raises, and tells the node to fail the task, because a shell or the program itself may ignore the exception."""
    if _fails_task:
        (_marker().parent / "problem").write_text(problem, encoding="utf-8", errors="replace")
    raise RuntimeError(problem)


def _forget_loads() -> None:
    """A forked child that loads a state is a computation of its own."""
    global _listener
    _computations.update({kind: _guards.Computation() for kind in _computations})
    _listener = None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_loads)


def _is_in_task() -> bool:
    return "SYNKTI_TASK_ID" in os.environ


def _is_in_batch() -> bool:
    return "SYNKTI_BATCH" in os.environ


def _directory() -> Path | None:
    """Returns the task's checkpoint directory, or None if there is none. Raises in a batch of Executor calls."""
    if _is_in_batch():
        raise RuntimeError("To give each call its own checkpoint, use synkti.Executor(checkpoint=True).")
    path = os.environ.get("SYNKTI_CHECKPOINT_DIR")
    return Path(path) if path and _is_in_task() else None


def _warn_once(stacklevel: int) -> None:
    """Warns once that nothing is saved, but only inside a task."""
    global _has_warned
    if _is_in_task() and not _has_warned:
        _has_warned = True
        text = "This task has no checkpoint directory, so nothing is saved. Submit it with --checkpoint ckpt."
        warnings.warn(text, RuntimeWarning, stacklevel=stacklevel)


def _numbers(directory: Path, name: str) -> list[int]:
    """Returns the sequence numbers of the saved folders with this name."""
    return [int(path.name[len(name) :]) for path in directory.glob(f"{name}*")]


def _draft_prefix() -> str:
    """Returns the prefix of temporary files, which differs between the executions of a task."""
    parts = [os.environ.get(f"SYNKTI_{name}", "") for name in ("TASK_ID", "RUN", "FENCING_TOKEN")]
    return f"{_DRAFT}{'.'.join(parts)}-"


@contextlib.contextmanager
def _replacing(path: Path) -> Iterator[IO[bytes]]:
    """Provides a temporary file, which atomically replaces `path` if the block ends without an exception."""
    draft = path.with_name(_draft_prefix() + os.urandom(4).hex())
    try:
        with draft.open("xb") as file:
            yield file
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)


def _marker() -> Path:
    return Path(os.environ["SYNKTI_CHECKPOINT_MARKER"])


@functools.lru_cache(maxsize=None)
def _announce(marker_folder: Path) -> None:
    """Tells the node that from now on, only the files at a save may become a checkpoint."""
    (marker_folder / "exact").touch()


def _snapshot(directory: Path) -> None:
    """Waits for the node's snapshot. A node that takes no requests gets the marker instead."""
    _delete_old_drafts(directory)
    _announce(_marker().parent)
    # From now on, no output is a repetition.
    (_marker().parent / "stdout-start").unlink(missing_ok=True)
    if not _snapshots.request(_marker().parent):
        _mark(directory)


def _mark(directory: Path) -> None:
    """Replaces the checkpoint marker."""
    _delete_old_drafts(directory)
    with _replacing(_marker()):
        pass


@functools.lru_cache(maxsize=None)
def _delete_old_drafts(directory: Path) -> None:
    """A restored checkpoint can have the half-written state of another process."""
    for draft in directory.glob(f"{_DRAFT}*"):
        if not draft.name.startswith(_draft_prefix()):
            shutil.rmtree(draft, ignore_errors=True)
            draft.unlink(missing_ok=True)
