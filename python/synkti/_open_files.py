"""Flushes the files that this process has open for writing, and says what it knows about each.

The node judges these claims together with what the kernel shows of all processes: see core/tasks/whole-files.ts.
"""

from __future__ import annotations

import contextlib
import gc
import io
import os
import re
import stat
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# The flag in /proc/PID/stat of a process that was forked, and has not started another program since (proc(5)).
_FORKED_WITHOUT_EXEC = 0x40
# The modules of the standard library whose objects hold data back from their file, or complete it only at the end.
_WRAPPERS = ("bz2", "compression", "gzip", "lzma", "tarfile", "wave", "zipfile")
# These write at once what they read. core/tasks/open-files.ts calls them relays.
_RELAYS = ("cat", "tee", "sh", "bash", "dash", "zsh")
# From this version on, the start of an HDF5 file says that it is open, and no other process may open a copy.
_HDF5_WITH_OPEN_FLAG = 3

# The files that were open when this process was forked. Their buffers are copies of what the parent will write.
_inherited: set[tuple[int, int]] = set()


def flush(marker_folder: Path) -> dict[int, str] | None:
    """Returns a claim for the inode of each file, or `None` if a signal handler has interrupted a write to one."""
    home = marker_folder.parent.resolve()
    folders = [home / "work", home / "checkpoint", marker_folder.resolve()]
    own = [(fd, stats) for fd, stats in _descriptors() if (fd, stats.st_ino) not in _inherited]
    inodes = {fd: stats.st_ino for fd, stats in own if stat.S_ISREG(stats.st_mode) and _is_written(fd, folders)}
    pipes = {fd for fd, stats in own if stat.S_ISFIFO(stats.st_mode)}
    has_relay = any(fd > 2 for fd in pipes) and _has_relay()
    logging = sys.modules.get("logging")
    kinds = {id(kind) for kind in _with_subclasses(io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom, io.FileIO)}
    handlers = {id(kind) for kind in _with_subclasses(logging.FileHandler)} if logging else set()
    wanted = kinds | handlers
    # Finding the objects takes long in a large program.
    objects: list[Any] = gc.get_objects() if inodes or has_relay else [sys.__stdout__]
    found = [one for one in objects if id(type(one)) in wanted]
    del objects

    flushed: dict[int, list[Any]] = {}
    for file in found:
        fd = _descriptor_of(file) if id(type(file)) in kinds else None
        if fd is not None and (fd in inodes or (fd in pipes and (fd == 1 or has_relay))) and file.writable():
            try:
                file.flush()
            except RuntimeError:
                return None
            except BrokenPipeError:
                continue
            flushed.setdefault(fd, []).append(file)

    # The libraries that hold a text file, such as stdout, pass each line on.
    binary = [
        file
        for fd, files in flushed.items()
        if fd in inodes and not any(isinstance(one, io.TextIOWrapper) for one in files)
        for file in files
    ]
    logs = {_descriptor_of(getattr(one, "stream", None)) for one in found if id(type(one)) in handlers}
    # A file can have several descriptors, and the last of these that applies to one of them counts.
    mapped = _mapped() if inodes.keys() - flushed.keys() else set()
    claims = {inode: "mapped" if inode in mapped else "held" for inode in inodes.values()}
    for claim, descriptors in (("flushed", [*flushed, *_flush_hdf5()]), ("wrapped", _wrapped(binary)), ("log", logs)):
        claims.update({inodes[fd]: claim for fd in descriptors if fd in inodes})
    return claims


def _mapped() -> set[int]:
    """Returns the inodes of the shared memory maps. The node sees them too, but not once it has stopped the process."""
    with contextlib.suppress(OSError):
        return set(map(int, re.findall(rb"(?m)^\S+ .w.s \S+ \S+ (\d+)", Path("/proc/self/maps").read_bytes())))
    return set()


def _with_subclasses(*kinds: type) -> list[type]:
    return [one for kind in kinds for one in (kind, *_with_subclasses(*type.__subclasses__(kind)))]


def _descriptor_of(file: Any) -> int | None:
    """Returns the descriptor of a plain file. A compressed one has none, because a flush would change its bytes."""
    try:
        buffer = getattr(file, "buffer", file)
        raw = getattr(buffer, "raw", buffer)
        return raw.fileno() if isinstance(raw, io.FileIO) else None
    except ValueError:
        return None  # The file is closed or detached.


def _wrapped(files: list[Any]) -> list[int | None]:
    """Returns the descriptors of those binary files that an object of a library has as an attribute."""
    owners = gc.get_referrers(*files) if files else []
    tables = [one for one in owners if type(one) is dict and "__builtins__" not in one]
    owners += gc.get_referrers(*tables) if tables else []
    attributes: set[int] = set()
    for owner in filter(_is_of_library, owners):
        values = gc.get_referents(owner)
        values += [value for table in values if any(table is one for one in tables) for value in table.values()]
        attributes.update(map(id, values))
    return [_descriptor_of(file) for file in files if id(file) in attributes]


def _is_of_library(owner: object) -> bool:
    name = str(type(owner).__module__)
    path = str(getattr(sys.modules.get(name), "__file__", ""))
    return name.partition(".")[0] in _WRAPPERS or "site-packages" in path or "dist-packages" in path


def _flush_hdf5() -> Iterator[int]:
    """Flushes the files of h5py and PyTables, and yields their descriptors."""
    h5f, tables = sys.modules.get("h5py.h5f"), sys.modules.get("tables.file")
    for file in h5f.get_obj_ids(types=h5f.OBJ_FILE) if h5f else []:
        # Some drivers have no descriptor, and a flush of MPI's waits for all ranks.
        with contextlib.suppress(Exception):
            fd = file.get_vfd_handle()
            if h5f and (fd, os.fstat(fd).st_ino) not in _inherited and file.get_intent() != h5f.ACC_RDONLY:
                h5f.flush(file)
                if os.pread(fd, 1, 8)[0] < _HDF5_WITH_OPEN_FLAG:
                    yield fd
    with contextlib.suppress(Exception):
        for file in list(tables._open_files.handlers) if tables else []:
            if (file.fileno(), os.fstat(file.fileno()).st_ino) not in _inherited:
                file.flush()
                yield file.fileno()


def _has_relay() -> bool:
    """Returns true if a child of this process may write to a file what it gets through a pipe."""
    for children in Path("/proc/self/task").glob("*/children"):
        with contextlib.suppress(OSError):
            if any(Path(f"/proc/{pid}/comm").read_text().strip() in _RELAYS for pid in children.read_text().split()):
                return True
    return False


def _descriptors() -> list[tuple[int, os.stat_result]]:
    found = []
    with contextlib.suppress(OSError):
        for fd in map(int, os.listdir("/dev/fd")):
            with contextlib.suppress(OSError):
                found.append((fd, os.fstat(fd)))
    return found


def _is_written(fd: int, folders: list[Path]) -> bool:
    import fcntl

    try:
        if fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDONLY:
            return False
        return os.readlink(f"/proc/self/fd/{fd}").startswith(tuple(f"{folder}/" for folder in folders))
    except OSError:
        # Without /proc, as on macOS, all files count.
        return True


def _remember_inherited() -> None:
    _inherited.update((fd, stats.st_ino) for fd, stats in _descriptors())


def _was_forked() -> bool:
    try:
        return int(Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()[6]) & _FORKED_WITHOUT_EXEC != 0
    except OSError:
        return False


if "SYNKTI_CHECKPOINT_MARKER" in os.environ:
    os.register_at_fork(after_in_child=_remember_inherited)
    # A child can be the first to import this module.
    if _was_forked():
        _remember_inherited()
