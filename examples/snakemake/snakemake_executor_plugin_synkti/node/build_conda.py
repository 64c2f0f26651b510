"""Builds the conda environments beside this script in the setup of a task, which then seals them.

Snakemake itself builds them, so that their names, pins, and post-deploy scripts are what a job expects.
"""

import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
TARGET = Path(os.environ["VIRTUAL_ENV"], "snakemake")
RATTLER = "py-rattler==0.30.2"


async def install_conda(scratch):
    """Nodes have no conda, so this uses Rattler, the conda project's library, which pip can install."""
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", scratch, RATTLER], check=True)
    sys.path.insert(0, scratch)
    import rattler

    records = await rattler.solve(["conda-forge"], ["conda"], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, TARGET / "conda", execute_link_scripts=True, show_progress=False)
    (TARGET / "conda/.condarc").write_text("channel_priority: strict\n")


with tempfile.TemporaryDirectory(dir=".") as temporary:
    scratch = Path(temporary).resolve()
    if shutil.which("conda") is None:
        asyncio.run(install_conda(str(scratch / "library")))
    files = sorted(HERE.glob("*.yaml"))
    rules = [f"rule r{n}:\n  output: 'r{n}'\n  conda: {str(file)!r}\n  shell: 'true'\n" for n, file in enumerate(files)]
    (scratch / "Snakefile").write_text("".join(rules))
    flags = ["--cores", "1", "--sdm", "conda", "--conda-create-envs-only", "--conda-prefix", TARGET / "envs"]
    variables = {"PATH": f"{os.environ['PATH']}:{TARGET}/conda/condabin", "CONDA_PKGS_DIRS": str(scratch / "packages")}
    command = [sys.executable, "-m", "snakemake", *(f"r{n}" for n in range(len(files))), *flags]
    code = subprocess.run(command, cwd=scratch, env={**os.environ, **variables}).returncode
sys.exit(code)
