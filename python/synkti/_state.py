"""Writes a value into a file, and reads it into the objects that the program has passed to `load`.

A value without parts (_parts.py) and tensors is a plain pickle. Any other has two pickles: a `Header`, and the value
together with the contents of its parts. In that one, a part is only a reference. So whatever refers to a model or a
parameter, such as an optimizer that the program has created later, refers to the program's own object after a resume.
"""

from __future__ import annotations

import collections
import copy
import io
import pickle
import sys
import tempfile
import types
from collections.abc import Callable
from pathlib import Path
from typing import IO, Any, NamedTuple

from . import _generators, _tensors
from ._batches import Batches, Restored
from ._parts import (
    ATOMS,
    DICT,
    FIXED,
    GENERATOR,
    LIST,
    OBJECT,
    STATEFUL,
    TENSOR,
    Part,
    Parts,
    attributes_of,
    find_parts,
    is_code,
    is_simple,
    is_stateful,
    is_users,
    is_wrapper,
    items_of,
    set_items,
    slots_of,
)


class _Pickler(pickle.Pickler):
    """In Python 3.13.0, only the instances of a subclass accept `persistent_id`."""


class _Unpickler(pickle.Unpickler):
    pass


# A call of an Executor gets other ones, because its classes have no module on the node.
new_pickler: Callable[[Any], Any] = _Pickler
new_unpickler: Callable[[IO[bytes]], Any] = _Unpickler

_ZIP = b"PK\3\4"
_STORAGE, _GLOBAL, _REPLICA = "storage", "global", "replica"
_MAX_DIFFERENCES = 5
_NOWHERE = types.SimpleNamespace(write=lambda _: None)


class Misfit(Exception):
    """The state can't be restored into the program's objects."""


class Header(NamedTuple):
    """This describes the value that the saving process had passed to `load`."""

    outer: dict[str, dict[str, str]]
    # The path of one tensor on each device.
    devices: dict[str, str]
    is_sharded: bool


class Attributes(NamedTuple):
    cls: type | None
    values: dict[str, Any]
    deleted: list[str]
    # These are as the program has built them. Another rank keeps its own, such as its device.
    unchanged: list[str]
    # This has the result of `state_dict`, or is empty.
    state: tuple[Any, ...]
    # False if a copy would lack something.
    is_whole: bool
    # The items of an object that is also a dict or a list.
    items: list[Any] | None


def can_pickle(value: Any, is_known: Callable[[Any], bool] = is_stateful) -> bool:
    pickler = new_pickler(_NOWHERE)
    pickler.persistent_id = lambda one: 0 if one is not value and (is_known(one) or _tensors.is_tensor(one)) else None
    try:
        pickler.dump(value)
    except Exception:
        return False
    return True


def write(path: Path, value: Any, parts: Parts | None, without_replicas: bool = False) -> None:
    """Writes a value into a new file.

    Args:
        without_replicas: Leaves out the contents of models and optimizers, because another rank writes them.
    """
    if parts is None and not _tensors.has_storages():
        with path.open("xb") as file:
            new_pickler(file).dump(value)
        return
    if parts is not None and (replaced := parts.find_replaced(value)):
        raise Misfit(
            f"load was given an object in {replaced}, but this save has a dict there, so a resume would not restore that "
            "object. Save the object itself, and not its state_dict."
        )
    try:
        _Writer(value, parts, without_replicas, is_careful=False).write(path)
    except (pickle.PicklingError, TypeError, AttributeError, RuntimeError, NotImplementedError):
        if parts is None:
            raise
        # Trying each attribute is slow, and most objects have none that fails.
        _Writer(value, parts, without_replicas, is_careful=True).write(path)


def is_plain(path: Path) -> bool:
    """True if the file has an ordinary pickle, as all states up to 0.11.0 are."""
    with path.open("rb") as file:
        start = file.read(64)
    return not start.startswith(_ZIP) and __name__.encode() not in start


def read(path: Path, default: Any, parts: Parts | None, is_other_rank: bool = False, has_own: bool = False) -> Any:
    """Returns the value in a file. If there are no parts, it has copies in their places.

    Args:
        has_own: True if this rank restores its generators from another file.

    Raises:
        Misfit
    """
    with path.open("rb") as file:
        storages = _tensors.StorageReader(path) if file.peek(4).startswith(_ZIP) else None
        stream = file if storages is None else storages.stream
        unpickler = new_unpickler(stream)
        first = unpickler.load()
        unpickler.memo.clear()
        if not isinstance(first, Header):
            return first
        return _Reader(first, storages, default, parts, is_other_rank, has_own).read(stream)


