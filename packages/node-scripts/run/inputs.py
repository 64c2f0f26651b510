"""Stops a task when its Python misses a variable, a path, or a module that the user's machine has. docs/design/inputs.md has the rules.

It runs at the start of each Python from 3.8 on, so it imports nothing that is not loaded yet until it suspects a miss.
packages/jobs/src/run/inputs/left-out.ts writes the list of names, and reads the sentences of `stop` from the log.
"""

from __future__ import annotations

import _thread
import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import FrameType
    from typing import Any

OWN_FOLDER = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
ROOT, STANDARD = os.path.dirname(OWN_FOLDER), os.path.dirname(os.__file__)
# No variable leads there, because a child can get an environment of its own. See agent/tasks/execution/execution-folders.ts.
MARKER_FOLDER = os.path.join(os.path.dirname(ROOT), "marker")
PROGRAM_PID = int(os.environ.get("SYNKTI_PROGRAM_PID", "0"))
# These read a variable because the project has told them to.
SETTINGS = {"click", "configargparse", "decouple", "dotenv", "dynaconf", "environ", "environs", "envparse"}
SETTINGS |= {"jsonargparse", "omegaconf", "starlette", "typer"}
# Inside such a function of a library, a test for a path only prepares a write, or spells the path out.
PREPARES = r"loggers?\.|\._?(save|write|dump|export|to_|m(k|ake)_?dir|copy|move|touch|(join)?realpath|resolve$)\w*$"
# Python's search for modules lists their folders, and a pattern has an event of its own.
SEARCHES = r"^(_frozen_)?importlib|^(glob|pkgutil|linecache|site|zipimport)\.|^pathlib.*(select|glob)|rmtree"

# The kind of each name: see left-out.ts.
variables: dict[str, str] = {}
paths: dict[str, str] = {}
modules: set[str] = set()
children: dict[str, list[str]] = {}
# A path that has none of these names is not left out.
top_names: set[str] = set()
written: set[str] = set()
# The task has started these files anew, where a plain run would have added to them.
extended: set[str] = set()
busy: set[int] = set()
clear_folders: tuple[str, ...] = ()
opened = 0


def stop(kind: str, name: str, frame: FrameType) -> None:
    """Fails the task without a retry. An exception could be caught, and a pool would replace a worker that exits."""
    user = next((one for one in stack(frame) if is_own(one)), frame)
    reader = os.path.relpath(user.f_code.co_filename, ROOT) if is_own(user) else "the program"
    reader = reader if os.path.isfile(os.path.join(ROOT, reader)) else "the program"
    if kind == "variable":
        text = f"{reader} reads the variable {name}, which your shell sets.\n"
        text += f"Add --env {name}, or --secret {name} for a credential. To go without it, add --without {name}."
    elif kind == "module":
        text = f"{reader} imports {name}, which your Python has, but the task lacks.\n"
        text += "Add its package with --with. To go without it, add --without optional-imports."
    else:
        verb = {"list": "lists", "entry": "lists the folder of"}.get(kind, "uses")
        text = f"{reader} {verb} {shown(name)}, which was not sent."
        if written.intersection(ancestors(name)):
            text += " The program also creates something there."
        last = os.path.realpath((sys.argv or ["."])[-1])
        if last in written and last not in ancestors(name):
            text += f"\nThe program has created its last argument, {shown(last)}."
        if name.startswith(ROOT + "/") and not shown(name).startswith("/"):
            text += "\nPass it or its folder to --data if it is an input, or else to --without."
        else:
            text += "\nIt lies outside the folder that was sent. To go without it, pass it to --without."
    text = f"The task stopped, because {text}"
    for action in (
        lambda: sys.stdout.flush(),
        lambda: os.write(2, os.fsencode(f"\n{text}\n")),
        lambda: append("problem", text, os.O_EXCL),
        lambda: PROGRAM_PID not in (0, os.getpid()) and os.kill(PROGRAM_PID, 9),  # type: ignore[func-returns-value]
    ):
        try:  # noqa: SIM105
            action()
        except Exception:
            pass
    os._exit(1)


def append(name: str, text: str, flags: int = 0) -> None:
    """Adds to a file that agent/tasks/execution/missed-inputs.ts reads."""
    if os.path.isdir(MARKER_FOLDER):
        file = os.open(f"{MARKER_FOLDER}/{name}", os.O_WRONLY | os.O_CREAT | os.O_APPEND | flags, 0o644)
        os.write(file, os.fsencode(text))
        os.close(file)


def is_own(frame: FrameType) -> bool:
    """True if the frame runs the project's code, which includes `python -c` and the cells of a notebook."""
    file = str(frame.f_globals.get("__file__") or "")
    if not file:
        return frame.f_globals.get("__name__") == "__main__"
    return os.path.abspath(file).startswith(ROOT + "/") and "/.synkti-" not in file and "/site-packages/" not in file


