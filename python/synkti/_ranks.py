"""Lets the ranks of one training agree, through files in the folder of the marker. They all run on one node.

Collectives of `torch.distributed` would hang in a program that calls us on only some of its ranks.
"""

from __future__ import annotations

import contextlib
import os
import sys
import time
from pathlib import Path

_VARIABLES = ("RANK", "LOCAL_RANK", "OMPI_COMM_WORLD_RANK", "PMIX_RANK", "PMI_RANK")
# A rank that has not begun the same save within this time does not take part in it.
_GRACE_S = 10
# The limit for one that has begun, in case it was killed.
_MAX_WRITE_S = 600


def rank() -> str | None:
    """Returns the rank of this process, or `None` if it has none."""
    distributed = sys.modules.get("torch.distributed")
    if distributed is not None and distributed.is_available() and distributed.is_initialized():
        return str(distributed.get_rank())
    return next((os.environ[name] for name in _VARIABLES if name in os.environ), None)


def _group() -> str:
    """Tells the trainings apart that one task runs at the same time."""
    return os.environ.get("MASTER_PORT", "")


class Locked:
    """Keeps other processes from a shared file during a block."""

    def __init__(self, file: int) -> None:
        self._file = file

    def __enter__(self) -> None:
        os.lockf(self._file, os.F_LOCK, 1)

    def __exit__(self, *_: object) -> None:
        os.lockf(self._file, os.F_ULOCK, 1)


def open_shared(folder: Path, name: str) -> int:
    """Opens a file of this training's ranks. It is emptied if the processes that have used it are gone."""
    import fcntl

    file = os.open(folder / f"{name}-{_group()}", os.O_RDWR | os.O_CREAT, 0o644)
    # Each user of the file holds a shared lock on its second byte, which the kernel drops when that process ends.
    with Locked(file):
        with contextlib.suppress(OSError):
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
            os.ftruncate(file, 0)
        fcntl.lockf(file, fcntl.LOCK_SH, 1, 1)
    return file


class Team:
    """The ranks that have loaded one state. A save waits for the same save of the others, so that a snapshot has all."""

    def __init__(self, folder: Path, name: str, own: str, has_generators: bool) -> None:
        self._folder, self._prefix, self.rank = folder, f"team-{_group()}-{name}-", own
        # The number of this rank's current save.
        self.count = 0
        # What the file of a rank said when this one gave up waiting for it.
        self._absent: dict[str, float] = {}
        # Many programs save only on rank 0. Another rank is awaited if a resume needs its part, or once it has saved.
        self._path = folder / f"{self._prefix}{own}"
        if has_generators or own == "0":
            self._tell(0)
        else:
            self._path.unlink(missing_ok=True)

    def begin(self) -> bool:
        """Begins a save, and returns true if this rank writes the whole state. Rank 0 does, if it takes part."""
        self.count += 1
        self._tell(self.count - 0.5)
        return self.rank == "0" or not self._await("0", self.count - 0.5, time.monotonic())

    def finish(self) -> list[str]:
        """Waits until the other ranks have written their parts, and returns those that do not take part."""
        self._tell(self.count)
        started = time.monotonic()
        ranks = sorted(path.name[len(self._prefix) :] for path in self._folder.glob(f"{self._prefix}*"))
        return [one for one in ranks if not self._await(one, self.count, started)]

    def _await(self, other: str, goal: float, started: float) -> bool:
        while True:
            try:
                progress = float((self._folder / f"{self._prefix}{other}").read_text())
            except OSError:
                return False
            if progress >= goal:
                return True
            limit = _MAX_WRITE_S if progress > self.count - 1 else _GRACE_S
            if self._absent.get(other) == progress or time.monotonic() - started > limit:
                self._absent[other] = progress
                return False
            time.sleep(0.002)

    def _tell(self, progress: float) -> None:
        """Publishes the number of saves that this rank has written. The one that it has begun counts as half."""
        draft = self._path.with_name(f"draft-{self._path.name}")
        draft.write_text(str(progress))
        draft.replace(self._path)