def adopt(copies: Any, default: Any, parts: Parts) -> Any:
    """Returns the value of a plain pickle with the program's objects in the places of their copies, if they all fit."""
    # Without an optimizer, the default can be a template or a teacher, of which the program has saved a copy.
    found = find_parts(copies, can_pickle) if any(map(_tensors.is_optimizer, parts.find(default).values())) else None
    if found is None or found.outer != parts.outer:
        return copies
    found.all = {path: one for path, one in found.all.items() if path in parts.all and parts.all[path].kind == one.kind}
    with tempfile.TemporaryDirectory() as folder:
        write(Path(folder, "state"), copies, found)
        return read(Path(folder, "state"), default, parts)


class _Later:
    """Pickles as the contents of the parts that pickle has met so far. Those can refer to further parts."""

    def __init__(self, take: Callable[[], list[Any]]) -> None:
        self._take = take

    def __reduce__(self) -> Any:
        contents = self._take()
        return (tuple, ([contents, _Later(self._take)],)) if contents else (tuple, ())


class _Writer:
    def __init__(self, value: Any, parts: Parts | None, without_replicas: bool, is_careful: bool) -> None:
        self._value, self._parts = value, parts
        self._without_replicas, self._is_careful = without_replicas, is_careful
        self._live = {} if parts is None else parts.find(value)
        self._known = {} if parts is None else {id(one): parts.all[path] for path, one in self._live.items()}
        self._references: dict[int, tuple[Any, ...]] = {}
        self._waiting: list[tuple[Part, Any]] = []
        self._tensors: dict[str, Any] = {}
        self._texts: dict[str, str] = {}
        self._storages = _tensors.StorageWriter()

    def write(self, path: Path) -> None:
        parts, buffer = self._parts, io.BytesIO()
        devices = {} if parts is None else {one.initial: one.path for one in parts.all.values() if one.kind == TENSOR}
        is_sharded = any(map(_tensors.is_sharded, self._live.values()))
        pickle.dump(Header({} if parts is None else parts.outer, devices, is_sharded), buffer)
        start = buffer.tell()
        pickler = new_pickler(buffer)
        pickler.persistent_id = self._reference
        pickler.dump(self._value)
        if self._references:
            # Each rank has its own buffers, such as the statistics of a batch norm.
            own = [one for one in self._live.values() if self._without_replicas and _tensors.is_tensor(one)]
            pickler.dump((own, _Later(self._take_contents)))
        if self._storages.found:
            self._storages.write(path, buffer.getbuffer(), self._tensors)
        else:
            path.write_bytes(buffer.getbuffer()[0 if self._references or parts else start :])

    def _reference(self, value: Any) -> Any:
        if type(value) in ATOMS:
            # Pickle would show which equal texts are one object, and a rehearsal compares the bytes of two runs.
            return self._texts.setdefault(value, value) if type(value) is str and self._known else None
        if isinstance(value, self._storages.classes):
            return (_STORAGE, *self._storages.add(value))
        part = self._known.get(id(value))
        if part is None and value is not _generators.GLOBAL:
            return None
        if id(value) not in self._references:
            self._references[id(value)] = self._new_reference(part, value)
        return self._references[id(value)]

    def _new_reference(self, part: Part | None, value: Any) -> tuple[Any, ...]:
        if part is None or value is _generators.GLOBAL:
            return _GLOBAL, "", _generators.state_of(value)
        if self._without_replicas and _tensors.is_replica(value):
            return _REPLICA, part.path, None
        if part.kind == TENSOR:
            self._tensors[part.path] = value
            content = _tensors.content_of(value)
            return FIXED if content is None else TENSOR, part.path, content
        if part.kind == GENERATOR:
            blank = copy.deepcopy(value) if can_pickle(value) else None
            return GENERATOR, part.path, (_generators.state_of(value), part.initial, blank)
        if part.kind == FIXED:
            return FIXED, part.path, None
        self._waiting.append((part, value))
        if type(value) is collections.defaultdict and can_pickle(value.default_factory):
            return part.kind, part.path, (type(value), value.default_factory)
        return part.kind, part.path, (type(value),) if part.kind in (DICT, LIST) else self._class_of(value)

    def _class_of(self, value: Any) -> type | None:
        """Returns `None` for a class that was made while the program ran, as that of a parametrized module is."""
        return type(value) if _is_named(type(value)) or can_pickle(type(value)) else None

    def _take_contents(self) -> list[Any]:
        waiting, self._waiting = self._waiting, []
        return [(part.path, self._content(part, value)) for part, value in waiting]

    def _content(self, part: Part, value: Any) -> Any:
        if part.kind == LIST:
            return value.copy()
        if part.kind == DICT:
            return [pair for pair in value.items() if self._is_stored(pair[1], part)]
        every = attributes_of(value)
        values = {name: one for name, one in every.items() if self._is_stored(one, part)}
        deleted = [name for name in part.initial if name not in every]
        unchanged = [name for name, one in values.items() if is_simple(one) and one == part.initial.get(name, ...)]
        is_outer = self._parts is not None and part.path in self._parts.outer
        state = _tensors.state_beyond(value, self._known, is_wrapper(value)) if is_outer else ()
        is_whole = len(values) == len(every) and not is_wrapper(value)
        return tuple(Attributes(self._class_of(value), values, deleted, unchanged, state, is_whole, items_of(value)))

    def _is_stored(self, value: Any, owner: Part) -> bool:
        """Returns false for a hook or an attribute that can't be pickled, such as an open file. The program makes it again."""
        if not (self._is_careful and (owner.kind == STATEFUL or is_code(value))) or id(value) in self._known:
            return True
        if _tensors.is_module(value) or can_pickle(value, lambda one: id(one) in self._known):
            return True
        if isinstance(value, types.FunctionType) and is_users(value.__globals__.get("__name__")):
            raise Misfit(
                f"The program has put the function {value.__qualname__} into {owner.path} after load, and pickle can't save "
                "it. Do that before load, or use a function from the top level of a module."
            )
        return False


