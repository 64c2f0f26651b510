"""The files between an Executor and its tasks. A later release can attach to named work, so fields may only be added.

N.synkti-pack    pieces of pickled calls, one after the other
N.synkti-wave    a Wave as compressed JSON
outcomes         records, each with a HEADER
"""

from __future__ import annotations

import enum
import functools
import json
import os
import struct
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple, TypedDict

FORMAT = 1
PACK = ".synkti-pack"
WAVE = ".synkti-wave"


class Segment(NamedTuple):
    pack: int
    offset: int
    size: int


# The position, the fingerprint, and the segments.
ListedCall = tuple[int, str, list[Segment]]


class ListedBatch(TypedDict):
    # The seconds after which the task gives its remaining calls back. With None, it runs them all.
    horizon: float | None
    calls: list[ListedCall]


class Wave(TypedDict):
    """The batches of one submission, by their indexes in the array."""

    format: int
    python: str
    # The caller's path of the project.
    project: str
    # The folders of the project that are on the caller's sys.path.
    paths: list[str]
    has_checkpoints: bool
    batches: dict[str, ListedBatch]


def write_wave(path: Path, wave: Wave) -> None:
    path.write_bytes(zlib.compress(json.dumps(wave).encode(), 1))


def read_wave(path: Path) -> Wave:
    wave: Wave = json.loads(zlib.decompress(path.read_bytes()))
    if wave["format"] != FORMAT:
        raise RuntimeError("A newer release of Synkti has submitted this work. Install that release.")
    return wave


class Kind(enum.IntEnum):
    """What the body of a record is."""

    # The pickled value.
    RETURNED = 1
    # A pickled tuple: the pickles from which the exception may be rebuilt, its last line, its traceback, and advice.
    RAISED = 2
    # A sentence about the end of the call's process.
    DIED = 3
    # Empty. The task will not start the call at this position, or a later one.
    RELEASED = 4
    # JSON with the versions of the installed `packages`, the imported `modules`, and their `settings`.
    IMPORTED = 5
    # A sentence for the user.
    NOTE = 6


OUTCOMES = (Kind.RETURNED, Kind.RAISED, Kind.DIED)
# The kind, the position, the seconds, and the size of the body.
HEADER = struct.Struct("<BQdQ")


class Record(NamedTuple):
    kind: int
    position: int
    seconds: float
    path: Path
    offset: int
    size: int

    def body(self) -> bytes:
        with self.path.open("rb") as file:
            file.seek(self.offset)
            return file.read(self.size)


def record_bytes(kind: Kind, position: int = 0, seconds: float = 0, body: bytes = b"") -> bytes:
    return HEADER.pack(kind, position, seconds, len(body)) + body


def read_records(path: Path) -> Iterator[Record]:
    with path.open("rb") as file:
        while header := file.read(HEADER.size):
            kind, position, seconds, size = HEADER.unpack(header)
            yield Record(kind, position, seconds, path, file.tell(), size)
            file.seek(size, os.SEEK_CUR)


def callers_class(token: str) -> type:
    """An outcome names this function for a class that came with its call. The caller puts its own class in its place."""
    raise LookupError(token)


def global_generator(module: str, name: str) -> object:
    """A call names this function for the hidden generator behind functions such as `random.random`."""
    return getattr(__import__(module, fromlist=[name]), name)


def register_all(function: Any, registry: dict[type, Any]) -> None:
    """A call names this function to complete a script's function with `functools.singledispatch`."""
    for cls, implementation in registry.items():
        function.register(cls, implementation)


def cached(function: Any, options: dict[str, Any]) -> object:
    """A call names this function for a script's function with `functools.cache`, which pickle could only name."""
    return functools.lru_cache(**options)(function)