# The worker of an Executor replaces this and `is_own`, and sets `sees_all`, because its caller judges each variable.
report: Callable[[str, str, FrameType], None] = stop
sees_all = False


def stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        if frame.f_globals is not globals():
            yield frame
        frame = frame.f_back


def is_standard(frame: FrameType) -> bool:
    file = frame.f_code.co_filename
    return file.startswith(("<frozen ", STANDARD + "/")) and "-packages/" not in file


def find_caller() -> tuple[FrameType | None, list[str]]:
    """Returns the nearest frame outside the standard library, and the functions of libraries up to the project's code."""
    caller, functions = None, []
    for frame in stack(sys._getframe()):
        if caller is None and not is_standard(frame):
            caller = frame
        if is_own(frame):
            break
        functions.append(f"{frame.f_globals.get('__name__')}.{frame.f_code.co_name}")
        # What a module does while it is imported has nothing to do with its importer.
        if frame.f_code.co_name == "<module>":
            break
    caller = caller or next(stack(sys._getframe()), None)
    return (None if caller and "/.synkti-run/lib/" in caller.f_code.co_filename else caller), functions


def miss_variable(name: str) -> None:
    caller, functions = find_caller()
    if any(one.endswith("abc.pop") for one in functions):
        variables.pop(name, None)
    elif caller is not None and variables.get(name) != "waived":
        library = str(caller.f_globals.get("__name__")).partition(".")[0]
        # The standard library has variables of its own, which it reads wherever it is used.
        is_direct = all(
            one.startswith(("os.", "posixpath.", "string.", "collections.", "_collections_abc.")) for one in functions
        )
        if (is_own(caller) and is_direct) or library in SETTINGS or variables.get(name) == "named":
            report("variable", name, caller)
        elif variables.get(name) == "variable" and not is_own(caller) and not is_standard(caller):
            variables[name] = "noted"
            append("library-variables", f"{name}\n")


class Environ(os._Environ):  # type: ignore[type-arg]
    def __getitem__(self, name: str) -> Any:
        try:
            return super().__getitem__(name)
        except KeyError:
            if sees_all or os.fsdecode(name) in variables:
                guarded(miss_variable, os.fsdecode(name))
            raise

    def __reduce_ex__(self, _: Any) -> Any:
        return object.__new__, (os._Environ,), vars(self)


def ancestors(path: str) -> list[str]:
    """Returns the path and the folders around it, up to the last one that is left out."""
    parts = path.split("/")
    return [one for one in ("/".join(parts[:end]) for end in range(len(parts), 1, -1)) if one == path or one in paths]


def shown(path: str) -> str:
    """Returns a path from the project's root, or as the list has it."""
    home = os.path.realpath(os.path.expanduser("~"))
    if not path.startswith(ROOT + "/") and path.startswith(home + "/"):
        return "~" + path[len(home) :]
    return path if paths.get(ancestors(path)[-1], "").endswith("/") else os.path.relpath(path, ROOT)


def forget(path: str) -> None:
    """The program deletes this path, so a plain run would lack it too."""
    paths.pop(path, None)
    extended.discard(path)
    for name in children.pop(path, []):
        forget(f"{path}/{name}")


def only_prepares(frame: FrameType, path: str) -> bool:
    """True if the frame is in the condition of an `if` that does nothing but create or delete paths, and say so."""
    import ast
    import linecache
    import re

    try:
        tree = ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))
    except (SyntaxError, ValueError):
        return False
    for node in ast.walk(tree):
        if isinstance(node, ast.If) and node.lineno <= frame.f_lineno <= (node.test.end_lineno or 0):
            inner = [one for statement in node.body + node.orelse for one in ast.walk(statement)]
            calls = [getattr(one.value, "func", None) for one in inner if isinstance(one, ast.Expr)]
            names = " ".join(getattr(one, "attr", getattr(one, "id", "?")) for one in calls)
            others = re.sub(r"\b(m(k|ake)_?dir\w*|rmtree|remove|unlink|print|info|debug|warning)\b", "", names)
            is_plain = all(
                isinstance(one, (ast.Expr, ast.Pass, ast.Try, ast.Raise, ast.If))
                for one in inner
                if isinstance(one, ast.stmt)
            )
            if is_plain and not others.strip() and re.search("dir|rmtree|remove|unlink", names):
                if re.search("rmtree|remove|unlink", names):
                    forget(path)
                return True
    return False


