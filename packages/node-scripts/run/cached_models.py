"""Asks the node for a model file just before huggingface_hub would download it.

Nothing may be in the cache earlier, because programs take an existing folder for a complete model, and load it offline.
The library creates the repository's `blobs` folder, takes `.locks/<repository>/<SHA-256>.lock`, and only then decides
whether to download. No document promises this order, but versions 0.23 to 2.9 keep it. After any problem here, the
library downloads the file.

environment.py installs this module, and agent/tasks/models/model-requests.ts answers it. It runs at each start of a Python
as old as 3.6, so it imports late.
"""

import os
import sys

# With `typing`, each start would take longer.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from importlib.machinery import ModuleSpec
    from typing import Any

DOWNLOADER = "huggingface_hub.file_download"
TIMEOUT_SECONDS = 300


def new_file_mode() -> int:
    """Returns the mode of a download. `os.umask` would change the mask for other threads."""
    with open("/proc/self/status", "rb") as status:
        mask = next(line.split()[1] for line in status if line.startswith(b"Umask:"))
    return 0o666 & ~int(mask, 8)


def fetch(folder: str, lock_path: str) -> None:
    """Puts the file of this lock into the cache, if the node has it."""
    import re
    import socket

    match = re.fullmatch(r"(.+)/\.locks/(models--[^/]+)/([0-9a-f]{64})\.lock", lock_path)
    if match is None:
        return
    cache, repository, sha256 = match.groups()
    blob = os.path.join(cache, repository, "blobs", sha256)
    if os.path.lexists(blob):
        return
    with socket.socket(socket.AF_UNIX) as node:
        node.settimeout(TIMEOUT_SECONDS)
        # The address of a socket has at most 107 bytes.
        opened = os.open(folder, os.O_PATH)
        try:
            node.connect(f"/proc/self/fd/{opened}/socket")
        finally:
            os.close(opened)
        node.sendall(f"{repository}/{sha256}\n".encode())
        if node.recv(1) != b"y":
            return
        offered = os.path.join(folder, sha256)
        os.chmod(offered, new_file_mode())
        os.utime(offered)
        try:
            os.link(offered, blob)
        finally:
            # The node closes the connection when it has removed its own name of the file.
            node.sendall(b"\n")
            node.recv(1)


def ask_before_downloads(downloader: "Any", folder: str) -> None:
    """Adds the request to the library's lock, so that only one process of the task asks for a file."""
    from contextlib import contextmanager, suppress

    original = getattr(downloader, "WeakFileLock", None)
    if original is None:
        return

    @contextmanager
    def lock(lock_file: "Any", *args: "Any", **options: "Any") -> "Iterator[Any]":
        with original(lock_file, *args, **options) as held:
            with suppress(OSError, StopIteration):
                fetch(folder, str(lock_file))
            yield held

    downloader.WeakFileLock = lock


class Finder:
    """Waits for the program to import the library, which takes too long to import here."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.is_searching = False

    def find_spec(self, name: str, path: "Any" = None, target: "Any" = None) -> "ModuleSpec | None":
        if name != DOWNLOADER or self.is_searching:
            return None
        from importlib.util import find_spec

        self.is_searching = True
        try:
            spec = find_spec(name)
        finally:
            self.is_searching = False
        if spec is not None and spec.loader is not None:
            execute = spec.loader.exec_module

            def execute_and_ask(module: "Any") -> None:
                execute(module)
                if module.__name__ == name:
                    ask_before_downloads(module, self.folder)

            spec.loader.exec_module = execute_and_ask  # type: ignore[method-assign]
        return spec


def install(folder: str) -> None:
    """Python can run a .pth file twice, so a second call does nothing."""
    if not any(isinstance(finder, Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, Finder(folder))
