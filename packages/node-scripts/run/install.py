"""The setup of `synkti run`: installs a project's packages into the node's virtual environment.

packages/jobs/src/run/dependencies/source.ts describes steps.json. A node has only pip and Python, which can be as old as 3.9. uv does
the work, because pip cannot leave out a package that another one requires.
"""

from __future__ import annotations

import ast
import asyncio
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NoReturn

# Each task gets a copy of this folder.
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(__file__))
from bootstrap import NO_VENV, Bootstrap, install_tools  # noqa: E402
from pins import DOWNLOAD_FAILED, UNREACHABLE, InstallError, Pins  # noqa: E402

# The client fills this in with the `UvConfig` of packages/jobs/src/run/dependencies/uv-config.ts. It is not in steps.json, because
# that file is compared with those of earlier tasks, and settings that a project has always had do not make it other work.
UV_CONFIG = "{}"
TOOLS = ["uv==0.14.0", "packaging>=24"]
RATTLER = "py-rattler>=0.22,<=0.30.2"
POETRY = ["--from", "poetry>=2.2,<3", "--with", "poetry-plugin-export>=1.9,<2", "poetry"]
# uv does not read the settings of pip, and would go past a company's mirror.
PIP_SETTINGS = {
    "index-url": "UV_INDEX_URL",
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "trusted-host": "UV_INSECURE_HOST",
    "proxy": "HTTPS_PROXY",
    "cert": "SSL_CERT_FILE",
}
# An exported environment lists these only because its platform or its channel needs them for the other packages.
CONDA_SUPPORT = re.compile(
    r"_.*|lib(?!rosa|pysal|svm|cst|sass).*|(ld_impl|sysroot|kernel-headers)_.*|.*_(osx|win)-\w+|(xorg|m2w64|msys2|aws-c)-.*"
    r"|vc\d*(_runtime)?|vs20.*|vcomp\d*|ucrt|(intel|llvm)-openmp|mkl([-_].*)?|blas|tbb|numpy-base|python_abi|pip|wheel"
    r"|ca-certificates|certifi|openssl|ncurses|readline|sqlite|tk|tzdata|xz|zlib|zstd|bzip2|lz4-c|expat|icu|krb5|jpeg"
    r"|freetype|lcms2|lerc|openjpeg|brotli(-bin)?|glib(-tools)?|pcre2?|fontconfig|zeromq|yaml|dbus|giflib|c-ares"
    r"|anaconda(-.*)?"
)
OTHER_PYTHONS = ["3.14", "3.13", "3.12", "3.11", "3.10", "3.9", "3.8"]
# The first pattern that the installer's output matches gives the cause.
CAUSES = {
    r"No space left": "The disk is full. Reserve more with --disk.",
    r"Git executable not found|Python\.h: No such|(gcc|g\+\+|cc|c\+\+)'?( failed)?: (No such file|(command )?not found)": (
        "The node is missing Git, a compiler, or Python's headers. Repeat your up command, or set systemPackages in"
        " Workload.tasks. With --local, install them on this machine."
    ),
    DOWNLOAD_FAILED: UNREACHABLE,
    r"Git operation failed|401 Unauthorized|403 Forbidden": (
        "The node was denied access to a package, and does not have your logins. For a private index, store the current"
        " password as a secret, and pass that to the --secret flag of up (see docs/up.md). Otherwise, put the wheel into"
        " the project, and list that path."
    ),
    r"Couldn't parse requirement|Unsupported URL prefix|Unexpected '": (
        "uv cannot read a requirement. If pip can, add: --setup 'pip install -r requirements.txt'"
    ),
}
NO_LIBRARY = (
    r"\S+\.h(pp)?: No such file or directory|cannot find -l\S+|\S+[_-]config (executable )?not found"
    r"|Can ?not find valid pkg-config name|\S+ was not found in the pkg-config search path"
)
PIP_STEPS = ("pip", "retry", "with", "tools")
INDEX_TABLES = r"\[\[(tool\.uv\.)?index]]|index *= *\["


