"""The build backend (PEP 517) with which pip and uv make the light wheel from the repository."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from npm_package import build_package, copy_sources, require_node
from python_project import ROOT, VERSION, write_project
from setuptools import build_meta


@contextmanager
def in_project() -> Iterator[Path]:
    """Enters a new Python project, because setuptools builds the current folder. Yields a folder for other files."""
    names = re.findall(r"^### (\w+) <a ", (ROOT / "API.md").read_text("utf-8"), re.MULTILINE)
    with tempfile.TemporaryDirectory(prefix="synkti-") as folder:
        work = Path(folder).resolve()
        write_project(work / "project", sorted(names))
        os.chdir(work / "project")
        try:
            yield work
        finally:
            os.chdir(ROOT)


def prepare_metadata_for_build_wheel(metadata_directory: str, config_settings: object = None) -> str:
    """With this hook, an installer rejects an old Python or a conflict of versions before the build."""
    with in_project():
        return build_meta.prepare_metadata_for_build_wheel(str(ROOT / metadata_directory))


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    require_node()
    with in_project() as work:
        os.mkdir("synkti/_npm")
        shutil.copy(build_package(work / "npm"), "synkti/_npm")
        return build_meta.build_wheel(str(ROOT / wheel_directory))


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    name = f"synkti_light-{VERSION}"
    with in_project() as work:
        copy_sources(work / name)
        shutil.copy(
            work / build_meta.prepare_metadata_for_build_wheel(str(work)) / "METADATA", work / name / "PKG-INFO"
        )
        return Path(shutil.make_archive(str(ROOT / sdist_directory / name), "gztar", work, name)).name
