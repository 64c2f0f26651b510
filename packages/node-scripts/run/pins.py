"""Records the versions that each step of install.py chooses, so that other nodes can install exactly the same ones.

A node names a folder in SYNKTI_PINS, and puts request.json there. Its action is one of these:

    resolve, refresh    Install the newest versions. `refresh` trusts no cached answer of an index.
    repeat              Install the versions of `pins`, as far as they still exist.
    check               Install nothing, and answer with `pins` if `refresh` would still choose them.

The answer in reply.json becomes the `pins` of later requests. Others can read it, so it never has a login.
"""

from __future__ import annotations

import json
import os
import platform
import re
import subprocess
import sys
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, Union

Command = Sequence[Union[str, Path]]
# The pin of a package from any other URL. Its content can change, and a query can be a secret.
FROM_URL = "url"
LOGIN = r"(?<=://)(?!git@)[^/\s\"']*@"
# An index that refuses the node also seems to lack the version. Such a problem passes, so it must not drop a pin.
UNREACHED = r"authentication credentials|401 Unauthorized|403 Forbidden|error sending request|dns error|timed out"
# uv, Git, and rattler report a failed download like this. pip installs only our tools, and calls any failing index empty.
DOWNLOAD_FAILED = (
    r"dns error|error sending request|invalid peer certificate|error decoding response body|network timeout|operation timed out"
    r"|HTTP status (server error|client error \((408|429))|returned error: (5\d\d|408|429)|Could not resolve host|early EOF"
    r"|Failed to connect to|Connection (refused|reset|timed out)|Empty reply from server|NewConnectionError|CERTIFICATE_VERIFY"
    r"|Read timed out|Max retries exceeded|HTTP error (5\d\d|408|429)|IncompleteRead|incomplete-download|from versions: none"
)
UNREACHABLE = "The node cannot reach the package index. Check its route to the internet, and the settings of pip."
LOST_COMMIT = (
    r"not our ref|unadvertised object|unknown revision|bad object|failed to find|find remote ref|conflicting URLs"
)


class InstallError(Exception):
    """Has the command that failed, and what it wrote to standard error."""


def normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def installed_in(prefix: Path) -> dict[str, str]:
    """Returns the version, the Git URL with its commit, or FROM_URL for each package. The project's own files have no pin."""
    found = {}
    for info in prefix.glob("lib/*/site-packages/*.dist-info"):
        name, _, version = info.stem.rpartition("-")
        if (info / "direct_url.json").is_file():
            origin = json.loads((info / "direct_url.json").read_bytes())
            if "vcs_info" in origin:
                url = re.sub(rf"{LOGIN}|[?#].*", "", origin["url"])
                inner = f"#subdirectory={origin['subdirectory']}" if "subdirectory" in origin else ""
                version = f"git+{url}@{origin['vcs_info']['commit_id']}{inner}"
            elif origin["url"].startswith("file:"):
                continue
            else:
                version = FROM_URL
        found[normalized(name)] = version
    return found


def is_git(pin: str) -> bool:
    return pin.startswith("git+")


def with_login(url: str, written: str) -> str:
    """Gives a recorded URL the login that the user has written for the same repository."""
    scheme, _, rest = url.partition("://")
    repository = re.sub(r"(\.git)?@\w+(#.*)?$", "", rest)
    login = re.search(rf"({LOGIN}){re.escape(repository)}", written)
    return f"{scheme}://{login[1]}{rest}" if login else url


def lost_pins(pins: dict[str, str], said: str) -> list[str]:
    """Returns the packages whose pins have made an installation fail."""
    if re.search(f"{UNREACHED}|{DOWNLOAD_FAILED}", said):
        return []
    if "No solution found" not in said:
        commits = [name for name, pin in pins.items() if is_git(pin)] if re.search(LOST_COMMIT, said) else []
        return [name for name in commits if pins[name].rpartition("@")[2][:12] in said] or commits
    named = {name: rf"(?<![\w.-]){re.escape(name)}(\[.*?\]|\{{.*?\}})?=={re.escape(pin)}" for name, pin in pins.items()}
    missing = [name for name, pin in named.items() if re.search(rf"no version of {pin}|{pin} has no ", said)]
    # The successor of a lost version can conflict with other pins.
    return missing or [name for name, pin in named.items() if re.search(pin, said)]