def give_up(prefix: Path, text: str, facts: dict[str, str]) -> NoReturn:
    """Exits with a text for the user. The facts are for the node: see core/tasks/queue/reports/tail-facts.ts."""
    with contextlib.suppress(OSError):
        (prefix / "failure.json").write_text(json.dumps(facts))
    sys.exit(text)


def run(*command: str | Path) -> None:
    """Runs a command, and echoes its stderr. If it fails, raises InstallError with the command and that text."""
    said = []
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, errors="replace") as process:
        for line in process.stderr or ():
            print(line, end="", file=sys.stderr, flush=True)
            said.append(line)
    if process.returncode != 0:
        raise InstallError(list(command), " ".join("".join(said).replace("│", "").split()))


def python_with_wheels(command: list[str | Path], pin: str) -> str | None:
    """Returns the newest Python that has wheels for all packages, or else for the one that failed."""

    def has_wheels(probe: list[str | Path], *flags: str) -> bool:
        with tempfile.TemporaryDirectory() as empty:
            words = [*probe, "--dry-run", "--only-binary=:all:", f"--target={empty}", *flags]
            return subprocess.run(words, capture_output=True, check=False).returncode == 0

    single = [command[0], "pip", "install", "--no-deps", pin]
    if has_wheels(single):
        return None
    fitting = [one for one in OTHER_PYTHONS if has_wheels(single, f"--python-version={one}")]
    complete = (one for one in fitting if command[1] == "pip" and has_wheels(command, f"--python-version={one}"))
    return next(complete, fitting[0] if fitting else None)


def explain(steps: dict[str, Any], command: list[str | Path], said: str) -> tuple[str, dict[str, str]]:
    """Returns the likely cause of a failed installation with what to do, and its facts. `said` is the command's stderr."""
    pin = r"([\w.-]+==[\w.!+]+)"
    failed = re.search(rf"(?:build|Distribution) `{pin}|{pin} (?:has no (?:usable )?wheels|depends on Python)", said)
    package = failed and (failed[1] or failed[2])
    if package and (python := python_with_wheels(command, package)):
        return (
            f"{package} has no wheel for the node's Python, but for {python}.\n{steps['wayOut']}\n"
            f"To get Python {python} for this task, add: --with conda:python={python}"
        ), {"problem": "packages", "python": python}
    for pattern, cause in CAUSES.items():
        if re.search(pattern, said):
            return cause, {"problem": "index"} if pattern == DOWNLOAD_FAILED else {}
    if library := re.search(NO_LIBRARY, said):
        return (
            f"{package or 'A package'} cannot be built on this node. Its build says: {library[0]}\n"
            "If that is a library of the system, add its headers with the --system-packages flag of up. With --local,"
            " install them on this machine."
        ), {}
    problem = "packages"
    missing = re.search(r"(\S+)\s+was\s+not\s+found\s+in\s+the\s+package\s+registry", said)
    if missing and "PIP_INDEX_URL" not in os.environ:
        text = f"The package index has no package called {missing[1]}. Check the name for typos."
    elif missing:
        text = (
            f"The index in PIP_INDEX_URL, which replaces PyPI, has no package called {missing[1]}. Check the name for"
            " typos, or use PIP_EXTRA_INDEX_URL instead to search both."
        )
    elif "No solution found" in said:
        text = "The listed versions contradict each other, or do not exist for this node."
    else:
        problem, text = "build", f"{package or 'A package'} cannot be built or installed on this node."
        if package and "Failed to build" in said:
            text += "\nIt has no wheel for the node's Python, so that version may be older than this Python."
    return f"{text}\n{steps['wayOut']}", {"problem": problem}


def adopt_pip_settings(pip: list[str], skipped: list[str]) -> None:
    """Passes pip's settings on to uv as variables, except for those in `skipped`."""
    listed = subprocess.check_output([*pip, "config", "list"], text=True)
    settings = dict(line.split("=", 1) for line in listed.splitlines() if "=" in line)
    for section in (":env:", "install", "global"):
        for name, variable in PIP_SETTINGS.items():
            if f"{section}.{name}" in settings and name not in skipped:
                value = ast.literal_eval(settings[f"{section}.{name}"])
                os.environ.setdefault(variable, " ".join(value.split()))


