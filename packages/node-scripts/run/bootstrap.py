"""Gets the tools that install.py needs, and puts pip into the virtual environment.

A node creates the environment without pip, because `ensurepip` takes several seconds to install and compile the
wheels that come with Python. Unpacking pip's wheel is enough to download uv, which then installs those wheels in a moment.
"""

from __future__ import annotations

import importlib.util
import os
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

NO_VENV = "The node's Python cannot create a virtual environment. On Debian and Ubuntu, install python3-venv."
# These are the packages that `ensurepip` installs.
SEEDS = ["pip"] if sys.version_info >= (3, 12) else ["pip", "setuptools"]


def bundled_wheels() -> list[Path]:
    """Returns a wheel for each of the seeds, or an empty list if this Python keeps them in a place of its own."""
    ensurepip = importlib.util.find_spec("ensurepip")
    if ensurepip is None or ensurepip.origin is None:
        return []
    for folder in filter(
        None, [sysconfig.get_config_var("WHEEL_PKG_DIR"), Path(ensurepip.origin).with_name("_bundled")]
    ):
        wheels = [sorted(Path(folder).glob(f"{name}-*.whl")) for name in SEEDS]
        if all(wheels):
            return [listed[-1] for listed in wheels]
    return []


class Bootstrap:
    """Makes pip usable in an environment that may lack it. The attribute `pip` is the command that runs it."""

    def __init__(self, prefix: Path, scratch: Path) -> None:
        self.prefix = prefix
        self.pip = [sys.executable, "-m", "pip"]
        self.missing: list[Path] = []
        if any(prefix.glob("lib/*/site-packages/pip")) or not (prefix / "pyvenv.cfg").exists():
            return
        self.missing = bundled_wheels()
        if not self.missing:
            self._run_ensurepip()
            return
        with zipfile.ZipFile(self.missing[0]) as wheel:
            wheel.extractall(scratch / "bootstrap")
        self.pip = [sys.executable, str(scratch / "bootstrap/pip")]

    def seed(self, uv: Path) -> None:
        """Installs pip into the environment if that lacks it. No setting of the project or the cluster applies to this."""
        if not self.missing:
            return
        flags = ["--quiet", "--no-config", "--no-cache", "--no-index", "--find-links", str(self.missing[0].parent)]
        command = [str(uv), "pip", "install", *flags, "--python", sys.executable, *SEEDS]
        if subprocess.run(command, env={}, capture_output=True, check=False).returncode != 0:
            self._run_ensurepip()

    def _run_ensurepip(self) -> None:
        """Installs pip through `venv`, because `ensurepip` alone would be content with the pip of the machine image."""
        sees_system = "include-system-site-packages = true" in (self.prefix / "pyvenv.cfg").read_text()
        flags = ["--system-site-packages"] if sees_system else []
        command = [str(Path(sys.executable).resolve()), "-m", "venv", *flags, str(self.prefix)]
        if subprocess.run(command, capture_output=True, check=False).returncode != 0:
            sys.exit(NO_VENV)


def install_tools(
    pip: list[str], needed: list[str], folder: Path, user: dict[str, Any] | None, run: Callable[..., None]
) -> None:
    """Installs the tools into `folder`, from the user's index if it has them, and otherwise from pip's default one.

    The user's index can be a mirror without which nothing is reached, or have only their private packages.
    """
    pip = [*pip, "install", "--quiet", "--no-compile", "--no-warn-conflicts", "--target", str(folder), *needed]
    index = user["defaultIndex"] if user else None
    if index or os.environ.keys() & {"PIP_INDEX_URL", "PIP_NO_INDEX"}:
        variables = {"PIP_INDEX_URL": index or "", **os.environ}
        if subprocess.run(pip, env=variables, check=False).returncode == 0:
            return
        print("Note: your index does not provide the installer uv, so it comes from pip's default index.", flush=True)
        pip = ["env", "PIP_INDEX_URL=", "PIP_NO_INDEX=", *pip]
    run(*pip)
