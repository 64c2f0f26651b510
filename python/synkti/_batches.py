"""Resumes a pass over a data loader."""

from __future__ import annotations

import itertools
import linecache
import sys
import weakref
from collections.abc import Iterable, Iterator
from typing import Any

from ._generators import GLOBAL, of_loader, restore, state_of

# Those that are in the middle of a pass.
_running: weakref.WeakSet[Batches] = weakref.WeakSet()


def running() -> list[Batches]:
    return list(_running)


class Restored:
    """The generators that one `load` has restored, with their states at the save."""

    def __init__(self, states: dict[str, tuple[Any, Any]]) -> None:
        self._states, self._is_taken = list(states.values()), False

    def take(self) -> list[tuple[Any, Any]]:
        """Returns the states with which a resumed pass goes on.

        The lines of an epoch above its loop run for the second time, so the first pass undoes what they have drawn.
        """
        now = [(one, state_of(one)) for one in [GLOBAL, *(one for one, _ in self._states)]]
        was_taken, self._is_taken = self._is_taken, True
        return now if was_taken else now + self._states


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
        # The pass that is running, and the one that a resume has yet to continue.
        self._pass: dict[str, Any] | None = None
        self._saved: dict[str, Any] | None = None
        self._restored = Restored({})

    def __iter__(self) -> Iterator[tuple[int, Any]]:
        frame, own = sys._getframe(1), [GLOBAL, *of_loader(self._loader)]
        place = (frame.f_code.co_name, linecache.getline(frame.f_code.co_filename, frame.f_lineno).strip())
        # Another place, such as an evaluation before the epoch, gets a pass of its own.
        if self._saved is not None and self._saved["place"] == place:
            current, self._saved = self._saved, None
            later = self._restored.take()
            for generator, state in zip(own, current["start"]):
                restore(generator, state)
            batches = iter(self._loader)
            if sum(1 for _ in itertools.islice(batches, current["done"])) < current["done"]:
                raise RuntimeError(
                    f"The loader has fewer than the {current['done']} batches that the saved epoch had read."
                )
            for generator, state in later:
                restore(generator, state)
        else:
            current = {"place": place, "done": 0, "start": [state_of(one) for one in own]}
            batches = iter(self._loader)
        outer, self._pass = self._pass, current
        _running.add(self)
        try:
            for batch in batches:
                current["done"] += 1
                yield current["done"] - 1, batch
        finally:
            self._pass = outer
            if outer is None:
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
        if self._saved is not None:
            raise RuntimeError(
                f"The saved epoch was not continued, so its batches would be repeated. Its loop was: {self._saved['place'][1]}"
            )
        return {"pass": self._pass, "own": [state_of(one) for one in of_loader(self._loader)]}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._saved = state["pass"]
        for generator, saved in zip(of_loader(self._loader), state["own"]):
            restore(generator, saved)