def resolve_strictly(command: Command) -> str:
    """Returns what uv says in a dry run. It keeps quiet about an index that refuses the node, unless it takes the first index."""
    strict = [re.sub(r"unsafe-(best|first)-match$", "first-index", str(word)) for word in command]
    variables = {**os.environ, "UV_INDEX_STRATEGY": "first-index"}
    said = subprocess.run([*strict, "--dry-run"], env=variables, capture_output=True, text=True, check=False).stderr
    return " ".join(said.split())


def loosened(pins: dict[str, str], lost: list[str]) -> dict[str, str]:
    """Returns the pins for the next try. A build can add a local version such as +cu128, which no index then lists."""
    if local := [name for name in lost if "+" in pins[name] and not is_git(pins[name])]:
        print("Trying again with any build of the earlier version of", ", ".join(local), flush=True)
        return {name: pin.partition("+")[0] if name in local else pin for name, pin in pins.items()}
    print("Trying again without the earlier version of", ", ".join(lost), flush=True)
    return {name: pin for name, pin in pins.items() if name not in lost}


class Pins:
    """Runs the steps that choose versions, with the pins of the request, and collects those for the reply."""

    def __init__(self, prefix: Path, scratch: Path, run: Callable[..., None]) -> None:
        self.prefix, self.scratch, self.run = prefix, scratch, run
        self.folder = Path(os.environ.pop("SYNKTI_PINS")) if "SYNKTI_PINS" in os.environ else None
        self.request = json.loads((self.folder / "request.json").read_bytes()) if self.folder else {}
        self.is_check = self.request.get("action") == "check"
        self.given = json.loads(self.request.get("pins", '{"steps": {}}'))
        self.is_same_machine = self.given.get("machine") == platform.machine()
        self.steps: dict[str, dict[str, str]] = {}

    def has(self, step: str) -> bool:
        """True if the request has pins for this step."""
        return step in self.given["steps"]

    def reply(self) -> None:
        """Writes the pins into reply.json, if the node has asked for them."""
        if self.folder:
            own = json.dumps({"machine": platform.machine(), "steps": self.steps}, sort_keys=True)
            (self.folder / "reply.json").write_text(self.request["pins"] if self.is_check else own)

    def pip(self, step: str, command: Command, written: str) -> None:
        """Runs `uv pip install`. `written` has the user's requirements, in which a Git URL can have a login.

        It records the installed versions, and retries without the pins that can no longer be installed. For a `check`
        request, it installs nothing.
        """
        pins = dict(self.given["steps"].get(step, {}))
        if "--preview-features=pylock" in command:
            # A lock file has its own versions, and uv refuses constraints beside it.
            return None if self.is_check else self.run(*command)
        if self.is_check:
            return self._check(command, pins)
        if not self.is_same_machine:
            # A build such as 2.0+cpu need not exist for another architecture.
            pins = {name: pin if is_git(pin) else pin.partition("+")[0] for name, pin in pins.items()}
        before = installed_in(self.prefix)
        refresh = ["--refresh"] if self.request.get("action") == "refresh" else []
        while True:
            try:
                self.run(*command, *refresh, *self._flags(pins, written))
                break
            except InstallError as error:
                lost = lost_pins(pins, error.args[1])
                if not lost:
                    raise
                if refusal := self._refusal(command, pins, written):
                    print(refusal, file=sys.stderr, flush=True)
                    raise InstallError(error.args[0], refusal) from error
                # The cache may only lack a release that another node has seen.
                if refresh:
                    pins = loosened(pins, lost)
                else:
                    print("Trying again with a fresh list of the index's releases", flush=True)
                refresh = ["--refresh"]
        self._complete(command, pins, written)
        self.steps[step] = {name: pin for name, pin in installed_in(self.prefix).items() if before.get(name) != pin}
        return None

    def _refusal(self, command: Command, pins: dict[str, str], written: str) -> str | None:
        """Returns uv's error if an index refuses the node, and may therefore have the lost versions after all.

        An index on S3 also answers 403 for each name that it lacks. It accepts the node if it lists any of the packages. uv's
        own hint about that appears only by chance, but uv always names the index of a package that lacks the wanted version.
        """
        said = resolve_strictly([*command, *self._flags(pins, written)])
        if not re.search(f"{UNREACHED}|{DOWNLOAD_FAILED}", said):
            return None
        forbidding = re.search(r"An index \((\S+)\) returned a 403", said)
        if forbidding is None:
            return said
        others, impossible = self.scratch / "other-pins.txt", self.scratch / "impossible-pin.txt"
        for name in pins:
            others.write_text("\n".join(pins.keys() - {name}))
            impossible.write_text(f"{name}==0.0.0.0.0.1")
            probe = [*command, "--refresh", "--no-deps", "--excludes", others, "--overrides", impossible, name]
            if f"was found on {forbidding[1]}," in resolve_strictly(probe):
                return None
        return said

    def _flags(self, pins: dict[str, str], written: str) -> list[str]:
        """Writes the pins into files, and returns the flags that pass them to uv.

        A constraint keeps the extras and markers of a requirement, but only an override can replace a branch of Git.
        """
        lines = {
            "constraint": [f"{name}=={pin}" for name, pin in pins.items() if pin != FROM_URL and not is_git(pin)],
            "override": [f"{name} @ {with_login(pin, written)}" for name, pin in pins.items() if is_git(pin)],
        }
        flags = []
        for kind, listed in lines.items():
            if listed:
                (self.scratch / f"pin-{kind}s.txt").write_text("\n".join(listed))
                # The flag replaces the variable, which a cluster can set.
                paths = [*os.environ.get(f"UV_{kind.upper()}", "").split(), self.scratch / f"pin-{kind}s.txt"]
                flags += [f"--{kind}s={path}" for path in paths]
        return flags

    def _complete(self, command: Command, pins: dict[str, str], written: str) -> None:
        """Installs the pinned packages that are still missing, because an override drops the extras of its package."""
        missing = sorted(pins.keys() - installed_in(self.prefix).keys())
        if missing and self.is_same_machine and any(map(is_git, pins.values())):
            # The command has the indexes, and finds everything else installed.
            self.run(*command, *self._flags(pins, written), *(name for name in missing if pins[name] != FROM_URL))

    def _check(self, command: Command, pins: dict[str, str]) -> None:
        """Exits if a fresh resolution of the step would change a pin.

        It resolves for an empty environment. That can find a difference too many, which only costs an installation.
        """
        python = self.given["steps"].get("conda", {}).get("python", "").partition(" ")[0]
        flags = ["--dry-run", "--refresh", "--reinstall", *([f"--python-version={python}"] if python else [])]
        listed = subprocess.run([*command, *flags], capture_output=True, text=True, check=True).stderr
        chosen = dict(re.findall(r"^ [+~] ([\w.-]+)(?:==| @ )(.*)", listed, re.M))
        for name, pin in pins.items():
            now = chosen.get(name, "")
            if not (pin.rpartition("@")[2].partition("#")[0] in now if is_git(pin) else pin == now):
                raise SystemExit(f"{name} would change.")

    async def conda(self, solve: Callable[[list[str]], Awaitable[Any]]) -> Any:
        """Solves with the pinned versions, records the result as pins, and returns its records.

        `solve` takes constraints. A build for a GPU or an architecture may not fit this node, so the pins are loosened
        after each failure. For a `check` request, the process exits if the result differs from the pins.
        """
        from rattler.exceptions import SolverError

        given = self.given["steps"].get("conda", {})
        pins = {} if self.is_check else dict(given)
        while True:
            try:
                records = await solve([f"{name} =={pin}" for name, pin in pins.items()])
                break
            except SolverError as error:
                versions = {name: pin.partition(" ")[0] for name, pin in pins.items()}
                named = [
                    name
                    for name, pin in pins.items()
                    if re.search(rf"(?<![\w.-]){re.escape(name)} ?=={re.escape(pin)}", str(error))
                ]
                if not pins:
                    raise
                pins = (
                    versions if versions != pins else {name: pins[name] for name in pins if named and name not in named}
                )
        self.steps["conda"] = {one.name.normalized: f"{one.version} {one.build}" for one in records}
        if self.is_check and self.steps["conda"] != given:
            raise SystemExit("The packages of conda would change.")
        return records
