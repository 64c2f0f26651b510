"""Finds the uses of `load` that would give a wrong result: a state of another computation, or an emptied file of results."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import mmap
import os
import re
import sys
from pathlib import Path

from ._ranks import rank

# The limits of resident memory with which agent/tasks/program/command-marks.ts marks a command start here.
_MIN_COMMAND_MARK = 1 << 40
_MAX_PIPELINE = 8
# core/tasks/open-files.ts has the same pattern.
_TABLE = re.compile(r"(?i)\.(csv|tsv|jsonl?|np[yz]|parquet|h5)(\.\w+)?$")
_LOG = re.compile(
    r"(?i)(^|[/._-])(log|logs|logfile|std(out|err))($|[/._-])|\.(err|wandb)$|\btfevents\b|(^|/)(nohup|slurm-\d+)\.out$"
)


class Computation:
    """What one process has done with one kind of state that has no key."""

    def __init__(self) -> None:
        self.has_saved = False
        # The places in the program that have loaded the state.
        self.callers: list[object] = []

    def is_repeated(self, caller: object, earlier_loads: int | None) -> bool:
        """Records a load, and returns true if it begins another computation.

        One computation may load its state in several places before it saves, such as a model and then its tokenizer.

        Args:
            earlier_loads: How many loads came before the save of the state that this one finds, if that is known.
        """
        is_later = self.has_saved or (earlier_loads is not None and len(self.callers) >= earlier_loads)
        is_repeated = bool(self.callers) and (is_later or caller in self.callers)
        self.callers.append(caller)
        return is_repeated


def is_onlooker() -> bool:
    """Returns true in a process that does none of the task's work, although it may load a state."""
    import resource

    multiprocessing = sys.modules.get("multiprocessing")
    # A worker that was spawned imports the main script again.
    is_importing = multiprocessing is not None and getattr(multiprocessing.current_process(), "_inheriting", False)
    limit = resource.getrlimit(resource.RLIMIT_RSS)[1]
    return is_importing or (limit != resource.RLIM_INFINITY and limit >= _MIN_COMMAND_MARK)


def claim(folder: Path, kind: str) -> bool:
    """Returns false if another process of this execution has loaded this kind of state, unless it was another rank."""
    restart = os.environ.get("TORCHELASTIC_RESTART_COUNT", "0")
    try:
        (folder / f"loaded-{kind}-{rank() or 0}-{restart}").touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


@functools.lru_cache(maxsize=None)
def turn_of_loop() -> str | None:
    """Returns a digest of the arguments if a shell's `for` loop has started this program, and otherwise `None`.

    A loop that skips its finished turns has only one process that loads a state after an interruption.
    """
    with contextlib.suppress(OSError):
        parent = Path(f"/proc/{os.getppid()}")
        shell, *words = os.fsdecode((parent / "cmdline").read_bytes()).split("\0")
        if not re.fullmatch(r"(ba|da|z)?sh", os.path.basename(shell)):
            return None
        script = parent / "cwd" / words[0]
        text = "\n".join(words) if words[0].startswith("-") else script.read_text(errors="replace")
        name = re.escape(os.path.basename(sys.argv[0]))
        if re.search(rf"\bfor \w+ in (?:(?![;\n]\s*done\b).)*\b{name}\b", text, re.DOTALL):
            return hashlib.sha256(ascii(sys.argv).encode()).hexdigest()[:16]
    return None


def resume_output(marker_folder: Path, has_key: bool) -> None:
    """Drops what a resumed program has printed again before it loads its state, if `synkti run` writes stdout to a file.

    It also tells the node that the output goes on from the save: see agent/tasks/output/stdout-file.ts.
    """
    path = marker_folder.parent / "work/.synkti-run/stdout"
    unchecked = path.with_name("stdout-unchecked")
    with contextlib.suppress(OSError, ValueError):
        start = int((marker_folder / "stdout-start").read_text())
        # The other programs of a pipeline have lost what they held.
        if not os.path.samestat(os.fstat(1), path.stat()):
            return
        if sys.__stdout__ is not None:
            sys.__stdout__.flush()
        # In any other case, another process can have printed new results already.
        is_first = not has_key and unchecked.exists()
        if path.stat().st_size > start and (is_first or _is_repeated(path, start)):
            os.ftruncate(1, start)
        unchecked.unlink(missing_ok=True)


def _is_repeated(path: Path, start: int) -> bool:
    """Returns true if the bytes after this position also occur before it."""
    if start == 0:
        return False
    with path.open("rb") as file, mmap.mmap(file.fileno(), start, access=mmap.ACCESS_READ) as earlier:
        file.seek(start)
        return earlier.find(file.read()) >= 0


def emptied_output(saved: Path) -> Path | None:
    """Returns a file of results in the saved folder that gets this process's output, and that its command has emptied.

    It follows a pipeline to its end. It finds nothing without /proc.
    """
    process = Path("/proc/self")
    with contextlib.suppress(OSError):
        errors = (process / "fd/2").stat()
        for _ in range(_MAX_PIPELINE):
            output = process / "fd/1"
            if os.path.samestat(output.stat(), errors) and not _TABLE.search(os.readlink(output)):
                break
            is_tee = (process / "comm").read_text().strip() == "tee"
            for link in (process / "fd").iterdir() if is_tee else [output]:
                path = Path(os.readlink(link))
                is_saved = link.name not in ("0", "2") and saved.resolve() in path.parents and link.is_file()
                if is_saved and not _is_log(str(path.relative_to(saved.resolve()))) and not _is_appended(link):
                    return path
            reader = _reader_of(os.readlink(output)) if output.is_fifo() else None
            if reader is None:
                break
            process = reader
    return None


def _is_log(path: str) -> bool:
    folder, name = os.path.split(path)
    return bool(_LOG.search(f"{folder}/{re.split('[_-]', name)[-1]}" if _TABLE.search(name) else path))


def _is_appended(link: Path) -> bool:
    flags = (link.parent.with_name("fdinfo") / link.name).read_text().partition("flags:")[2].split()[0]
    return int(flags, 8) & os.O_APPEND != 0


def _reader_of(pipe: str) -> Path | None:
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(process / "fd/0") == pipe:
                return process
    return None