def _is_named(cls: type) -> bool:
    return getattr(sys.modules.get(cls.__module__), cls.__qualname__, None) is cls


class _Reader:
    def __init__(
        self,
        header: Header,
        storages: _tensors.StorageReader | None,
        default: Any,
        parts: Parts | None,
        is_other_rank: bool,
        has_own: bool,
    ) -> None:
        self._storages, self._parts = storages, parts
        self._is_other_rank, self._has_own = is_other_rank, has_own
        self._live = {} if parts is None else parts.find(default)
        self._restored: dict[str, Any] = {}
        self._generators: dict[str, tuple[Any, Any]] = {}
        self._has_contents = False
        # The objects that stay as the program has built them. This is `None` until the attributes are restored again.
        self._fixed: set[int] | None = None
        if header.is_sharded and is_other_rank:
            raise Misfit("The state has the shards of another rank. Give each rank its own key, as in key=rank.")
        if parts is not None:
            _check_fit(header.outer, parts.outer)
        if storages is not None:
            tensors = {path: one for path, one in self._live.items() if _tensors.is_tensor(one)}
            devices = {saved: str(tensors[path].device) for saved, path in header.devices.items() if path in tensors}
            storages.place(tensors, devices, is_other_rank)

    def read(self, stream: IO[bytes]) -> Any:
        start = stream.tell()
        value, states = self._read_once(stream)
        if self._parts is not None:
            # An object that holds others comes after them.
            for target, saved in reversed(states):
                _tensors.load_state_dict(target, *saved.state)
            if any(saved.is_whole for _, saved in states):
                value = self._undo_side_effects(stream, start, self._parts, states)
        for generator, state in self._generators.values():
            _generators.restore(generator, state)
        restored = Restored(self._generators)
        for target, _ in states:
            if isinstance(target, Batches):
                target._restored = restored
        return value

    def _read_once(self, stream: IO[bytes]) -> tuple[Any, list[tuple[Any, Attributes]]]:
        """Gives each part its attributes. Returns the value, and the objects that also have a `state_dict`."""
        unpickler = new_unpickler(stream)
        unpickler.persistent_load = self._resolve
        value = unpickler.load()
        later = unpickler.load()[1] if self._has_contents else ()
        unpickler.memo.clear()
        states = []
        while later:
            contents, later = later
            for path, content in contents:
                if type(content) is list:
                    set_items(self._restored[path], content)
                    continue
                self._fill(path, saved := Attributes(*content))
                states += [(self._restored[path], saved)] if saved.state else []
        return value, states

    def _undo_side_effects(
        self, stream: IO[bytes], start: int, parts: Parts, states: list[tuple[Any, Attributes]]
    ) -> Any:
        """A `load_state_dict` can do more than restore, such as copy a model into its target network. So the attributes have the
        last word, except for those that the program has never changed, in which the method may have noted where to go on.
        """
        paths = {id(one): path for path, one in self._restored.items()}
        for target, saved in states:
            now = attributes_of(target)
            noted = {name: now[name] for name in saved.unchanged if name in now and is_simple(now[name])}
            parts.all[paths[id(target)]].initial.update(noted)
        self._fixed = {id(self._live[path]) for path, part in parts.all.items() if part.kind == FIXED}
        self._restored.clear()
        if self._storages is not None:
            self._storages.copy_again()
        stream.seek(start)
        return self._read_once(stream)[0]

    def _resolve(self, reference: Any) -> Any:
        if type(reference) is str:
            return reference
        kind, path, detail = reference
        if kind == _STORAGE and self._storages is not None:
            return self._storages.get(path, detail)
        self._has_contents = True
        if path not in self._restored:
            self._restored[path] = self._find(kind, path, detail)
        return self._restored[path]

    def _find(self, kind: str, path: str, detail: Any) -> Any:
        if kind == _GLOBAL:
            if any(one is _generators.GLOBAL for one in self._live.values()):
                self._plan_generator(path, _generators.GLOBAL, detail, is_shared=False)
            return _generators.GLOBAL
        if self._parts is None:
            return _new_copy(kind, path, detail)
        part = self._parts.all.get(path)
        if part is None or (kind not in (_REPLICA, FIXED) and part.kind != kind):
            raise Misfit(_lacking(path))
        live = self._live[path]
        if kind == TENSOR:
            return _tensors.restore(live, detail)
        if kind == GENERATOR:
            self._plan_generator(path, live, detail[0], is_shared=detail[1] == part.initial)
        return live

    def _plan_generator(self, path: str, generator: Any, state: Any, is_shared: bool) -> None:
        """Ranks share a generator if they have started it from the same seed, as for a common shuffle."""
        if self._is_other_rank and not (self._has_own or is_shared):
            raise Misfit(
                f"Only another rank has saved {path or repr(generator)}, so this rank would get that one's random numbers. "
                "Call save on every rank. To go on from this state with other random numbers, put None in its place for "
                "one run with --continue."
            )
        self._generators[path] = (generator, state)

    def _fill(self, path: str, saved: Attributes) -> None:
        target = self._restored[path]
        if self._parts is None and not saved.is_whole:
            raise Misfit(_lacking(path))
        if self._fixed is not None and saved.state and not saved.is_whole:
            return
        if saved.cls is not None and saved.cls is not type(target):
            # A lazy module changes its class when it first runs.
            target.__class__ = saved.cls
        slots = slots_of(type(target))
        keeps_own = self._fixed is not None or (self._is_other_rank and self._parts is not None)
        for name, value in saved.values.items():
            if (keeps_own and name in saved.unchanged) or id(value) in (self._fixed or ()):
                continue
            if name in slots:
                object.__setattr__(target, name, value)
            else:
                vars(target)[name] = value
        for name in saved.deleted:
            getattr(target, "__dict__", {}).pop(name, None)
        if saved.items is not None:
            set_items(target, saved.items)


