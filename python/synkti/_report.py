"""Writes the result of a task."""

from __future__ import annotations

import atexit
import json
import os
from pathlib import Path
from typing import Any

from .checkpoint import _is_in_batch, _is_in_task, _replacing

# core/tasks/queue/reports/result-file.ts has the same limit.
_MAX_BYTES = 8 << 20


def report(value: Any = None, /, **fields: Any) -> None:
    """Sets the task's result to a JSON value, or to an object with these fields. The last call counts.

    Outside a task, it only checks the value.
    """
    if fields and value is not None:
        raise TypeError("synkti.report takes either one value or keywords.")
    text = json.dumps(fields or value, default=_plain)
    if len(text) > _MAX_BYTES:
        raise ValueError("A result can have at most 8 MiB. Write larger data to a file.")
    if _is_in_batch():
        raise RuntimeError("The calls of a batch share one task, so they cannot use synkti.report. Return the value.")
    path = os.environ.get("SYNKTI_RESULT_FILE")
    if path:
        with _replacing(Path(path)) as file:
            file.write(text.encode())
    elif _is_in_task():
        # A node before 0.7.0 takes the last line of the log.
        atexit.unregister(_print_last)
        atexit.register(_print_last, text)


def _print_last(text: str) -> None:
    print(f"\n{text}", flush=True)


def _plain(value: Any) -> Any:
    """Converts paths, and the numbers and arrays of NumPy, pandas, and PyTorch."""
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    raise TypeError(
        f"A result must be JSON, which has no {type(value).__name__}. Use numbers, texts, lists, and dicts."
    )
