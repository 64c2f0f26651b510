"""Decides which file a process writes and reads for one key, and whether it restores that value in place.

If several ranks save a value with models in it, rank 0 writes the whole value. Each other rank writes a small file with
all but the models and optimizers, so that it gets back its own generators, loaders, and counters.
"""

from __future__ import annotations

import itertools
import os
import sys
import threading
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any

from . import _batches, _generators, _ranks, _state, _tensors, _writers
from ._parts import Parts, find_parts
from ._state import Misfit as Misfit

# The keys whose default has parts, in the order of their last loads.
_loaded: dict[Path, SavedValue] = {}
# Freeing the cached pages of a larger file takes long enough to leave it to a thread.
_LARGE_BYTES = 16 << 20
# The facts about a state have a limited size.
_MAX_BESIDE = 50


def named(path: Path, marker_folder: Path, path_of_rank: Callable[[str], Path]) -> SavedValue:
    return _loaded.get(path) or SavedValue(path, marker_folder, path_of_rank)


class SavedValue:
    def __init__(self, path: Path, marker_folder: Path, path_of_rank: Callable[[str], Path]) -> None:
        self._path, self._marker_folder, self._path_of_rank = path, marker_folder, path_of_rank
        self._parts: Parts | None = None
        self._team: _ranks.Team | None = None
        # The files of keys that the program has loaded later, with the same model, while it went on to save this one. A resume
        # gives those copies, or the best model so far would replace the one that is being trained.
        self._beside: list[str] = []
        self._has_noted = False

    def load(self, default: Any, is_saved: bool, has_key: bool) -> Any:
        """Returns the saved value, or else the default. It remembers the parts of the default for later saves."""
        parts, rank = find_parts(default, _state.can_pickle), _ranks.rank()
        is_beside = self._parts is None and any(self._path.name in one._beside for one in _loaded.values())
        if parts is not None:
            self._remember(parts, parts.find(default).values(), has_key)
        if not is_saved:
            return default
        if _state.is_plain(self._path):
            copies = _state.read(self._path, default, None)
            is_own = parts is not None and not self._sharers(_loaded.values())
            return _state.adopt(copies, default, parts) if parts and is_own else copies
        facts, own = _writers.read_facts(self._path), self._path_of_rank(rank or "0")
        self._beside = facts.get("beside", [])
        is_other_rank = facts.get("rank", "0") != (rank or "0")
        if is_beside or parts is None:
            return _state.read(self._path, default, None, is_other_rank)
        has_own = is_other_rank and own.exists() and _writers.read_facts(own).get("save") == facts.get("save")
        value = _state.read(self._path, default, parts, is_other_rank, has_own)
        return _state.read(own, default, parts) if has_own else value

    def save(self, value: Any, facts: dict[str, Any], draft_prefix: str) -> None:
        team, rank = self._team, _ranks.rank()
        for batches in _batches.running():
            if not any(one._parts and one._parts.has(batches) for one in (self, *_loaded.values())):
                raise Misfit(
                    "A resume would repeat this epoch's batches. Add the Batches to the value for load and save."
                )
        is_whole = team is None or team.begin()
        later = itertools.takewhile(lambda one: one is not self, reversed(_loaded.values()))
        more = {
            "beside": [one._path.name for one in self._sharers(later)][:_MAX_BESIDE],
            "rank": rank if rank != "0" else None,
            "save": team and f"{draft_prefix}{os.environ.get('TORCHELASTIC_RESTART_COUNT', '')}-{team.count}",
        }
        path = self._path if is_whole else self._path_of_rank(str(rank))
        draft = path.with_name(draft_prefix + os.urandom(4).hex())
        try:
            _state.write(draft, value, self._parts, without_replicas=not is_whole)
            with draft.open("ab") as file:
                file.write(_writers.record({**facts, **{name: one for name, one in more.items() if one}}))
            _replace(draft, path)
        finally:
            draft.unlink(missing_ok=True)
            absent = [] if team is None else team.finish()
        if absent and rank == "0" and not self._has_noted:
            self._has_noted = True
            text = f"rank {absent[0]} has not called save, so it can't resume with its own random generators."
            print(f"synkti: {text} Call save on every rank.", file=sys.stderr, flush=True)

    def _remember(self, parts: Parts, objects: Collection[Any], has_key: bool) -> None:
        self._parts, rank = parts, _ranks.rank()
        _loaded.pop(self._path, None)
        _loaded[self._path] = self
        if rank is None or self._team is not None:
            return
        if not has_key and any(map(_tensors.is_sharded, objects)):
            raise Misfit(
                "Each rank has only a shard of this value, so one file can't hold it. Use torch.distributed.checkpoint "
                "with save_folder, or give each rank its own key, as in key=rank."
            )
        has_generators = any(one is _generators.GLOBAL for one in objects)
        self._team = _ranks.Team(self._marker_folder, self._path.name, rank, has_generators)

    def _sharers(self, values: Iterable[SavedValue]) -> list[SavedValue]:
        """Returns the other keys that were loaded with one of this key's models or tensors."""
        others = [] if self._parts is None else [one for one in values if one is not self]
        own = self._parts.identities() if self._parts and others else set()
        return [one for one in others if one._parts and not own.isdisjoint(one._parts.identities())]


def _replace(draft: Path, path: Path) -> None:
    old = path.open("rb") if path.exists() and path.stat().st_size > _LARGE_BYTES else None
    draft.replace(path)
    if old is not None:
        threading.Thread(target=old.close, daemon=True).start()
