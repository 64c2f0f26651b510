"""Resumes a Trainer of Lightning after an interruption. See docs/training.md."""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys
import time
from typing import Any

from . import _trainers, checkpoint
from ._generators import GLOBAL, of_loader, restore, state_of
from ._parts import ATOMS, is_stateful

__all__ = ["SynktiCallback"]

_NAME = "trainer.ckpt"
# A notice may not last until the end of a longer epoch.
_LONG_EPOCH_S = 30
# Each of these packages accepts only its own callbacks.
_CALLBACKS = {"lightning": "lightning.pytorch.callbacks", "pytorch_lightning": "pytorch_lightning.callbacks"}
_PACKAGES = [name for name in _CALLBACKS if name in sys.modules] or list(filter(importlib.util.find_spec, _CALLBACKS))
_MODULES = [importlib.import_module(_CALLBACKS[name]) for name in _PACKAGES or ["lightning"]]


class SynktiCallback(*(one.Callback for one in _MODULES)):  # type: ignore[misc]
    """Saves when the node wants a checkpoint, and at the end. Pass `SynktiCallback.last()` to `fit`.

    Args:
        key: Tells several trainings of one task apart.
    """

    def __init__(self, key: object = None) -> None:
        self._key = key
        self._saved: dict[str, Any] | None = None
        # The states of the generators before the current epoch has begun to read, and when that was.
        self._start: list[Any] = []
        self._start_s = time.monotonic()
        self._step = 0
        self._is_resuming = self._has_noted = False

    @staticmethod
    def last(key: object = None) -> str | None:
        """Returns the value for `ckpt_path`, which is `None` before the first save."""
        return _trainers.last(key, _NAME)

    def setup(self, trainer: Any, module: Any, stage: str) -> None:
        if stage != "fit":
            return
        self._saved = _trainers.begin(self._key, "ckpt_path")
        # A logger starts a new version, and in another folder, ModelCheckpoint would forget its best score.
        for callback, folder in zip(trainer.checkpoint_callbacks, self._saved["folders"] if self._saved else []):
            if getattr(callback, "dirpath", "") is None and folder and os.path.isdir(folder):
                callback.dirpath = folder

    def on_train_start(self, trainer: Any, module: Any) -> None:
        saved, self._step = self._saved, trainer.global_step
        if saved is not None and any(getattr(one, "persistent_workers", False) for one in _loaders(trainer)):
            print("synkti: persistent workers draw other random numbers after a resume.", file=sys.stderr, flush=True)
        if saved is not None and saved["batches"] > 0:
            self._saved, self._start, self._is_resuming = None, saved["start"], True
            if not all(map(is_stateful, _loaders(trainer))):
                _read_again(trainer, self._start, saved["batches"])
            _restore(trainer, saved["generators"])
            _restore_attributes(module, saved)

    def on_train_epoch_start(self, trainer: Any, module: Any) -> None:
        if self._saved is not None:
            _restore(trainer, self._saved["generators"])
            _restore_attributes(module, self._saved)
            self._saved = None
            # A loop that counts as restarted would keep its old iterator, and skip a step of ReduceLROnPlateau.
            trainer.fit_loop.restarting = False
            trainer.fit_loop.on_iteration_done()
        elif trainer.current_epoch > 0 and checkpoint._directory() is not None:
            is_long = time.monotonic() - self._start_s > _LONG_EPOCH_S and _obstacle(trainer, module) is not None
            if trainer.strategy.reduce_boolean_decision(checkpoint.due() or is_long, all=False):
                self._save(trainer, 0)
        self._start_s = time.monotonic()
        self._start = _states(trainer)

    def on_train_batch_end(self, trainer: Any, module: Any, outputs: Any, batch: Any, index: int) -> None:
        has_stepped, self._step = trainer.global_step > self._step, trainer.global_step
        loop = trainer.fit_loop
        if self._is_resuming:
            self._is_resuming = False
            loop.on_iteration_done()
        is_clean = has_stepped and not trainer.is_last_batch and not trainer.should_stop
        # A resume would skip the validation that follows this batch.
        if not checkpoint.due() or not is_clean or loop.epoch_loop._should_check_val_fx(loop._data_fetcher):
            return
        obstacle = _obstacle(trainer, module)
        if obstacle is None:
            self._save(trainer, index + 1)
        elif trainer.is_global_zero and not self._has_noted and time.monotonic() - self._start_s > _LONG_EPOCH_S:
            self._has_noted = True
            print(f"synkti: this training saves only between epochs, because {obstacle}.", file=sys.stderr, flush=True)

    def on_train_end(self, trainer: Any, module: Any) -> None:
        # After an early stop, a resume would train on. From an earlier save, it stops at the same step again.
        if checkpoint._directory() is not None and not trainer.should_stop:
            self._save(trainer, 0)

    def on_fit_end(self, trainer: Any, module: Any) -> None:
        if self._saved is not None:
            restore(GLOBAL, self._saved["generators"][0])
            _restore_attributes(module, self._saved)

    def _save(self, trainer: Any, batches: int) -> None:
        module = trainer.lightning_module
        own = {
            "generators": _states(trainer),
            "start": self._start,
            "batches": batches,
            "folders": [getattr(one, "dirpath", None) for one in trainer.checkpoint_callbacks],
            "attributes": {name: _simple_attributes(one) for name, one in module.named_modules()},
            "frozen": {name: not one.requires_grad for name, one in module.named_parameters()},
        }
        strategy = trainer.strategy
        with _trainers.saving(self._key, trainer.is_global_zero, strategy.broadcast, strategy.barrier, own) as folder:
            trainer.save_checkpoint(folder / _NAME, weights_only=False)