def project_text(steps: dict[str, Any]) -> str:
    """Returns the project's settings and requirements."""
    folder, words = Path(steps.get("folder", ".")), steps.get("pip", [])
    paths = [place / name for place in (folder, *folder.parents) for name in ("uv.toml", "pyproject.toml")]
    paths += [Path(os.path.normpath(folder / words[at + 1])) for at, word in enumerate(words) if word == "-r"]
    text = "\n".join(path.read_text(errors="replace") for path in paths if path.is_file())
    return "\n".join([text, *steps.get("projects", {}).values()])


def project_search(steps: dict[str, Any]) -> Callable[[str], re.Match[str] | None]:
    """Returns a function that finds the start of a line in that text."""
    text = project_text(steps)
    return lambda pattern: re.search(rf"^[ \t]*(?:{pattern})", text, re.M)


def prefer_project_indexes(steps: dict[str, Any]) -> None:
    """Changes the steps in place, so that uv takes a package from the first index that has a matching version.

    It does so only if the project names an index for uv, and uses neither pip's `--extra-index-url` nor a best-match
    strategy. Such a project expects its own package, even if PyPI has a higher version of that name.
    """
    has = project_search(steps)
    if has(rf"{INDEX_TABLES}|extra-index-url") and not has("--extra-index-url|index-strategy.*best-match"):
        for key in steps.keys() & set(PIP_STEPS):
            steps[key] = ["unsafe-first-match" if word == "unsafe-best-match" else word for word in steps[key]]


def adopt_user_indexes(steps: dict[str, Any], user: dict[str, Any], scratch: Path) -> list[str]:
    """Orders the indexes on the user's own machine. Returns the settings of pip that must not become variables of uv.

    pip takes the best version of all indexes, and uv the first index that has the package. uv's variables override
    all files, whereas a project overrides the configuration of pip. packages/client/src/local/settings.ts describes `user`.
    """
    env, has = os.environ, project_search(steps)
    skipped = []
    if named := has(r"(?:-i|--index-url)[ =]*(\w+://\S+)"):
        env.setdefault("UV_INDEX_URL", os.path.expandvars(named[1]))
    if user["defaultIndex"] or has(rf"-i |(--)?index-url|({INDEX_TABLES})[^\[]*\bdefault *= *true"):
        skipped.append("index-url")
    extras = env.get("PIP_EXTRA_INDEX_URL", "").split()
    if extras and (user["hasExtras"] or has(rf"{INDEX_TABLES}|extra-index-url")):
        print("Note: both uv and pip have further indexes. uv's come first, then pip's, then the default.", flush=True)
        skipped.append("extra-index-url")
        (scratch / "uv").mkdir()
        added = "".join(f"\n[[index]]\nurl = {json.dumps(url)}\n" for url in extras)
        (scratch / "uv/uv.toml").write_text(Path(user["file"]).read_text() + added)
        env["XDG_CONFIG_DIRS"] = str(scratch)
    elif extras and not (user["hasStrategy"] or has("index-strategy")):
        env["UV_INDEX_STRATEGY"] = "unsafe-best-match"
    for listed in (steps[key] for key in PIP_STEPS if key in steps):
        if "unsafe-best-match" in listed and (user["hasExtras"] or user["hasStrategy"]):
            # An index of the project, such as PyTorch's, can have only old versions of common packages.
            is_lenient = has("--extra-index-url") and not user["hasStrategy"]
            at = listed.index("unsafe-best-match")
            listed[at - 1 : at + 1] = ["--index-strategy=unsafe-first-match"] if is_lenient else []
        if env.get("PIP_NO_INDEX", "").lower() in ("1", "true", "yes", "on"):
            listed.append("--no-index")
    # pip skips a missing folder, at which uv would fail.
    if links := [one for one in env.get("PIP_FIND_LINKS", "").split() if "://" in one or os.path.exists(one)]:
        env.setdefault("UV_FIND_LINKS", ",".join(links))
    for name, variable in ("PIP_PROXY", "HTTP_PROXY"), ("PIP_CLIENT_CERT", "SSL_CLIENT_CERT"):
        if name in env:
            env.setdefault(variable, env[name])
    return skipped


