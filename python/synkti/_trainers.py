"""What the callbacks for trainers share: one folder for each key, into which all ranks write."""

from __future__ import annotations

import contextlib
import multiprocessing
import pickle
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from . import _ranks, checkpoint

# The keys for which the program has called `last`, and has not begun to train yet.
_asked: set[str] = set()


def last(key: object, name: str) -> str | None:
    """Returns the path of the trainer's own checkpoint in the saved folder."""
    folder = checkpoint._last_folder(key) if repr(key) in _asked else checkpoint.load_folder(key=key)
    _asked.add(repr(key))
    return None if folder is None else str(folder / name)


def begin(key: object, argument: str) -> dict[str, Any] | None:
    """Returns what this rank has saved beside the trainer's checkpoint. Raises if the program would not resume from that."""
    # If the trainer has spawned this rank, its parent has called `last`.
    if repr(key) not in _asked and multiprocessing.parent_process() is None and checkpoint._directory() is not None:
        call = "SynktiCallback.last()" if key is None else f"SynktiCallback.last(key={key!r})"
        checkpoint._fail(
            f"This training would start over after an interruption. Pass {argument}={call}. "
            "If the task has several trainings, give the callback and last a key for each."
        )
    _asked.discard(repr(key))
    folder = checkpoint._last_folder(key)
    path = None if folder is None else folder / _own_name()
    return pickle.loads(path.read_bytes()) if path is not None and path.exists() else None


@contextlib.contextmanager
def saving(
    key: object, is_first: bool, share: Callable[[Any], Any], barrier: Callable[[], Any], own: dict[str, Any]
) -> Iterator[Path]:
    """Provides the same empty folder to all ranks, and saves it once all have left the block.

    Args:
        share: Returns on each rank what the first one has passed.
        own: What `begin` gives this rank after an interruption.
    """
    with checkpoint.save_folder(key=key) if is_first else contextlib.nullcontext() as made:
        folder = Path(share(str(made)))
        yield folder
        (folder / _own_name()).write_bytes(pickle.dumps(own))
        barrier()
    barrier()


def _own_name() -> str:
    return f"rank-{_ranks.rank() or 0}.pickle"
