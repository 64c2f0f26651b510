"""Keeps the values of credential variables out of calls, which the bucket stores."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from .._bridge import Target
from .._errors import UsageError


class Credentials:
    def __init__(self, target: Target, without: str | Sequence[str]) -> None:
        self._target, self._waived = target, [without] if isinstance(without, str) else list(without)
        self._seen: dict[bytes, bytes] = {}
        # A value stays here after the program has removed its variable.
        self._names: dict[bytes, tuple[str, str]] = {}
        self._patterns: list[re.Pattern[bytes]] = []

    def refresh(self) -> None:
        """Asks which of the new variables are credentials."""
        current: dict[bytes, bytes] = os.environ._data  # type: ignore[attr-defined]
        if current == self._seen:
            return
        new = {os.fsdecode(name): os.fsdecode(value) for name, value in current.items() - self._seen.items()}
        self._seen = dict(current)
        for name, command in self._target.ask("findCredentials", variables=new):
            if f"secret:{name}" not in self._waived:
                self._names[os.fsencode(new[name])] = name, command
        self._patterns = [re.compile(re.escape(value)) for value in self._names]

    def check(self, piece: bytes | bytearray | memoryview) -> None:
        """Raises if a piece of a pickle has such a value. A pickle keeps each text in one piece."""
        for pattern in self._patterns:
            if found := pattern.search(piece):
                name, command = self._names[bytes(found[0])]
                raise UsageError(
                    f"The call contains the value of {name}, which looks like a credential. It was not sent, because "
                    "everyone who can read the cluster's bucket would see it.\n"
                    f"Read os.environ[{name!r}] inside the function, and create the Executor with "
                    f"secrets={{{name!r}: None}} after you have stored it:\n  {command}\n"
                    f"To send the value anyway, create the Executor with without=['secret:{name}']."
                )