@contextlib.contextmanager
def any_uv_version(folder: Path) -> Iterator[None]:
    """Lifts `required-version` while the setup runs. It is about the uv of the project's authors, and ours is pinned."""
    paths = [place.absolute() / name for place in (folder, *folder.parents) for name in ("uv.toml", "pyproject.toml")]
    with contextlib.ExitStack() as undo:
        for path in filter(Path.is_file, paths):
            body, times = path.read_bytes(), path.stat()
            lifted = re.sub(rb"""(required-version["']?\s*=\s*)(["']+).*?\2""", rb'\1">=0"', body)
            if lifted != body:
                # Each task gets a copy of this folder.
                undo.callback(os.utime, path, ns=(times.st_atime_ns, times.st_mtime_ns))
                undo.callback(path.write_bytes, body)
                path.write_bytes(lifted)
        yield


def conda_name(spec: str) -> str:
    return re.split(r"[^\w.-]", spec.rpartition("::")[2])[0].lower()


def without_build(spec: str) -> str:
    return re.sub(r"^([^=<>]+==?[^=<>,|]+)=[\w.+]+$", r"\1", spec)


async def solve_conda(conda: dict[str, Any], constraints: list[str]) -> Any:
    """Resolves conda's packages.

    An export can come from another platform or channel, so it is loosened step by step as needed.
    """
    import rattler
    from rattler.exceptions import SolverError

    listed, added = conda["packages"], conda.get("added", [])
    if conda.get("keepsPython"):
        added = [*added, f"python={sys.version_info[0]}.{sys.version_info[1]}"]
    machine, priority = rattler.VirtualPackage.detect(), rattler.ChannelPriority.Strict
    while True:
        try:
            # A plain text would be parsed more strictly than by conda. pip brings a Python if the others name none.
            specs = [rattler.MatchSpec(one) for one in [*listed, *added, "pip"]]
            limits = [rattler.MatchSpec(one) for one in constraints]
            return await rattler.solve(
                conda["channels"], specs, virtual_packages=machine, channel_priority=priority, constraints=limits
            )
        except SolverError as error:
            if priority == rattler.ChannelPriority.Strict and len(conda["channels"]) > 1:
                priority = rattler.ChannelPriority.Disabled
                continue
            if not conda.get("isExport"):
                raise
            support = [one for one in listed if CONDA_SUPPORT.fullmatch(conda_name(one))]
            any_patch = [re.sub(r"^(?:.*::)?python==?(\d+\.\d+)\.\d+$", r"python=\1", one) for one in listed]
            if listed != [without_build(one) for one in listed]:
                print(
                    "Note: the listed builds do not fit this node, so it uses other builds of the same versions.",
                    flush=True,
                )
                listed = [without_build(one) for one in listed]
            elif support:
                print("Note: the node chooses its own system libraries, in place of:", *support, flush=True)
                listed = [one for one in listed if one not in support]
            elif listed != any_patch and "python" in str(error):
                print("Note: the node uses a different patch release of Python.", flush=True)
                listed = any_patch
            else:
                raise


def python_with_builds(conda: dict[str, Any], error: Exception) -> str | None:
    """Returns another version of Python with which conda's packages can be installed, if only the node's version is in the way."""
    try:
        # The error may be that Rattler can't be imported.
        from rattler.exceptions import SolverError

        if not (conda.get("keepsPython") and isinstance(error, SolverError)):
            return None
        records = asyncio.run(solve_conda({**conda, "keepsPython": False}, ["python>=3.10"]))
    except Exception:
        return None
    version = next(".".join(str(one.version).split(".")[:2]) for one in records if one.name.normalized == "python")
    return None if version == f"{sys.version_info[0]}.{sys.version_info[1]}" else version