def _new_copy(kind: str, path: str, detail: Any) -> Any:
    """Returns what takes the place of a part if the program has passed none. Its content follows later."""
    if kind == TENSOR:
        return _tensors.restore(None, detail)
    if kind in (DICT, LIST):
        return detail[0](*detail[1:])
    if kind in (STATEFUL, OBJECT) and detail is not None:
        return detail.__new__(detail)
    if kind == GENERATOR and detail[2] is not None:
        return detail[2]
    raise Misfit(_lacking(path))


def _lacking(path: str) -> str:
    return (
        f"The saved state needs {path}, which the value of this load lacks. "
        "Pass the same objects to load as the program that saved it, in the same places."
    )


def _check_fit(saved: dict[str, dict[str, str]], given: dict[str, dict[str, str]]) -> None:
    for path in [one for one in saved if one in given]:
        before, now = saved[path], given[path]
        differences = [
            f"{name} is {now.get(name, 'missing')}, but was {before.get(name, 'missing')}"
            for name in {**before, **now}
            if before.get(name) != now.get(name)
        ]
        if differences:
            more = len(differences) - _MAX_DIFFERENCES
            listed = "; ".join(differences[:_MAX_DIFFERENCES]) + (f"; and {more} more" if more > 0 else "")
            raise Misfit(
                f"The saved state does not fit the {now['the class']} in {path}: {listed}. "
                "Build it as it was when that state was saved, or start a new run."
            )