def check(given: Any, use: str, kind: str = "path") -> None:
    """Reports a path that is left out, and that the task has not replaced. `use` is "open", "test", "list", or "match"."""
    path = os.path.realpath(os.fsdecode(given))
    nearest = next((one for one in ancestors(path) if one in paths), None)
    if nearest is None or (nearest != path and "unlisted" not in paths[nearest]):
        return
    if os.path.lexists(path) and not (use == "open" and path in extended):
        return
    import re

    caller, functions = find_caller()
    skipped = {
        "open": "rmtree|^linecache",
        "match": "^$",
        "list": f"{SEARCHES}|loggers",
        "test": f"{SEARCHES}|{PREPARES}",
    }
    if any(re.search(skipped[use], one) for one in functions) or caller is None:
        return
    if "own" in paths[nearest] and (use == "list" or not is_own(caller)):
        return
    if use != "test" or not only_prepares(caller, path):
        report(kind, path, caller)


def on_path(given: Any, use: str = "open") -> None:
    if not top_names.isdisjoint(os.fsdecode(given).split("/")):
        check(given, use)


def on_listing(given: Any) -> None:
    folder = os.path.realpath(os.fsdecode(given or "."))
    if folder in paths or folder in children:
        caller, _ = find_caller()
        # Tools look through the folders from which Python imports, for plugins, tests, and code to record.
        if folder in paths or (caller and is_own(caller)) or folder not in map(os.path.realpath, [ROOT, *sys.path]):
            for name in ["", *children.get(folder, [])]:
                check(f"{folder}/{name}", "list", "entry" if name else "list")


def on_pattern(*pieces: Any) -> None:
    import fnmatch

    parts = os.path.abspath(os.path.join(*map(os.fsdecode, pieces))).split("/")
    fixed = next((at for at, part in enumerate(parts) if set(part) & set("*?[")), len(parts))

    def search(folder: str, rest: list[str]) -> None:
        if not rest or "unlisted" in paths.get(folder, ""):
            return check(folder if not rest or not children.get(folder) else f"{folder}/{children[folder][0]}", "match")
        if rest[0] == "**":
            search(folder, rest[1:] or ["*"])
        for name in fnmatch.filter(children.get(folder, []), rest[0]):
            if name[0] != "." or rest[0][0] == ".":
                search(f"{folder}/{name}", rest if rest[0] == "**" else rest[1:])

    start = os.path.realpath("/".join(parts[:fixed]) or "/")
    search(
        start
        if start in children
        else next((one for one in ancestors(start) if "unlisted" in paths.get(one, "")), start),
        parts[fixed:],
    )


def on_command(command: Any) -> None:
    """Another program is not observed, so each of its arguments counts, except where it plainly writes."""
    import re

    line = " ".join(map(os.fsdecode, command if isinstance(command, (list, tuple)) else [command]))
    for part in re.split(r"[;&|\n]", re.sub(r"^\S*sh -c |(>|\s-o|\s--out\S*|\btee( -a)?)[\s=]*\S+", "", line)):
        if not re.match(r"\s*\S*\b(python[\d.]*|mkdir|rm|touch|echo|git)\s", part):
            for word in re.findall(r"[^\s\"'=<(),]+", part)[1:]:
                on_pattern(word) if "*" in word and "/" in word else on_path(word)


def on_write(given: Any, flags: int = os.O_TRUNC) -> None:
    """Only a write that empties a file replaces it. After any other, a read would also get the old content."""
    path = os.path.realpath(os.fsdecode(given))
    written.update(ancestors(path))
    if flags & (os.O_TRUNC | os.O_EXCL):
        extended.discard(path)
    elif not os.path.lexists(path):
        extended.add(path)
    # Reads from an open file raise no event.
    if flags & os.O_RDWR and path in extended and not path.endswith("lock"):
        check(path, "open")


def on_open(path: Any, flags: int) -> None:
    """Also learns folders without any path that is left out, so that a loop over their files costs less."""
    global clear_folders
    on_write(path, flags) if flags & (os.O_WRONLY | os.O_CREAT) else on_path(path)
    parts = os.fsdecode(path).split("/")
    for folder in ("/".join(parts[:end]) + "/" for end in range(1, len(parts))):
        real = os.path.realpath(folder)
        if real != "/" and real not in children and not paths.keys() & ancestors(real):
            clear_folders = (folder, *clear_folders[:7])
            break


def on_chdir(folder: Any) -> None:
    """From there, a relative path need not have the name of the topmost folder that is left out."""
    global clear_folders
    on_path(folder)
    clear_folders = ()
    top_names.update(*(children[one] for one in paths if one in children))