async def install_conda(conda: dict[str, Any], prefix: Path, pins: Pins) -> None:
    import rattler

    names = [re.sub(r"(?<=//)[^/]*@|/t/[^/]+", "", one) for one in conda["channels"]]
    print("Solving the environment with", ", ".join(names), flush=True)
    records = await pins.conda(lambda constraints: solve_conda(conda, constraints))
    if pins.is_check:
        return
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
            "Choose another with the --python flag of up, or with `python` in Workload.tasks.\n"
            "With --local, activate an environment that has it."
        )


def export_poetry(uv: Path, flags: list[str], excluded: list[str], target: Path) -> None:
    """Exports poetry.lock as requirements without the excluded packages, which `poetry install` cannot leave out."""
    run(uv, "tool", "run", "--quiet", *POETRY, "export", *flags, "--output", target)
    lines = target.read_text().replace("\\\n", " ").splitlines()
    target.write_text("\n".join(line for line in lines if re.split(r"[^\w-]", line)[0] not in excluded))


def installed_pins(uv: Path) -> str:
    listed = json.loads(subprocess.check_output([uv, "pip", "list", "--quiet", "--format=json", "--exclude-editable"]))
    return "\n".join(f"{one['name']}=={one['version']}" for one in listed)


def install(steps: dict[str, Any], prefix: Path, scratch: Path, pins: Pins) -> None:
    tools, python = scratch / "tools", prefix / "bin/python"
    uv = tools / "bin/uv"
    user = json.loads(os.environ.get("SYNKTI_USER_UV", "null"))
    bootstrap = Bootstrap(prefix, scratch)
    adopt_pip_settings(bootstrap.pip, adopt_user_indexes(steps, user, scratch) if user else [])
    prefer_project_indexes(steps)
    # The home folder of a setup is its working folder, which each task gets a copy of.
    if Path.home().resolve() == Path.cwd():
        os.environ["HOME"] = str(scratch)
    os.environ.update(PIP_DISABLE_PIP_VERSION_CHECK="1", PIP_ROOT_USER_ACTION="ignore")
    install_tools(bootstrap.pip, [*TOOLS, RATTLER] if "conda" in steps else TOOLS, tools, user, run)
    bootstrap.seed(uv)
    sys.path.insert(0, str(tools))
    if "conda" in steps:
        try:
            asyncio.run(install_conda(steps["conda"], prefix, pins))
        except Exception as error:
            text = f"Cannot install the packages of conda: {str(error).strip()}"
            if re.search(DOWNLOAD_FAILED, str(error)):
                give_up(prefix, f"{text}\nThe installation failed. {UNREACHABLE}", {"problem": "index"})
            if other := python_with_builds(steps["conda"], error):
                text = (
                    f"These conda packages can't be installed with the node's Python, but they can with {other}.\n"
                    f"To get Python {other} for this task, add: --with conda:python={other}"
                )
                give_up(prefix, text, {"problem": "packages", "python": other})
            give_up(prefix, f"{text}\n{steps['wayOut']}", {"problem": "packages"})
    if (prefix / "conda-meta").is_dir():
        os.environ["CONDA_PREFIX"] = os.environ.pop("VIRTUAL_ENV")
    if "python" in steps and not pins.is_check:
        check_python(python, steps["python"])

    excluded, forbidden = scratch / "excluded.txt", scratch / "forbidden.txt"
    excluded.write_text("\n".join(steps["excluded"]))
    forbidden.write_text("\n".join(f"{name}<0" for name in steps["excluded"]))
    os.environ.update(UV_PYTHON=str(python), UV_PYTHON_DOWNLOADS="never", UV_SYSTEM_CERTS="1")
    os.environ["UV_PROJECT_ENVIRONMENT"] = str(prefix)
    # In AWS, tasks cannot write bytecode into the environment, so each would compile its imports again. A node that
    # asks for pins compiles it while the first task runs, unless conda has brought another Python.
    is_left_to_node = pins.folder is not None and not (prefix / "conda-meta").is_dir()
    if not is_left_to_node and not os.environ.get("SYNKTI_INSTANCE_TYPE", "").startswith("local."):
        os.environ["UV_COMPILE_BYTECODE"] = "1"
    pip: list[str | Path] = [uv, "pip", "install", "--excludes", excluded, "--build-constraints", forbidden]
    if "build" in steps and "name" in steps["build"]:
        name = re.sub(r"[-_.]+", "_", steps["build"]["name"]).upper()
        os.environ[f"SETUPTOOLS_SCM_PRETEND_VERSION_FOR_{name}"] = steps["build"]["version"]
    for name, text in steps.get("projects", {}).items():
        Path(__file__).with_name(name).mkdir(exist_ok=True)
        (Path(__file__).with_name(name) / "pyproject.toml").write_bytes(text.encode())
    written = project_text(steps) + json.dumps(steps)
    root, folder = Path.cwd(), Path(steps.get("folder", "."))
    folder.mkdir(parents=True, exist_ok=True)
    os.chdir(folder)
    (scratch / "withheld.txt").write_text("\n".join(steps.get("withheld", [])))
    by_name = [*pip, "--excludes", scratch / "withheld.txt"] if steps.get("withheld") else pip
    # A lock file has the versions of these two steps.
    if "uvSync" in steps and not pins.is_check:
        without = [f"--no-install-package={name}" for name in steps["excluded"]]
        run(uv, "sync", "--frozen", "--inexact", *without, *steps["uvSync"])
    if "poetryExport" in steps and not pins.is_check:
        export_poetry(uv, steps["poetryExport"], steps["excluded"], scratch / "poetry.txt")
        run(*pip, "--no-deps", "--index-strategy", "unsafe-first-match", "-r", scratch / "poetry.txt")
    if "first" in steps:
        pins.pip("first", [*pip, *steps["first"]], written)
    if pins.has("retry"):
        pins.pip("retry", [*by_name, *steps["retry"]], written)
    elif "pip" in steps:
        try:
            pins.pip("pip", [*by_name, *steps["pip"]], written)
        except InstallError as error:
            if "retry" not in steps or (pins.has("pip") and re.search(DOWNLOAD_FAILED, error.args[1])):
                raise
            print("Note: trying again with only the indexes of the project's settings for uv.", flush=True)
            pins.pip("retry", [*by_name, *steps["retry"]], written)
    os.chdir(root)
    pip, by_name = ([*command, *steps.get("inRoot", [])] for command in (pip, by_name))
    if "with" in steps:
        pins.pip("with", [*by_name, *steps["with"]], written)
    if "tools" in steps:
        (scratch / "installed.txt").write_text(installed_pins(uv))
        pins.pip("tools", [*by_name, "--constraints", scratch / "installed.txt", *steps["tools"]], written)
    if "build" in steps and not pins.is_check:
        # These would also apply to the dependencies, so they are set only now.
        for variable in ("SETUPTOOLS_SCM_PRETEND_VERSION", "PDM_BUILD_SCM_VERSION", "POETRY_DYNAMIC_VERSIONING_BYPASS"):
            os.environ.setdefault(variable, steps["build"]["version"])
        run(*pip, "--no-deps", *steps["build"]["arguments"])


if __name__ == "__main__":
    if "VIRTUAL_ENV" not in os.environ:
        sys.exit(NO_VENV)
    planned = json.loads(Path(__file__).with_name(sys.argv[1] if sys.argv[1:] else "steps.json").read_bytes())
    if not sys.argv[1:]:
        planned.update(json.loads(UV_CONFIG))
    with tempfile.TemporaryDirectory() as temporary, any_uv_version(Path(planned.get("folder", "."))):
        environment = Path(os.environ["VIRTUAL_ENV"])
        requested = Pins(environment, Path(temporary), run)
        try:
            install(planned, environment, Path(temporary), requested)
            requested.reply()
        except InstallError as failure:
            explanation, found = explain(planned, *failure.args)
            give_up(environment, f"The installation failed. {explanation}", found)
