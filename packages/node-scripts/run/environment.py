"""Gives a task a virtual environment of its own, so that what it installs reaches no other task.

A copy of the node's shared environment would take too long, so there are two stages:

1. `create` links each package as a whole. That takes milliseconds, and is all that most tasks need.
2. An installer would write through such links. So before one starts, `separate` turns them into real folders with a link
   for each file, which installers replace like any other file. pip reaches it through a module that stands in for pip.
   uv, Poetry, and PDM reach it through a .pth file, because they first query Python with -I or -E.

A conda environment can have a Python as old as 3.6. Each task waits for this file, so it imports little.
"""

import os
import sys
import sysconfig
from os.path import dirname, exists, isdir, islink, join, lexists, realpath

MODULE = "_synkti_environment"
MODELS = "_synkti_models"
INPUTS = "_synkti_inputs"
HOOK = f"import sys; sys.flags.ignore_environment and __import__('{MODULE}').separate()\n"
PIP_STAND_IN = f"""import importlib, runpy, sys, {MODULE}
{MODULE}.separate()
importlib.invalidate_caches()
if __name__ == "__main__":
    runpy.run_module("pip", run_name="__main__", alter_sys=True)
else:
    del sys.modules["pip"]
    import pip
"""
PIP_COMMAND = "import runpy\nrunpy.run_module('pip', run_name='__main__', alter_sys=True)\n"
# The link to the real pip has this name until the second stage.
HIDDEN_PIP = ".pip"
# These folders can have files of our own beside the links.
MIRRORED = ("bin", "lib", "share", "share/jupyter")
MAX_SHEBANG_BYTES = 127
VERSION = f"{sys.version_info[0]}.{sys.version_info[1]}"


def read(path: str, size: int = -1) -> bytes:
    with open(path, "rb") as file:
        return file.read(size)


def write(path: str, body: bytes, mode: int = 0o644) -> None:
    """Creates a file with this mode. Raises if it exists."""
    with open(path, "xb") as file:
        file.write(body)
    os.chmod(path, mode)


def link_missing(source: str, target: str) -> None:
    """Links each entry of `source` that `target` lacks into `target`, except for `.lock`."""
    for name in set(os.listdir(source)) - set(os.listdir(target)) - {".lock"}:
        os.symlink(join(source, name), join(target, name))


def shebang(prefix: str) -> bytes:
    """Returns the `#!` line for the Python at `prefix`. It uses `env` if the path is too long or has a space."""
    line = os.fsencode(f"#!{prefix}/bin/python")
    return line if len(line) < MAX_SHEBANG_BYTES and b" " not in line else b"#!/usr/bin/env python"


def copy_commands(shared: str, prefix: str) -> None:
    """Copies the packages' commands with the task's Python in them.

    The originals would not see what the task installs.
    """
    old, new = os.fsencode(shared), os.fsencode(prefix)
    for name in os.listdir(join(shared, "bin")):
        source, target = join(shared, "bin", name), join(prefix, "bin", name)
        if lexists(target) or not os.path.isfile(source) or not os.access(source, os.R_OK):
            continue
        head = read(source, 512)
        if head.startswith(b"#!" + old + b"/bin/python") and b" " not in head.partition(b"\n")[0]:
            write(target, shebang(prefix) + b"\n" + read(source).partition(b"\n")[2], 0o755)
        elif name == "activate" or (head.startswith(b"#!") and old + b"/bin/python" in head):
            write(target, read(source).replace(old, new), 0o755)


def copy_kernels(shared: str, prefix: str) -> None:
    """Copies Jupyter's kernels with the task's Python in them.

    conda's kernel names a Python, into which `%pip` installs.
    """
    kernels = join("share", "jupyter", "kernels")
    if not isdir(join(shared, kernels)):
        return
    os.makedirs(join(prefix, dirname(kernels)))
    link_files(join(shared, kernels), join(prefix, kernels))
    for name in os.listdir(join(prefix, kernels)):
        path = join(prefix, kernels, name, "kernel.json")
        if islink(path) and not islink(dirname(path)):
            body = read(path).replace(os.fsencode(f"{shared}/bin/python"), os.fsencode(f"{prefix}/bin/python"))
            os.unlink(path)
            write(path, body)


def real_folders(prefix: str, *names: str) -> "list[str]":
    """Returns those of the names that are folders in `prefix`, and not links."""
    top = realpath(prefix)
    return [name for name in names if isdir(join(top, name)) and realpath(join(top, name)) == join(top, name)]


def mirror(shared: str, prefix: str, packages: str) -> None:
    """Links the packages and the other entries of the shared environment into the task's."""
    theirs = sysconfig.get_path("purelib")
    if isdir(join(theirs, "pip")):
        os.symlink(join(theirs, "pip"), join(packages, HIDDEN_PIP))
    # setuptools edits these files in place.
    for name in os.listdir(theirs):
        if name.endswith(".pth"):
            write(join(packages, name), read(join(theirs, name)))
    link_missing(theirs, packages)
    if islink(join(packages, "pip")):
        os.unlink(join(packages, "pip"))
    copy_commands(shared, prefix)
    copy_kernels(shared, prefix)
    for folder in [*real_folders(prefix, *MIRRORED), ""]:
        link_missing(join(shared, folder), join(prefix, folder))


