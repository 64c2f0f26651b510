"""Installs packages of conda-forge in the setup of a task: see docs/conda-and-mpi.md.

    synkti submit --workdir . --setup 'python3 install.py lammps' --setup-file install.py -- lmp -in melt.in

The packages replace the setup's virtual environment, so their programs are on the PATH of the tasks. Nodes have no
conda, so the script uses Rattler, the conda project's library, which pip can install.
"""

import asyncio
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

RATTLER = "py-rattler==0.30.0"


async def install(packages, prefix):
    import rattler

    # Rattler reads this machine's C library, processor, and GPU driver, and selects builds that run on them.
    machine = rattler.VirtualPackage.detect()
    records = await rattler.solve(["conda-forge"], packages, virtual_packages=machine)
    # A setup can write only inside this folder, so it is emptied instead of replaced.
    for entry in prefix.iterdir():
        shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()
    await rattler.install(records, prefix, execute_link_scripts=True, show_progress=False)


if len(sys.argv) < 2:
    sys.exit("Name the packages, for example: python3 install.py lammps")
if "SYNKTI_SLOT" not in os.environ or "VIRTUAL_ENV" not in os.environ:
    sys.exit("This script replaces the virtual environment, so it runs only in the setup of a task.")
# The environment needs a Python again, or a later `pip install` would go to that of the machine.
has_python = any(re.match(r"python($|[ =<>])", name) for name in sys.argv[1:])
wanted = sys.argv[1:] + ["pip"] + ([] if has_python else ["python=3.12"])
with tempfile.TemporaryDirectory(dir=".") as library:
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", library, RATTLER], check=True)
    sys.path.insert(0, library)
    asyncio.run(install(wanted, Path(os.environ["VIRTUAL_ENV"])))
