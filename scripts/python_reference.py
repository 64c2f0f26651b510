"""Writes the API part of docs/python-reference.md from the docstrings. It needs cloudpickle and tqdm."""

import inspect
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs/python-reference.md"
START = "<!-- scripts/python_reference.py generates this part from the docstrings. -->"
END = "<!-- End of the generated part. -->"
SECTIONS = {
    "Running functions": ["Executor"],
    "Running programs": ["submit", "task", "Task"],
    "Inside a task": ["report", "checkpoint"],
    "Exceptions": ["SynktiError", "UsageError", "TaskFailed", "CallFailed", "RemoteError"],
}


def signature(name: str, value: Any) -> str:
    parameters = [one for one in inspect.signature(value).parameters.values() if one.name != "self"]
    text = str(inspect.Signature([one.replace(annotation=one.empty) for one in parameters])).replace("'", '"')
    if len(name + text) > 100:
        text = "(\n" + "".join(f"    {one},\n" for one in text[1:-1].split(", ")) + ")"
    return f"```python\n{name}{text}\n```"


def markdown(docstring: str) -> str:
    text, _, arguments = inspect.cleandoc(docstring).partition("Args:\n")
    items = re.sub(r"(?m)^ {4}(\S+):", r"- `\1`:", arguments).replace("\n" + " " * 8, "\n  ")
    return re.sub(r"docs/([a-z-]+\.md)", r"[\1](\1)", text + items)


def entry(name: str, value: Any, level: int = 3) -> Iterator[str]:
    if not value.__doc__:
        raise ValueError(f"{name} has no docstring.")
    yield f"{'#' * level} `{name}`"
    # Users create neither tasks nor exceptions.
    if inspect.isfunction(value) or name in ("synkti.Executor", "checkpoint.Batches"):
        yield signature(name, value)
    yield markdown(value.__doc__)
    if inspect.ismodule(value) or inspect.isclass(value):
        for member in getattr(value, "__all__", vars(value)):
            if not member.startswith("_") and name != "checkpoint.Batches":
                yield from entry(f"{name.removeprefix('synkti.')}.{member}", getattr(value, member), level + 1)


def page() -> str:
    import synkti

    if missing := set(synkti.__all__).difference(*SECTIONS.values()):
        raise ValueError(f"Add these names to SECTIONS: {missing}")
    parts = []
    for title, names in SECTIONS.items():
        parts += [f"## {title}", *(part for name in names for part in entry(f"synkti.{name}", getattr(synkti, name)))]
    text = PAGE.read_text()
    return "\n\n".join([text[: text.index(START)] + START, *parts, text[text.index(END) :]])


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT / "python"))
    PAGE.write_text(page())
