"""Writes the result of a task, and the lines from which its node makes curves (agent/tasks/output/report-reader.ts)."""

from __future__ import annotations

import contextlib
import json
import os
import time
from pathlib import Path
from typing import Any

from ._ranks import rank
from .checkpoint import _is_in_batch, _replacing

# core/tasks/queue/reports/result-file.ts has the same limit.
_MAX_BYTES = 8 << 20
# The node has the file open, so it still reads the last lines of one that was deleted at this size.
_JOURNAL_BYTES = 8 << 20
_MAX_LINE = 64 << 10


def report(value: Any = None, /, **fields: Any) -> None:
    """Reports values of the current task, as in `synkti.report(step=100, loss=0.12)`.

    Pass either one JSON-serializable value or keyword arguments, which become a dict. NumPy and PyTorch values are
    converted automatically. The last report is the task's result. It can be up to 8 MiB, and appears in `Task.result`.

    Each numeric field also becomes a curve, over `step` if the report has one, and over time otherwise. You can watch
    the curves in `synkti ui` and `synkti tasks show` while the task runs, and read them with `Task.series`.

    Outside a task, the value is checked but not stored.
    """
    if fields and value is not None:
        raise TypeError("synkti.report takes either one value or keyword arguments, but not both.")
    text = json.dumps(fields or value, default=_plain)
    if len(text) > _MAX_BYTES:
        raise ValueError("The result exceeds the limit of 8 MiB. Write large data to a file instead.")
    if _is_in_batch():
        raise RuntimeError("Executor calls share a task, so they cannot use synkti.report. Return the value instead.")
    path = os.environ.get("SYNKTI_RESULT_FILE")
    if path:
        # The curves are not worth a failure of the program.
        with contextlib.suppress(OSError):
            _append(os.path.join(os.path.dirname(path), "reports"), text)
        with _replacing(Path(path)) as file:
            file.write(text.encode())


def _append(journal: str, text: str) -> None:
    if len(text) > _MAX_LINE:
        text = json.dumps(_numbers(json.loads(text)))
    own = rank() or ""
    line = f"{time.time_ns() // 1_000_000} {own if own.isdigit() and own != '0' else ''} {text}\n".encode()
    file = os.open(journal, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    try:
        written = os.write(file, line)
        # Of several processes, only the one whose line crosses the limit deletes the file.
        if os.lseek(file, 0, os.SEEK_CUR) % _JOURNAL_BYTES < written:
            os.unlink(journal)
    finally:
        os.close(file)


def _numbers(value: Any) -> Any:
    """Leaves out the texts and lists of a large report."""
    if isinstance(value, dict):
        return {name: _numbers(inner) for name, inner in value.items()}
    return value if isinstance(value, (int, float)) else None


def _plain(value: Any) -> Any:
    """Converts paths, and the numbers and arrays of NumPy, pandas, and PyTorch."""
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    raise TypeError(
        f"Cannot report a value of type {type(value).__name__} as JSON. Use numbers, strings, lists, and dicts."
    )