def use_cached_models(packages: str) -> None:
    """Installs cached_models.py, if the node shares models and the environment has the library that downloads them."""
    folder = join(dirname(os.getcwd()), ".models")
    if exists(join(folder, "socket")) and any(isdir(join(path, "huggingface_hub")) for path in sys.path):
        write(join(packages, f"{MODELS}.py"), read(join(dirname(__file__), "cached_models.py")))
        write(join(packages, f"{MODELS}.pth"), f"import {MODELS}; {MODELS}.install({folder!a})\n".encode())


def create(prefix: str) -> None:
    """Creates the task's environment at `prefix`, with links to the shared packages."""
    shared, python = sys.prefix, realpath(sys.executable)
    is_virtual = exists(join(shared, "pyvenv.cfg"))
    is_mirrored = is_virtual or realpath(shared) == realpath(os.environ.get("VIRTUAL_ENV", prefix))
    packages = join(prefix, "lib", os.path.basename(dirname(os.__file__)), "site-packages")
    os.makedirs(join(packages, "__pycache__"))
    os.mkdir(join(prefix, "bin"))
    os.symlink("lib", join(prefix, "lib64"))
    settings = (
        f"home = {dirname(python)}\nversion = {VERSION}.{sys.version_info[2]}\n"
        f"include-system-site-packages = {'false' if is_mirrored else 'true'}\n"
    )
    write(join(prefix, "pyvenv.cfg"), read(join(shared, "pyvenv.cfg")) if is_virtual else settings.encode())
    for suffix in ("", "3", VERSION):
        os.symlink(python, join(prefix, "bin", f"python{suffix}"))
        write(join(prefix, "bin", f"pip{suffix}"), shebang(prefix) + b"\n" + PIP_COMMAND.encode(), 0o755)
    write(join(packages, f"{MODULE}.py"), read(__file__))
    write(join(packages, f"{MODULE}.pth"), HOOK.encode())
    write(join(packages, "pip.py"), PIP_STAND_IN.encode())
    # A command can replace PYTHONPATH, or tell Python to ignore it.
    observer = join(dirname(realpath(__file__)), "lib", f"{INPUTS}.py")
    if exists(observer):
        os.symlink(observer, join(packages, f"{INPUTS}.py"))
        line = f"import sys; sys.version_info < (3, 8) or __import__('{INPUTS}')\n"
        write(join(packages, f"{INPUTS}.pth"), line.encode())
    use_cached_models(packages)
    if is_mirrored:
        mirror(shared, prefix, packages)


def link_files(source: str, target: str) -> None:
    """Recreates the tree of `source` at `target`, with real folders and a link for each file."""
    os.mkdir(target)
    for entry in os.scandir(source):
        link = link_files if entry.is_dir(follow_symlinks=False) else os.symlink
        link(entry.path, join(target, entry.name))


def unpack_pip(packages: str) -> None:
    """Unpacks the wheel of pip that comes with Python.

    Without a setup, Python may have only the wheel of pip. `ensurepip` would take seconds to install it.
    """
    import glob
    import zipfile

    folders = [sysconfig.get_config_var("WHEEL_PKG_DIR"), join(dirname(os.__file__), "ensurepip", "_bundled")]
    for folder in [*filter(None, folders), "/usr/share/python-wheels", "/usr/share/python3-wheels"]:
        for wheel in glob.glob(join(folder, "pip-*.whl")):
            with zipfile.ZipFile(wheel) as archive:
                archive.extractall(packages)
            return


def separate() -> None:
    """Turns each linked folder into a real one with a link for each file, and provides the real pip.

    It does so once.
    """
    import fcntl

    packages = dirname(__file__)
    prefix = dirname(dirname(dirname(packages)))
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not exists(join(packages, "pip.py")):
            return
        folders = [prefix, packages, *(join(prefix, name) for name in real_folders(prefix, *MIRRORED))]
        for entry in [entry for folder in folders for entry in os.scandir(folder)]:
            source = os.readlink(entry.path) if entry.is_symlink() else ""
            if os.path.isabs(source) and isdir(source) and not islink(source):
                # Other processes of the task can import the package meanwhile.
                ready = join(prefix, f".separated-{os.getpid()}")
                link_files(source, ready)
                os.unlink(entry.path)
                os.rename(ready, entry.path)
        if exists(join(packages, HIDDEN_PIP)):
            os.rename(join(packages, HIDDEN_PIP), join(packages, "pip"))
        else:
            unpack_pip(packages)
        for name in ("pip.py", f"{MODULE}.pth"):
            os.unlink(join(packages, name))


if __name__ == "__main__":
    try:
        create(sys.argv[1])
    except OSError as error:
        sys.exit(f"synkti: The task shares the node's packages, because it cannot get its own environment: {error}")
