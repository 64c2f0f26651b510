"""The program of a batch's task. It runs none of the user's code, so that a call which kills its process fails alone."""

from __future__ import annotations

import contextlib
import itertools
import multiprocessing
import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from ..checkpoint import _mark
from .formats import (
    HEADER,
    OUTCOMES,
    PACK,
    WAVE,
    Kind,
    ListedBatch,
    ListedCall,
    Wave,
    read_records,
    read_wave,
    record_bytes,
)
from .pace import calls_to_keep

TICK_S = 0.25
# After a call as short as this, the worker gets one call in advance, so that it does not wait for this process.
QUICK_S = 0.1
# The first outcomes show soon whether the work is right. Later ones wait longer, because each save costs requests.
FIRST_SAVE_S = 2
SAVE_S = 20
# After its last call, a process gets this long to end its threads and pools.
EXIT_S = 5
MAX_WATCHED_FILES = 5000


class Outcomes:
    """Collects records, and moves them into the output folder as whole files. For a batch, that is its checkpoint too."""

    def __init__(self, is_checkpoint: bool) -> None:
        self.folder = Path(os.environ["SYNKTI_OUTPUT_DIR"])
        self._is_checkpoint = is_checkpoint
        self._draft = self.folder.with_name(".synkti-draft")
        self._file = self._draft.open("wb")
        self._due = time.monotonic() + FIRST_SAVE_S

    def add(self, record: bytes) -> None:
        self._file.write(record)
        # A forked worker must not inherit buffered records.
        self._file.flush()

    def save(self, only_if_due: bool = False, marks: bool = True) -> None:
        if (only_if_due and time.monotonic() < self._due) or self._file.tell() == 0:
            return
        self._file.close()
        # The caller skips the names that it knows, so those of two executions must differ.
        self._draft.rename(self.folder / f"{len(os.listdir(self.folder)):06}-{os.urandom(4).hex()}")
        self._file = self._draft.open("wb")
        self._due = time.monotonic() + SAVE_S
        if marks and self._is_checkpoint:
            _mark(self.folder)


class Worker:
    """The process that runs the calls, one at a time."""

    def __init__(self, wave: Wave, packs: dict[int, Path], calls: list[ListedCall], first: int) -> None:
        from .worker import serve

        # The index of the first call that it may not start yet.
        self.allowed = first
        context = multiprocessing.get_context("fork")
        self.connection, theirs = context.Pipe()
        self.process = context.Process(target=serve, args=(theirs, self.connection, wave, packs, calls[first:]))
        self.process.start()
        theirs.close()

    def allow(self, count: int) -> None:
        while self.allowed < count:
            self.allowed += 1
            # A process that has ended can still have an unread outcome.
            with contextlib.suppress(ConnectionError):
                self.connection.send_bytes(b"")

    def end(self) -> None:
        self.connection.close()
        self.process.join(EXIT_S)
        self.process.kill()
        self.process.join()


