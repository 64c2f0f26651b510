"""Writes the Python project of the light wheel, without the npm package: `python_project.py FOLDER NAME...`."""

import json
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
VERSION = json.loads((ROOT / "package.json").read_bytes())["version"]


def write_project(target: Path, construct_names: list[str]) -> None:
    shutil.copytree(ROOT / "python/synkti", target / "synkti", ignore=shutil.ignore_patterns("__pycache__", ".*"))
    for name in ["python/pyproject.toml", "README.md", "LICENSE"]:
        shutil.copy(ROOT / name, target)
    replace(target / "synkti/__init__.py", "_CONSTRUCT = []", f"_CONSTRUCT = {construct_names}")
    replace(target / "pyproject.toml", 'version = "0"', f'version = "{VERSION}"')


def replace(path: Path, old: str, new: str) -> None:
    text = path.read_text("utf-8")
    if old not in text:
        raise ValueError(f"{path} lacks the text {old}")
    path.write_text(text.replace(old, new, 1), "utf-8")


if __name__ == "__main__":
    write_project(Path(sys.argv[1]), sys.argv[2:])