def _obstacle(trainer: Any, module: Any) -> str | None:
    """Returns why a resume within the current epoch would not be exact."""
    for loader in _loaders(trainer):
        if getattr(loader, "persistent_workers", False) or (is_stateful(loader) and getattr(loader, "num_workers", 1)):
            return "a resume can't restore the random generators of its loader's workers"
    if any(one.meta.on_epoch for one in trainer._results.values()):
        return "Lightning does not save the sums of log(on_epoch=True)"
    # Lightning's own reporters change no result.
    reporters = tuple(getattr(one, name) for one in _MODULES for name in ("ProgressBar", "LearningRateMonitor"))
    others = [one for one in trainer.callbacks if not isinstance(one, (SynktiCallback, *reporters))]
    hooks = [
        (module, "on_train_start"),
        (module, "on_train_epoch_end"),
        *((one, "on_train_epoch_start") for one in (module, *others)),
    ]
    for owner, name in hooks:
        if getattr(type(owner), name).__qualname__.partition(".")[0] not in ("ModelHooks", "Callback"):
            return f"{type(owner).__name__}.{name} may depend on the whole epoch"
    return None


def _read_again(trainer: Any, start: list[Any], batches: int) -> None:
    """Drops the batches that the saved epoch has trained on. Lightning would train on them again."""
    for loader in _loaders(trainer):
        for owner in (loader, getattr(loader, "batch_sampler", None)):
            if hasattr(getattr(owner, "sampler", None), "set_epoch"):
                owner.sampler.set_epoch(trainer.current_epoch)  # type: ignore[union-attr]
    _restore(trainer, start)
    fetcher = trainer.fit_loop._data_fetcher
    # For the first epoch, each execution has made the iterator before any hook runs.
    if trainer.current_epoch > 0:
        iter(fetcher)
    for _ in range(batches):
        next(fetcher)
    # Lightning adds the saved batches itself.
    fetcher.fetched -= batches


def _simple_attributes(module: Any) -> dict[str, Any]:
    return {name: one for name, one in vars(module).items() if type(one) in ATOMS and not name.startswith("_")}


def _restore_attributes(module: Any, saved: dict[str, Any]) -> None:
    """Lightning's checkpoint lacks counters, modes, and frozen parameters."""
    for name, one in module.named_modules():
        vars(one).update(saved["attributes"].get(name, {}))
    for name, one in module.named_parameters():
        one.requires_grad_(not saved["frozen"].get(name, not one.requires_grad))


def _loaders(trainer: Any) -> list[Any]:
    combined = trainer.fit_loop._combined_loader
    return [] if combined is None else list(combined.flattened)


def _generators(trainer: Any) -> list[Any]:
    return [GLOBAL, *(one for loader in _loaders(trainer) for one in of_loader(loader))]


def _states(trainer: Any) -> list[Any]:
    return [state_of(one) for one in _generators(trainer)]


def _restore(trainer: Any, states: list[Any]) -> None:
    for generator, state in zip(_generators(trainer), states):
        restore(generator, state)
