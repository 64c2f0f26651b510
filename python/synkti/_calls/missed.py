"""Decides whether a call has missed something that it would have had in a process pool. Its future then fails."""

from __future__ import annotations

import json
import os
import re
import shlex
import sys

from .._bridge import say
from .formats import Kind, Record
from .project import changed_variables, warn_about_versions

# The kinds of records that tell what the process of a call had.
OBSERVATIONS = (Kind.IMPORTED, Kind.MISSED_VARIABLE, Kind.MISSED_SETTINGS, Kind.ARGUMENTS)
# Matches the environment variables that describe a machine or a terminal, of which a node has its own.
_MACHINE_VARIABLE = re.compile(
    r"\w*PATH|USER|LOGNAME|HOSTNAME|SHELL|TERM|LANG|TMPDIR|DISPLAY|VIRTUAL_ENV|CUDA_VISIBLE_DEVICES"
    r"|(SYNKTI|AWS|CONDA|XDG|LC|SSH)_\w+"
)


def script_arguments() -> list[str]:
    """Returns the arguments that calls get. Those of a notebook's kernel are not the user's."""
    return [] if "ipykernel.kernelapp" in sys.modules else [str(one) for one in sys.argv[1:]]


def what_is_missed(record: Record, project: str, compared: set[str]) -> str | None:
    """Returns what differs from this process and how to pass it, given a record of a kind in `OBSERVATIONS`."""
    text = record.body().decode()
    if record.kind == Kind.MISSED_SETTINGS:
        return text
    if record.kind == Kind.MISSED_VARIABLE:
        return _missed_variable(text)
    if record.kind == Kind.ARGUMENTS:
        return _other_arguments(json.loads(text))
    imports = json.loads(text)
    warn_about_versions(imports)
    return _missed_values(changed_variables(imports, project, compared), imports.get("unused", []))


def _missed_variable(name: str) -> str | None:
    if name not in os.environ or _MACHINE_VARIABLE.fullmatch(name):
        return None
    return (
        f"The call reads the environment variable {name}, which is set here but not on the node.\n"
        f"To send it, create the Executor with env={{{name!r}: os.environ[{name!r}]}}, or use the secrets option for a credential.\n"
        f"To go without it, create the Executor with without=[{name!r}]."
    )


def _other_arguments(arguments: list[str]) -> str | None:
    if arguments == script_arguments():
        return None
    return (
        f"The call can read sys.argv, and ran with other arguments than this program has: {shlex.join(arguments) or '(none)'}\n"
        "Use the same arguments, or create an Executor with a new name."
    )


def _missed_values(changed: list[str], unused: list[str]) -> str | None:
    start = "Nodes import your modules from scratch, so these variables differ there:"
    if used := [name for name in changed if name not in unused]:
        return (
            f"{start} {', '.join(used[:20])}\n"
            "Assign them in a function that you pass as the Executor's initializer, with their values in initargs.\n"
            "If one may differ, such as a cache, start its name with an underscore."
        )
    if changed:
        # Only a lookup such as `vars(config)` can reach these.
        say(f"{start} {', '.join(changed[:5])}\nIf a call needs one, pass its value as an argument.")
    return None