EVENTS: dict[str, Callable[..., object]] = {
    "os.listdir": on_listing,
    "os.scandir": on_listing,
    "glob.glob/2": lambda pattern, _, folder, __: on_pattern(folder or ".", pattern),
    "pathlib.Path.glob": on_pattern,
    "pathlib.Path.rglob": lambda folder, pattern: on_pattern(folder, "**", pattern),
    "sqlite3.connect": lambda name: on_path(os.fsdecode(name).replace("file:", "").partition("?")[0]),
    "os.system": on_command,
    "subprocess.Popen": lambda _, words, folder, __: folder is None and on_command(words),  # type: ignore[func-returns-value]
    "os.mkdir": lambda path, *_: on_write(path),
    "os.rename": lambda _, path, *__: extended.discard(os.path.realpath(os.fsdecode(path))),
    "os.remove": lambda path, *_: forget(os.path.realpath(path)),
    "shutil.rmtree": lambda path, *_: forget(os.path.realpath(path)),
    "os.chdir": on_chdir,
}
if sys.version_info < (3, 9):  # noqa: UP036
    SEARCHES = SEARCHES.replace("^pathlib.*(select|glob)|", "")
if sys.version_info < (3, 10):  # noqa: UP036
    EVENTS["glob.glob"] = lambda pattern, _: on_pattern(pattern)


def guarded(handler: Callable[..., object], *arguments: Any) -> None:
    """Runs a handler without observing it. An odd argument, such as a descriptor, must not raise an error in the program."""
    if (thread := _thread.get_ident()) not in busy:
        busy.add(thread)
        try:
            handler(*arguments)
        except (OSError, TypeError, ValueError, ImportError):
            pass
        finally:
            busy.discard(thread)


def audit(event: str, arguments: Any) -> None:
    global opened
    if event == "open":
        path = arguments[0]
        if type(path) is str and path.startswith(clear_folders) and ".." not in path:
            return
        opened += 1
        if type(path) is not str or opened % 100 == 0 or not top_names.isdisjoint(path.split("/")):
            guarded(on_open, path, arguments[2])
    elif event in EVENTS:
        guarded(EVENTS[event], *arguments)


class PathTest:
    """Stands for a function of `os` that raises no audit event. Unlike a function, it does not become a method in a class."""

    __module__ = "os"

    def __init__(self, real: Any) -> None:
        self.__wrapped__, self.__name__ = real, real.__name__
        for features in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
            if real in features:
                features.add(self)
        setattr(os, real.__name__, self)

    def __call__(self, path: Any, *more: Any, **options: Any) -> Any:
        found = False
        try:
            found = self.__wrapped__(path, *more, **options)
            return found
        finally:
            if found is False and options.get("dir_fd") is None:
                guarded(on_path, path, "test")

    def __reduce__(self) -> str:
        return str(self.__name__)


def on_import(name: str, folders: Any) -> None:
    for folder in folders or sys.path:
        for ending in (".py", "/__init__.py"):
            on_path(f"{folder or '.'}/{name.rpartition('.')[2]}{ending}")
    # An editable package can have added its finder after ours.
    later: list[Any] = sys.meta_path[sys.meta_path.index(LastFinder) + 1 :]
    if name in modules and not any(one.find_spec(name, None) for one in later if hasattr(one, "find_spec")):
        caller, _ = find_caller()
        if caller and is_own(caller):
            report("module", name, caller)


class LastFinder:
    """Python asks this finder only for a module that it has found nowhere."""

    @staticmethod
    def find_spec(name: str, folders: Any = None, _: Any = None) -> None:
        guarded(on_import, name, folders)


def start() -> None:
    global report
    with open(f"{OWN_FOLDER}/left-out", "rb") as file:
        records = [os.fsdecode(one).partition(":")[::2] for one in file.read().split(b"\0") if one]
    linked: set[str] = set()
    for kind, name in records:
        if kind == "calls":
            report = lambda *_: None  # noqa: E731
        elif kind == "module":
            modules.add(name)
        elif kind in ("variable", "named", "waived"):
            variables[name] = kind
        else:
            is_inside = not name.startswith(("../", "~/", "/"))
            path = f"{ROOT}/{name}" if is_inside else os.path.realpath(os.path.join(ROOT, os.path.expanduser(name)))
            paths[path] = kind + "/" * name.startswith("/")
            if os.path.dirname(path) not in paths:
                top_names.add(os.path.basename(path))
            # A pattern reaches the path through folders that are sent.
            while path and path not in linked:
                linked.add(path)
                path, _, last = path.rpartition("/")
                children.setdefault(path, []).append(last)
    os.environ.__class__ = os.environb.__class__ = Environ
    sys.meta_path.append(LastFinder)
    if paths:
        for function in (os.stat, os.lstat, os.access):
            PathTest(function)
        # Up to Python 3.10, pathlib keeps the function that it finds when a .pth file imports it.
        if accessor := getattr(sys.modules.get("pathlib"), "_NormalAccessor", None):
            accessor.stat = os.stat
        sys.addaudithook(audit)


if os.path.exists(f"{OWN_FOLDER}/left-out"):
    start()
