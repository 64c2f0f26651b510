"""Pickles calls into pack files, in which equal pieces are stored once.

The function and each argument are pickles of their own, but of one pickler. So they keep the objects that they share,
and each starts a new piece. The pickler also hands over each large array or text as a piece.
"""

from __future__ import annotations

import hashlib
import pickle
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from .._bridge import say
from .advice import GLOBALS_ADVICE, has_creation_hooks
from .formats import PACK, Segment
from .initial import Numbers
from .pickling import CallPickler, SortingPickler, families, global_names

# A node downloads whole packs, so a full one takes no further call.
PACK_BYTES = 4 << 20
# Only a piece of at least this size is deduplicated. The digest and the segment of a smaller one would take more room
# than the piece.
SHARED_BYTES = 256
# From this size, a repeated piece is kept in memory, because comparing it is many times faster than hashing it.
COMPARED_BYTES = range(1 << 20, 256 << 20)
MAX_DIGESTS = 200_000
# Only smaller pieces are searched for the names of files. A larger piece is one array or text.
FRAME_BYTES = 1 << 17
# Besides the packs of its calls, a task needs one for the initializer, and up to this many for changed files.
UPDATE_PACKS = 3


class Packed(NamedTuple):
    """A pickled call: where its pieces are, and what it refers to."""

    segments: list[Segment]
    # The classes that travel with the call, and among them those that it can find with `__subclasses__`.
    classes: dict[str, type]
    families: list[type]
    # The names of sent files that occur in the call.
    names: set[str]


class Packer:
    def __init__(
        self,
        folder: Path,
        max_packs: int,
        find_names: Callable[[bytes, bytes], set[str]] = lambda *_: set(),
        sorts_sets: bool = False,
    ) -> None:
        self._folder, self._max_packs, self._find_names = folder, max_packs, find_names
        self._make_pickler = SortingPickler if sorts_sets else CallPickler
        # This sees each new piece before a pack has it, and can raise.
        self.check: Callable[[bytes | bytearray | memoryview], None] = lambda _: None
        self._lock = threading.Lock()
        self._pack = self._size = 0
        self._file = self.path(0).open("wb")
        self._known: dict[bytes, Segment] = {}
        self._repeated: deque[tuple[bytes, bytes]] = deque(maxlen=4)
        self._numbers = Numbers()
        # These belong to the call that is being pickled.
        self._segments: list[Segment] = []
        self._packs: set[int] = set()
        self._pack_limit = max_packs
        self._names: set[str] = set()

    def path(self, pack: int) -> Path:
        return self._folder / f"{pack}{PACK}"

    def add_initializer(self, function: Callable[..., Any], args: Sequence[Any]) -> Packed:
        """Pickles the initializer, and numbers its objects, so that later calls can refer to them."""
        self._numbers = Numbers(function, args)
        return self.add(function, args, {})

    def add(self, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]) -> Packed:
        """Pickles a call into the packs, and returns where it is and what it refers to.

        It warns about parts that behave differently on a node, such as a memmap or a use of `globals()`.
        """

        def dump(first_classes: list[type]) -> CallPickler:
            self._begin(self._max_packs)
            pickler = self._make_pickler(self)
            for part in ((first_classes, function), (len(args), list(kwargs)), *args, *kwargs.values()):
                pickler.dump(part)
            pickler.dump((pickler.classes, pickler.functions, *self._numbers.find(pickler)))
            return pickler

        with self._lock:
            pickler = dump([])
            # The node lists subclasses in the order in which it has loaded them.
            if related := families(pickler.classes.values(), pickler.functions):
                pickler = dump(related)
            if pickler.has_memmap:
                # Programs for joblib collect their results in such an array, and would get none.
                say("Calls receive a read-only copy of a memmap. Return your results instead of writing to it.")
            for one in pickler.functions:
                if one.__module__ == "__main__" and "globals" in global_names(one.__code__):
                    say(f"{one.__qualname__} calls globals(), which is incomplete on a node.\n{GLOBALS_ADVICE}")
            for cls in filter(has_creation_hooks, pickler.classes.values()):
                say(
                    f"The class {cls.__qualname__} runs code of its own while it is created, but a node creates it empty.\n"
                    "If that code needs the class's attributes, move the class into a module."
                )
            return Packed(self._segments, pickler.classes, related, self._names)

    def add_files(self, files: dict[str, bytes]) -> list[Segment]:
        """Pickles the new contents of changed files into the packs, and returns where they are."""
        with self._lock:
            self._begin(UPDATE_PACKS)
            pickle.dump(files, self, protocol=5)
            return self._segments

    def _begin(self, pack_limit: int) -> None:
        if self._size >= PACK_BYTES:
            self._next_pack()
        self._segments, self._packs, self._pack_limit, self._names = [], {self._pack}, pack_limit, set()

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
            self._numbers = Numbers()
            self._repeated.clear()

    def write(self, data: bytes | bytearray | pickle.PickleBuffer) -> None:
        """Stores a piece of a pickle, unless a pack has it already. The pickler calls this for each piece."""
        piece = data.raw() if isinstance(data, pickle.PickleBuffer) else data
        digest = self._digest(piece) if len(piece) >= SHARED_BYTES else b""
        if isinstance(piece, bytes) and len(piece) < FRAME_BYTES:
            self._names |= self._find_names(piece, digest)
        segment = self._known.get(digest)
        # A task can name only a few packs.
        if segment is None or (segment.pack not in self._packs and len(self._packs) >= self._pack_limit):
            self.check(piece)
            segment = Segment(self._pack, self._size, len(piece))
            self._size += self._file.write(piece)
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
        self._pack, self._size = self._pack + 1, 0
        self._file = self.path(self._pack).open("wb")
