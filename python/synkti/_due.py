"""Finds out whether the node wants a save. agent/tasks/checkpoint/due.ts describes the rounds, and the files of both sides.

Ranks must get the same answer to their n-th call. They can't ask each other, because some may never call. So the first
rank that reaches a call decides, and writes its answer into a file that the others read.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import struct
import time
from collections.abc import Iterator
from pathlib import Path

from . import _ranks

# The highest call of any rank, the first and the last one that got `True`, and the last round that any rank has answered.
_TABLE = struct.Struct("4q")
# A node without rounds gets a save this often. It is the plain run of a rehearsal, or has the previous release.
_ROUND_S = 30


class Listener:
    """The calls of `due` in one process."""

    def __init__(self, folder: Path) -> None:
        self._rounds = os.open(folder / "due", os.O_RDONLY) if (folder / "due").exists() else None
        self._table = _ranks.open_shared(folder, "calls") if _ranks.rank() is not None else None
        self._calls = self._answered = 0
        self._path, self._pid = folder / f"asks-{os.getpid()}", os.getpid()
        self._file = os.open(self._path, os.O_WRONLY | os.O_CREAT, 0o644)
        self._tell(0)
        atexit.register(self._leave)

    def is_due(self) -> bool:
        if self._table is None:
            return self._round() > self._answered
        self._calls += 1
        with _ranks.Locked(self._table):
            highest, first, last, answered = self._read_table(self._table)
            if self._calls > highest:
                if self._round() > answered:
                    first, last = (first if last == highest else self._calls), self._calls
                os.pwrite(self._table, _TABLE.pack(self._calls, first, last, answered), 0)
        # This rank has left the save to another one.
        if self._calls > last and answered > self._answered:
            self._tell(answered)
        return first <= self._calls <= last

    @contextlib.contextmanager
    def saving(self) -> Iterator[None]:
        """Keeps the node waiting during the block, which answers the open round."""
        answered = max(self._round(), self._answered)
        os.pwrite(self._file, b"saving".ljust(16), 0)
        if self._table is not None:
            with _ranks.Locked(self._table):
                *calls, earlier = self._read_table(self._table)
                os.pwrite(self._table, _TABLE.pack(*calls, max(earlier, answered)), 0)
        try:
            yield
        finally:
            self._tell(answered)

    def _round(self) -> int:
        return int(time.time() // _ROUND_S if self._rounds is None else os.pread(self._rounds, 16, 0))

    def _read_table(self, table: int) -> tuple[int, int, int, int]:
        return _TABLE.unpack(os.pread(table, _TABLE.size, 0) or bytes(_TABLE.size))

    def _tell(self, answered: int) -> None:
        self._answered = answered
        os.pwrite(self._file, b"%-16d" % answered, 0)

    def _leave(self) -> None:
        if os.getpid() == self._pid:
            self._path.unlink(missing_ok=True)
