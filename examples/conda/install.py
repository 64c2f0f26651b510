"""Installs packages of conda-forge in the setup of a task: see docs/dependencies.md#conda.

    synkti run --setup 'python3 install.py lammps' --setup-file install.py lmp -in melt.in

In place of the packages, you can name an environment.yml: see docs/dependencies.md.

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

LIBRARIES = ["py-rattler==0.30.2", "pyyaml>=6,<7"]
THE_PROJECT = re.compile(r"((-e|--editable)\s+)?\./?(\[.*\])?")


def read_environment(path):
    """Returns the channels, the packages of conda, and the requirements of pip."""
    import yaml

    environment = yaml.safe_load(Path(path).read_bytes()) or {}
    # Anaconda's own channel needs a license in many companies, and conda-forge has the same programs.
    channels = [name for name in environment.get("channels") or [] if name not in ("defaults", "nodefaults")]
    entries = environment.get("dependencies") or []
    requirements = [line for entry in entries if isinstance(entry, dict) for line in entry.get("pip") or []]
    return (
        list(dict.fromkeys(channels + ["conda-forge"])),
        [entry for entry in entries if isinstance(entry, str)],
        # The setup does not see the project's code, and a copy from now would hide later edits from the tasks.
        [line for line in requirements if not THE_PROJECT.fullmatch(line)],
    )


async def install(channels, packages, prefix):
    import rattler

    # Rattler reads this machine's C library, processor, and GPU driver, and selects builds that run on them.
    machine = rattler.VirtualPackage.detect()
    # Rattler would parse a plain text more strictly than conda, and searches only the channels that it is given.
    specs = [rattler.MatchSpec(re.sub(r"^defaults::", "", one)) for one in packages]
    prefixed = [re.sub(r"/(linux-\w+|noarch)$", "", one.split("::")[0]) for one in packages if "::" in one]
    channels = [name for name in dict.fromkeys(channels + prefixed) if name != "defaults"]
    records = await rattler.solve(channels, specs, virtual_packages=machine)
    # A setup can write only inside this folder, so it is emptied instead of replaced.
    for entry in prefix.iterdir():
        shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()
    await rattler.install(records, prefix, execute_link_scripts=True, show_progress=False)


if len(sys.argv) < 2:
    sys.exit("Name the packages, for example: python3 install.py lammps")
if "SYNKTI_SLOT" not in os.environ or "VIRTUAL_ENV" not in os.environ:
    sys.exit("This script replaces the virtual environment, so it runs only in the setup of a task.")
prefix = Path(os.environ["VIRTUAL_ENV"])
with tempfile.TemporaryDirectory(dir=".") as library:
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", library, *LIBRARIES], check=True)
    sys.path.insert(0, library)
    is_file = len(sys.argv) == 2 and sys.argv[1].endswith((".yml", ".yaml"))
    channels, packages, requirements = read_environment(sys.argv[1]) if is_file else (["conda-forge"], sys.argv[1:], [])
    # The environment needs a Python again, or a later `pip install` would go to that of the machine.
    has_python = any(re.match(r"(.*::)?python($|[ =<>~!])", name) for name in packages)
    asyncio.run(install(channels, packages + ["pip"] + ([] if has_python else ["python=3.12"]), prefix))
if requirements:
    # As with conda, a line can be an option such as `-r requirements.txt`, whose path starts at the environment's file.
    with tempfile.NamedTemporaryFile("w", dir=Path(sys.argv[1]).parent) as file:
        print(*requirements, sep="\n", file=file, flush=True)
        subprocess.run([prefix / "bin/python", "-m", "pip", "install", "-r", file.name], check=True)