class BatchRun:
    def __init__(self, wave: Wave, batch: ListedBatch, packs: dict[int, Path]) -> None:
        self._wave, self._packs, self._horizon = wave, packs, batch["horizon"]
        self._outcomes = Outcomes(is_checkpoint=not wave["has_checkpoints"])
        saved = [record for path in self._outcomes.folder.iterdir() for record in read_records(path)]
        finished = {record.position for record in saved if record.kind in OUTCOMES}
        limit = min((record.position for record in saved if record.kind == Kind.RELEASED), default=sys.maxsize)
        self._calls = [call for call in batch["calls"] if call[0] < limit and call[0] not in finished]
        self._finished = 0
        self._started = self._first_ended = time.monotonic()
        self._worker: Worker | None = None
        self._is_stopping = False

    def run(self) -> None:
        signal.signal(signal.SIGTERM, self._on_stop)
        before = set(project_files())
        seconds = QUICK_S
        while self._finished < len(self._calls):
            record = self._call(ahead=1 if seconds < QUICK_S else 0)
            _, _, seconds, _ = HEADER.unpack_from(record)
            self._outcomes.add(record)
            self._finished += 1
            if self._finished == 1:
                self._first_ended = time.monotonic()
        if self._worker is not None:
            self._worker.end()
        if len(before) < MAX_WATCHED_FILES and set(project_files()) - before:
            text = "Calls write files into their folder, which is deleted on the node. Return what you need of them."
            self._outcomes.add(record_bytes(Kind.NOTE, body=text.encode()))
        self._outcomes.save(marks=False)

    def _call(self, ahead: int) -> bytes:
        """Returns the record of the next call."""
        position, _, _ = self._calls[self._finished]
        if self._worker is None or (self._worker.allowed == self._finished and not self._worker.process.is_alive()):
            self._worker = Worker(self._wave, self._packs, self._calls, self._finished)
        worker, started = self._worker, time.monotonic()
        worker.allow(min(len(self._calls), self._finished + 1 + ahead))
        try:
            while worker.process.is_alive() or worker.connection.poll():
                self._review()
                if worker.connection.poll(TICK_S):
                    record = worker.connection.recv_bytes()
                    if HEADER.unpack_from(record)[0] in OUTCOMES:
                        return record
                    self._outcomes.add(record)
        except (EOFError, ConnectionError):
            pass
        worker.end()
        self._worker = None
        code = worker.process.exitcode or 0
        if code in (-signal.SIGTERM, -signal.SIGKILL):
            # If the whole task is being stopped, the call is not at fault, and this process gets its signal in a moment.
            time.sleep(1)
        self._review()
        return record_bytes(Kind.DIED, position, time.monotonic() - started, death_text(code).encode())

    def _review(self) -> None:
        if self._is_stopping:
            self._stop()
        now, total = time.monotonic(), len(self._calls)
        keep = calls_to_keep(total, self._finished, now - self._started, now - self._first_ended, self._horizon)
        keep = max(keep, self._worker.allowed if self._worker else 0)
        if keep < total:
            seconds = (now - self._started) / (self._finished + 1)
            self._outcomes.add(record_bytes(Kind.RELEASED, self._calls[keep][0], seconds))
            del self._calls[keep:]
        self._outcomes.save(only_if_due=keep == total)

    def _on_stop(self, *_: object) -> None:
        self._is_stopping = True

    def _stop(self) -> None:
        """Keeps the finished calls. The running one can save its checkpoint, but what it then returns does not count."""
        self._outcomes.save()
        if self._worker is not None:
            self._worker.process.terminate()
            self._worker.connection.close()
            self._worker.process.join(None if self._wave["has_checkpoints"] else EXIT_S)
            self._worker.process.kill()
        sys.exit(128 + signal.SIGTERM)


def death_text(code: int) -> str:
    if code >= 0:
        return f"The call ended its process with exit code {code}."
    name = next((one.name for one in signal.Signals if one == -code), str(-code))
    advice = " That usually means that memory ran out. Raise the option memory." if name == "SIGKILL" else ""
    return f"The process of the call was ended by the signal {name}.{advice}"


def project_files() -> Iterator[str]:
    def walk() -> Iterator[str]:
        for folder, subfolders, names in os.walk("."):
            subfolders[:] = [name for name in subfolders if not name.startswith((".", "__pycache__"))]
            yield from (os.path.join(folder, name) for name in names if not name.startswith("."))

    return itertools.islice(walk(), MAX_WATCHED_FILES)


def main() -> None:
    files = [path for folder in Path(os.environ["SYNKTI_DATA_DIR"]).iterdir() for path in folder.glob("*.synkti-*")]
    wave = read_wave(next(path for path in files if path.suffix == WAVE))
    own = f"{sys.version_info.major}.{sys.version_info.minor}"
    if own != wave["python"]:
        sys.exit(
            f"The calls come from Python {wave['python']}, but the task has Python {own}. Use the same version: "
            f"with `synkti up --python {wave['python']}`, with `python` in Workload.tasks, or in environment.yml."
        )
    packs = {int(path.stem): path for path in files if path.suffix == PACK}
    BatchRun(wave, wave["batches"][os.environ["SYNKTI_ARRAY_INDEX"]], packs).run()


if __name__ == "__main__":
    main()
