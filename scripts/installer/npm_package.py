"""Builds the npm package of the light wheel in a copy of the sources, so that the checkout stays as it is.

TypeScript compiles the construct, which `up` and `init` need. Only other languages need jsii, which takes much longer.
"""

import json
import os
import re
import runpy
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from python_project import ROOT

SOURCES = "agent aws bin core docs examples lambda lib packages python scripts *.json *.md *.toml index.ts LICENSE .npmrc"
IGNORED = shutil.ignore_patterns("node_modules", "test", "cdk.out", "__pycache__", ".*_cache", ".venv")
# Only tests, checks, and the full wheel need these packages.
UNUSED = re.compile(
    r"@(biomejs|cloud-copilot|vitest)/.*|jsii.*|aws-cdk|cdk-nag|fast-check|knip|openai|playwright-core|tsx|vitest"
)


def copy_sources(target: Path) -> None:
    target.mkdir()
    for path in (path for pattern in SOURCES.split() for path in ROOT.glob(pattern)):
        if path.is_dir():
            shutil.copytree(path, target / path.name, symlinks=True, ignore=IGNORED)
        else:
            shutil.copy(path, target)


def require_node() -> None:
    """Exits with a message unless Node.js and npm can build the package."""
    try:
        node = runpy.run_path(str(ROOT / "python/synkti/_node.py"))["find_node"]()
    except LookupError as error:
        sys.exit(str(error))
    if node != shutil.which("node"):
        os.environ["PATH"] = os.path.dirname(node) + os.pathsep + os.environ["PATH"]
    if shutil.which("npm") is None:
        sys.exit("npm is not on the PATH, and Synkti needs it. Install it with Node.js (Debian: npm), and try again.")


def build_package(work: Path) -> Path:
    """Returns the packed file, which is in the new folder `work`."""
    copy_sources(work)
    install_tools(work)
    with ThreadPoolExecutor() as threads:
        bundled = threads.submit(run, work, "npm run --silent build")
        for project in ["tsconfig.build.json", "tsconfig.jsii.json"]:
            run(work, f"node_modules/.bin/tsc --project {project} --noCheck")
        bundled.result()
    run(work, "node scripts/link-compiled.ts")
    run(work, "npm pack --ignore-scripts --loglevel=error --pack-destination .")
    return next(work.glob("*.tgz"))


def install_tools(work: Path) -> None:
    """Installs the versions of the lock file, and npm verifies their digests."""
    package = json.loads((work / "package.json").read_bytes())
    tools = {name: version for name, version in package["devDependencies"].items() if not UNUSED.fullmatch(name)}
    (work / "package.json").write_text(json.dumps({**package, "devDependencies": tools}))
    for pattern in package["workspaces"]:
        for manifest in work.glob(f"{pattern}/package.json"):
            manifest.write_text(json.dumps({**json.loads(manifest.read_bytes()), "devDependencies": {}}))
    add_addresses(work)
    command = "npm ci --include=dev --include=optional --ignore-scripts --no-audit --no-fund --loglevel=error"
    if subprocess.run(command.split(), cwd=work).returncode != 0:
        # A company's registry can keep its files at other addresses.
        shutil.copy(ROOT / "package-lock.json", work)
        run(work, command)
    shutil.copy(ROOT / "package.json", work)


def add_addresses(work: Path) -> None:
    """Without the address of a package's file, npm first downloads the list of all its versions, which is often larger."""
    listed = subprocess.run(["npm", "config", "list", "--json"], cwd=work, stdout=subprocess.PIPE)
    settings = json.loads(listed.stdout) if listed.returncode == 0 else {}
    lock = json.loads((work / "package-lock.json").read_bytes())
    for folder, entry in lock["packages"].items():
        name = entry.get("name", folder.rpartition("node_modules/")[2])
        scope, _, short = name.rpartition("/")
        registry = settings.get(f"{scope}:registry", settings.get("registry"))
        if registry and "integrity" in entry:
            entry.setdefault("resolved", f"{registry.rstrip('/')}/{name}/-/{short}-{entry['version']}.tgz")
    (work / "package-lock.json").write_text(json.dumps(lock))


def run(work: Path, command: str) -> None:
    print(command, flush=True)
    if subprocess.run(command.split(), cwd=work).returncode != 0:
        sys.exit(f"Cannot build Synkti, because `{command}` failed. Fix the error above, and try again.")
