"""Stands in for huggingface_hub.file_download. It takes the library's steps in the library's order."""

import fcntl
import hashlib
import os
from collections.abc import Iterator
from contextlib import contextmanager

CACHE = os.path.expanduser("~/.cache/huggingface/hub")


@contextmanager
def WeakFileLock(path: str) -> Iterator[None]:
    with open(path, "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def load(content: str, repository: str = "models--acme--tiny") -> None:
    """Gets the file with this content, and prints where it came from and what it holds."""
    name = hashlib.sha256(content.encode()).hexdigest()
    blobs, locks = f"{CACHE}/{repository}/blobs", f"{CACHE}/.locks/{repository}"
    for folder in (blobs, locks):
        os.makedirs(folder, exist_ok=True)
    with WeakFileLock(f"{locks}/{name}.lock"):
        is_cached = os.path.exists(f"{blobs}/{name}")
        if not is_cached:
            with open(f"{blobs}/{name}", "w") as file:
                file.write(content)
    with open(f"{blobs}/{name}") as file:
        print("cached" if is_cached else "downloaded", file.read())
