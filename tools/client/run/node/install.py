"""The setup of `synkti run`: installs a project's packages into the node's virtual environment.

tools/client/run/sources.ts describes steps.json. A node has only pip and Python, which can be as old as 3.9. uv does
the work, because pip cannot leave out a package that another one requires.
"""

from __future__ import annotations

import ast
import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

TOOLS = ["uv==0.14.0", "packaging>=24"]
RATTLER = "py-rattler>=0.22,<=0.30.0"
POETRY = ["--from", "poetry>=2.2,<3", "--with", "poetry-plugin-export>=1.9,<2", "poetry"]
# uv does not read the settings of pip, and would go past a company's mirror.
PIP_SETTINGS = {
    "index-url": "UV_INDEX_URL",
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "trusted-host": "UV_INSECURE_HOST",
    "proxy": "HTTPS_PROXY",
    "cert": "SSL_CERT_FILE",
}


def run(*command: str | Path) -> None:
    """Ends the setup after a failure, without a traceback that would hide the tool's own message."""
    if subprocess.call(command) != 0:
        sys.exit(1)


def adopt_pip_settings() -> None:
    listed = subprocess.check_output([sys.executable, "-m", "pip", "config", "list"], text=True)
    settings = dict(line.split("=", 1) for line in listed.splitlines() if "=" in line)
    for section in (":env:", "install", "global"):
        for name, variable in PIP_SETTINGS.items():
            if f"{section}.{name}" in settings:
                value = ast.literal_eval(settings[f"{section}.{name}"])
                os.environ.setdefault(variable, " ".join(value.split()))


async def install_conda(channels: list[str], packages: list[str], prefix: Path) -> None:
    import rattler

    print("Solving the environment with", ", ".join(channels), flush=True)
    # The packages replace the virtual environment, and pip brings a Python if they name none.
    records = await rattler.solve(channels, [*packages, "pip"], virtual_packages=rattler.VirtualPackage.detect())
    print(*sorted(f" + {one.name.normalized}={one.version}" for one in records), sep="\n", flush=True)
    # A setup can write only inside this folder, so it is emptied instead of replaced.
    for entry in prefix.iterdir():
        shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()
    await rattler.install(records, prefix, execute_link_scripts=True, show_progress=False)


def check_python(python: Path, allowed: str) -> None:
    from packaging.specifiers import SpecifierSet

    version = subprocess.check_output([python, "-V"], text=True).split()[1].rstrip("+")
    if not SpecifierSet(allowed).contains(version, prereleases=True):
        sys.exit(
            f"The project needs Python {allowed}, but the node has {version}.\n"
            "Choose another with `synkti up --python`, or with `python` in Workload.tasks.\n"
            "With --local, activate an environment that has it."
        )


def export_poetry(uv: Path, groups: list[str], excluded: list[str], target: Path) -> None:
    """`poetry install` cannot leave out a package."""
    run(uv, "tool", "run", "--quiet", *POETRY, "export", *(f"--with={name}" for name in groups), "--output", target)
    lines = target.read_text().replace("\\\n", " ").splitlines()
    target.write_text("\n".join(line for line in lines if re.split(r"[^\w-]", line)[0] not in excluded))


def install(steps: dict[str, Any], prefix: Path, scratch: Path) -> None:
    tools, python = scratch / "tools", prefix / "bin/python"
    uv = tools / "bin/uv"
    adopt_pip_settings()
    # The home folder of a setup is its working folder, which each task gets a copy of.
    if Path.home().resolve() == Path.cwd():
        os.environ["HOME"] = str(scratch)
    os.environ.update(PIP_DISABLE_PIP_VERSION_CHECK="1", PIP_ROOT_USER_ACTION="ignore")
    needed = [*TOOLS, RATTLER] if "conda" in steps else TOOLS
    run(sys.executable, "-m", "pip", "install", "--quiet", "--no-warn-conflicts", "--target", tools, *needed)
    sys.path.insert(0, str(tools))
    if "conda" in steps:
        try:
            asyncio.run(install_conda(prefix=prefix, **steps["conda"]))
        except Exception as error:
            sys.exit(f"Cannot install the packages of conda: {error}")
        os.environ["CONDA_PREFIX"] = os.environ.pop("VIRTUAL_ENV")
    if "python" in steps:
        check_python(python, steps["python"])

    excluded, forbidden = scratch / "excluded.txt", scratch / "forbidden.txt"
    excluded.write_text("\n".join(steps["excluded"]))
    forbidden.write_text("\n".join(f"{name}<0" for name in steps["excluded"]))
    os.environ.update(UV_PYTHON=str(python), UV_PYTHON_DOWNLOADS="never", UV_SYSTEM_CERTS="1")
    # In AWS, tasks cannot write bytecode into the environment, so each would compile its imports again.
    if not os.environ.get("SYNKTI_INSTANCE_TYPE", "").startswith("local."):
        os.environ["UV_COMPILE_BYTECODE"] = "1"
    pip: list[str | Path] = [uv, "pip", "install", "--excludes", excluded, "--build-constraints", forbidden]
    if "build" in steps and "name" in steps["build"]:
        name = re.sub(r"[-_.]+", "_", steps["build"]["name"]).upper()
        os.environ[f"SETUPTOOLS_SCM_PRETEND_VERSION_FOR_{name}"] = steps["build"]["version"]
    if "uvLock" in steps:
        without = [f"--no-install-package={name}" for name in steps["excluded"]]
        run(uv, "sync", "--frozen", "--active", "--inexact", "--no-install-project", *without)
    if "poetryGroups" in steps:
        export_poetry(uv, steps["poetryGroups"], steps["excluded"], scratch / "poetry.txt")
        run(*pip, "--no-deps", "--index-strategy", "unsafe-first-match", "-r", scratch / "poetry.txt")
    if "pip" in steps:
        run(*pip, *steps["pip"])
    if "build" in steps:
        # These would also apply to the dependencies, so they are set only now.
        for variable in ("SETUPTOOLS_SCM_PRETEND_VERSION", "PDM_BUILD_SCM_VERSION", "POETRY_DYNAMIC_VERSIONING_BYPASS"):
            os.environ.setdefault(variable, steps["build"]["version"])
        run(*pip, "--no-deps", *(["--editable"] if steps["build"]["isEditable"] else []), ".")


if __name__ == "__main__":
    if "VIRTUAL_ENV" not in os.environ:
        sys.exit("The node's Python cannot create a virtual environment. On Debian and Ubuntu, install python3-venv.")
    with tempfile.TemporaryDirectory() as folder:
        planned = json.loads(Path(__file__).with_name("steps.json").read_bytes())
        install(planned, Path(os.environ["VIRTUAL_ENV"]), Path(folder))
