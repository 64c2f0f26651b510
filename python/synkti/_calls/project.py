"""Keeps the modules on a node close to those of this program."""

from __future__ import annotations

import functools
import importlib.metadata
import os
import sys
from pathlib import Path
from typing import Any

import cloudpickle

from .._bridge import say
from .settings import settings_of, variables_of

PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
# These modules run on a node. A test checks that they are exactly what task.py imports.
NODE_MODULES = (
    "__init__ caches children copies fingerprint formats guard initial libraries links observers pace pickling process "
    "script seeds settings snapshots stored task variables worker"
).split()


def node_files() -> dict[str, str]:
    """Returns what a task imports to run calls. A pickle loads only with the cloudpickle that wrote it."""
    ours = [Path(__file__).with_name(f"{name}.py") for name in NODE_MODULES]
    theirs = sorted(Path(cloudpickle.__file__).parent.glob("*.py"))
    return {
        **{f"synkti/_calls/{path.name}": path.read_text("utf-8") for path in ours},
        **{f"cloudpickle/{path.name}": path.read_text("utf-8") for path in theirs},
    }


def hash_seed() -> str | None:
    """Returns the PYTHONHASHSEED that the workers of a pool would get, if it is a number that Python accepts."""
    text = os.environ.get("PYTHONHASHSEED", "")
    return str(int(text)) if text.isascii() and text.isdigit() and int(text) < 2**32 else None


def import_paths(project: Path, start: Path) -> list[str]:
    """Returns the folders of the project from which this program imports, such as that of its script."""
    paths = [Path(entry).resolve() for entry in sys.path]
    return [os.path.relpath(path, start) for path in paths if path.is_relative_to(project)]


def pin_requirement(requirement: str) -> str:
    """Gives a bare name the version that is installed here."""
    version = _installed_version(requirement.partition("[")[0]) if not set(requirement) & set("<>=@/; ") else None
    return requirement if version is None else f"{requirement}=={version}"


@functools.cache
def _installed_version(package: str) -> str | None:
    try:
        # No index has a local version, such as 2.1+cpu.
        return importlib.metadata.version(package).partition("+")[0]
    except (importlib.metadata.PackageNotFoundError, ValueError):
        return None


@functools.cache
def _top_level_modules(package: str) -> set[str]:
    return {path.parts[0].partition(".")[0] for path in importlib.metadata.files(package) or []}


def changed_variables(imports: dict[str, Any], project: str, compared: set[str]) -> list[str]:
    """Returns the variables of modules that differ on a node, given the JSON of a record of the kind IMPORTED.

    It also adds the equal ones that are too large to compare again to `compared`.
    """
    settings = imports.get("variables", {})
    own = settings_of([one for one in variables_of(imports.get("own", [])) if one[0] in settings], project, compared)
    changed = [name for name, (forms, _) in own.items() if not set(forms) & set(settings[name][0])]
    compared.update({name for name, (_, is_slow) in [*settings.items(), *own.items()] if is_slow} - set(changed))
    return changed


def warn_about_versions(imports: dict[str, Any]) -> None:
    """Warns about the imported packages that have another version on a node, given the same JSON."""
    # Each Python with setuptools imports a private module of it.
    imported = {name for name in imports["modules"] if not name.startswith("_")}
    for package, theirs in imports["packages"].items():
        ours = _installed_version(package)
        if ours not in (None, theirs.partition("+")[0]) and _top_level_modules(package) & imported:
            name = package.replace("_", "-")
            say(
                f"Calls use {name} {theirs} on the node, but this program has {ours}.\nTo use the same version, add {name}=={ours} to your requirements."
            )
