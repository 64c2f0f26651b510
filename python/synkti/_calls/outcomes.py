"""Turns the record of a call into the result or the exception of its future."""

from __future__ import annotations

import contextlib
import io
import pickle
import traceback
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any

from .._errors import CallFailed, RemoteError
from .formats import Kind, Record, Segment, callers_class


@dataclass(slots=True)
class Call:
    """A submitted call that has no outcome yet."""

    # It counts the calls of an Executor from 0.
    position: int
    # Calls with the same text are expected to take equally long.
    function: str
    segments: list[Segment]
    classes: dict[str, type]
    # It is empty unless the work has a name.
    fingerprint: str
    future: Future[Any]
    # After the death of a whole task, its calls go into smaller batches.
    max_batch: int | None = None


class RemoteTraceback(Exception):
    """Shows the traceback on the node as the cause of an exception."""

    __module__ = "synkti"


class OutcomeUnpickler(pickle.Unpickler):
    def __init__(self, body: bytes, classes: dict[str, type]) -> None:
        super().__init__(io.BytesIO(body))
        self._classes = classes

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        return self._classes.__getitem__ if found is callers_class else found


def settle(call: Call, record: Record) -> None:
    if record.kind == Kind.DIED:
        call.future.set_exception(CallFailed(record.body().decode()))
    elif record.kind == Kind.RAISED:
        call.future.set_exception(_exception(record.body(), call.classes))
    else:
        try:
            value = OutcomeUnpickler(record.body(), call.classes).load()
        except Exception as error:
            call.future.set_exception(with_note(error, "The call has returned, but its result cannot be loaded here."))
        else:
            call.future.set_result(value)


def with_note(error: BaseException, text: str) -> BaseException:
    """Python 3.10 has no notes."""
    if text and hasattr(error, "add_note"):
        error.add_note(f"synkti: {text}")
    return error


def _exception(body: bytes, classes: dict[str, type]) -> BaseException:
    pickles, summary, text, advice, *_ = pickle.loads(body)
    rebuilt: list[BaseException] = []
    for one in pickles:
        with contextlib.suppress(Exception):
            rebuilt.append(_rebuild(OutcomeUnpickler(one, classes).load()))
    # A constructor that formats its message can have done so twice.
    faithful = [one for one in rebuilt if "".join(traceback.format_exception_only(one)).strip() == summary]
    error = [*faithful, *reversed(rebuilt), RemoteError(summary)][0]
    with contextlib.suppress(AttributeError):
        error.__cause__ = RemoteTraceback(text if hasattr(error, "add_note") else f"{text}\n{advice}")
        with_note(error, advice)
    return error


def _rebuild(form: BaseException | tuple[type[BaseException], tuple[Any, ...], dict[str, Any]]) -> BaseException:
    if isinstance(form, BaseException):
        return form
    cls, args, attributes = form
    error = cls.__new__(cls, *args)
    BaseException.__init__(error, *args)
    vars(error).update(attributes)
    return error
