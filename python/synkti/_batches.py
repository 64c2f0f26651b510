"""Resumes a pass over a data loader."""

from __future__ import annotations

import itertools
import weakref
from collections.abc import Iterable, Iterator
from typing import Any

from ._generators import GLOBAL, of_loader, restore, state_of

# Those that are in the middle of a pass.
_running: weakref.WeakSet[Batches] = weakref.WeakSet()


def running() -> list[Batches]:
    return list(_running)


class Batches:
    """Takes the place of `enumerate(loader)`, and continues in the middle of an epoch after an interruption.

    Pass it to `load` and `save`. A resumed epoch reads its earlier batches again and drops them. That way, the order and
    the random augmentations stay the same, also in the loader's workers. Other attributes are those of the loader.
    """

    def __init__(self, loader: Iterable[Any]) -> None:
        if getattr(loader, "persistent_workers", False):
            raise ValueError(
                "Persistent workers keep their random generators between epochs, and a resume can't restore those. "
                "Create the DataLoader with persistent_workers=False."
            )
        self._loader = loader
        # The number of batches that the current pass has given out, and the states of the generators at its start.
        self._done = 0
        self._start: list[Any] | None = None
        self._is_resumed = False
        # The generators that `load` has restored, with their states at the save.
        self._restored: list[tuple[Any, Any]] = []

    def __iter__(self) -> Iterator[tuple[int, Any]]:
        own = of_loader(self._loader)
        if self._is_resumed and self._start is not None:
            # The program may have drawn numbers since `load`, in lines of the epoch that run for the second time.
            later = [(GLOBAL, state_of(GLOBAL)), *self._restored]
            for generator, state in zip([GLOBAL, *own], self._start):
                restore(generator, state)
            batches = iter(self._loader)
            if sum(1 for _ in itertools.islice(batches, self._done)) < self._done:
                raise RuntimeError(f"The loader has fewer than the {self._done} batches that the saved epoch had read.")
            for generator, state in later:
                restore(generator, state)
        else:
            self._done, self._start = 0, [state_of(one) for one in [GLOBAL, *own]]
            batches = iter(self._loader)
        self._is_resumed, self._restored = False, []
        _running.add(self)
        try:
            for batch in batches:
                self._done += 1
                yield self._done - 1, batch
        finally:
            self._done, self._start = 0, None
            _running.discard(self)

    def __len__(self) -> int:
        return len(self._loader)  # type: ignore[arg-type]

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._loader, name)

    def __reduce__(self) -> Any:
        raise TypeError("A resume can restore synkti.checkpoint.Batches only if you also pass it to load.")

    def state_dict(self) -> dict[str, Any]:
        return {"done": self._done, "start": self._start, "own": [state_of(one) for one in of_loader(self._loader)]}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._done, self._start, self._is_resumed = state["done"], state["start"], True
        for generator, saved in zip(of_loader(self._loader), state["own"]):
            restore(generator, saved)
