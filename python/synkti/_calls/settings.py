"""Compares the variables of the project's modules. A node imports those anew, and so misses what the caller has assigned."""

from __future__ import annotations

import contextlib
import json
import os
import sys
import zlib
from collections.abc import Iterable

MAX_ITEMS = 100


def modules_in(folder: str) -> list[str]:
    files = {name: getattr(module, "__dict__", {}).get("__file__") for name, module in list(sys.modules.items())}
    return [
        name for name, file in files.items() if str(file).startswith(folder + os.sep) and "/.synkti-" not in str(file)
    ]


def settings_of(modules: Iterable[str]) -> dict[str, int]:
    """Returns a checksum for each public variable with a small, plain value. Paths are left out, because they must differ."""
    found = {}
    for module in modules:
        for name, value in list(getattr(sys.modules.get(module), "__dict__", {}).items()):
            if name.startswith("_") or (isinstance(value, (str, list, tuple, dict)) and len(value) > MAX_ITEMS):
                continue
            with contextlib.suppress(TypeError, ValueError, RuntimeError):
                text = json.dumps(value, sort_keys=True)
                if '"/' not in text:
                    found[f"{module}.{name}"] = zlib.crc32(text.encode())
    return found
