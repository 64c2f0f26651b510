"""Pickles calls into pack files, in which equal pieces are stored once.

The function and each argument are pickles of their own, but of one pickler. So they keep the objects that they share,
and each starts a new piece. The pickler also hands over each large array or text as a piece.
"""

from __future__ import annotations

import functools
import hashlib
import pickle
import sys
import threading
import types
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import cloudpickle

from .._bridge import say
from .formats import PACK, Segment, cached, global_generator, register_all

# A node downloads whole packs, so a full one takes no further call.
PACK_BYTES = 4 << 20
# The digest and the segment of a smaller piece would take more room than the piece.
SHARED_BYTES = 256
# From this size, a repeated piece is kept in memory, because comparing it is many times faster than hashing it.
COMPARED_BYTES = range(1 << 20, 256 << 20)
MAX_DIGESTS = 200_000
_DISPATCHER: Any = functools.singledispatch(print)


def is_dispatcher(value: object) -> bool:
    return isinstance(value, types.FunctionType) and value.__code__ is _DISPATCHER.__code__


class CallPickler(cloudpickle.Pickler):  # type: ignore[misc]
    def __init__(self, file: Any) -> None:
        super().__init__(file, protocol=5)
        # These have no module on the node, and so travel whole.
        self.classes: dict[str, type] = {}
        self.functions: list[types.FunctionType] = []

    def reducer_override(self, value: Any) -> Any:
        if type(value).__name__ in ("Random", "RandomState"):
            # After `from random import random`, each call would get a copy of the same state.
            for module, name in (("random", "_inst"), ("numpy.random.mtrand", "_rand")):
                if value is getattr(sys.modules.get(module), name, None):
                    return global_generator, (module, name)
        if isinstance(value, functools._lru_cache_wrapper) and value.__module__ == "__main__":
            return cached, (value.__wrapped__, value.cache_parameters())
        if is_dispatcher(value) and value.__module__ == "__main__":
            # Its cache has weak references.
            return functools.singledispatch, (value.__wrapped__,), dict(value.registry), None, None, register_all
        if type(value) is functools.cached_property:
            # Before Python 3.12, it has a lock.
            return functools.cached_property, (value.func,), {"attrname": value.attrname}
        if type(value).__name__ == "memmap" and getattr(value, "mode", None) in ("r+", "w+"):
            # Programs for joblib collect their results in such an array, and would get none.
            say("A call gets a read-only copy of a memmap, because the file is on this machine. Return the results.")
            copy = sys.modules["numpy"].ascontiguousarray(value).view()
            copy.flags.writeable = False
            return copy.__reduce_ex__(5)
        reduced = super().reducer_override(value)
        if reduced is not NotImplemented and isinstance(value, types.FunctionType):
            self.functions.append(value)
        if reduced is not NotImplemented and isinstance(value, type):
            token = f"{value.__module__}.{value.__qualname__}"
            # A notebook can have objects of two definitions of one class.
            while self.classes.setdefault(token, value) is not value:
                token += "'"
        return reduced


class Packer:
    def __init__(self, folder: Path, max_packs: int) -> None:
        self._folder, self._max_packs = folder, max_packs
        self._lock = threading.Lock()
        self._pack = 0
        self._file = self.path(0).open("wb")
        self._known: dict[bytes, Segment] = {}
        self._repeated: deque[tuple[bytes, bytes]] = deque(maxlen=4)
        # These belong to the call that is being pickled.
        self._segments: list[Segment] = []
        self._packs: set[int] = set()

    def path(self, pack: int) -> Path:
        return self._folder / f"{pack}{PACK}"

    def add(
        self, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> tuple[list[Segment], dict[str, type]]:
        """Returns where the call is, and the classes that travel with it."""
        with self._lock:
            if self._file.tell() >= PACK_BYTES:
                self._next_pack()
            self._segments, self._packs = [], {self._pack}
            pickler = CallPickler(self)
            for part in (
                function,
                (len(args), list(kwargs)),
                *args,
                *kwargs.values(),
                (pickler.classes, pickler.functions),
            ):
                pickler.dump(part)
            return self._segments, pickler.classes

    def seal(self, pack: int) -> Path:
        """Returns the file of a pack, which then never changes."""
        with self._lock:
            if pack == self._pack:
                self._next_pack()
        return self.path(pack)

    def close(self) -> None:
        with self._lock:
            self._file.close()
            self._known.clear()
            self._repeated.clear()

    def write(self, data: bytes | bytearray | pickle.PickleBuffer) -> None:
        """The pickler calls this for each piece."""
        piece = data.raw() if isinstance(data, pickle.PickleBuffer) else data
        digest = self._digest(piece) if len(piece) >= SHARED_BYTES else b""
        segment = self._known.get(digest)
        # A task can name only a few packs.
        if segment is None or (segment.pack not in self._packs and len(self._packs) >= self._max_packs):
            segment = Segment(self._pack, self._file.tell(), len(piece))
            self._file.write(piece)
            if digest and (len(self._known) < MAX_DIGESTS or len(piece) >= COMPARED_BYTES.start):
                self._known[digest] = segment
        self._packs.add(segment.pack)
        last = self._segments[-1] if self._segments else None
        if last is not None and (last.pack, last.offset + last.size) == segment[:2]:
            self._segments[-1] = Segment(last.pack, last.offset, last.size + segment.size)
        else:
            self._segments.append(segment)

    def _digest(self, piece: bytes | bytearray | memoryview) -> bytes:
        for content, digest in self._repeated:
            if content is piece or (len(content) == len(piece) and content.startswith(piece)):
                return digest
        digest = hashlib.sha256(piece).digest()
        if len(piece) in COMPARED_BYTES and digest in self._known:
            self._repeated.append((bytes(piece), digest))
        return digest

    def _next_pack(self) -> None:
        self._file.close()
        self._pack += 1
        self._file = self.path(self._pack).open("wb")
