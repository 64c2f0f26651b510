"""Resumes Hugging Face's Trainer after an interruption. See docs/training.md."""

from __future__ import annotations

import os
import shutil
import sys
from typing import Any

import torch
from accelerate.utils import broadcast_object_list, wait_for_everyone
from transformers import TrainerCallback

from . import _trainers, checkpoint
from ._generators import GLOBAL, restore, state_of

__all__ = ["SynktiCallback"]

_NAME = "trainer"
# A checkpoint of ours must be complete, and must not push one of the user's out.
_OWN_SETTINGS = {"save_only_model": False, "save_total_limit": None, "push_to_hub": False}


class SynktiCallback(TrainerCallback):  # type: ignore[misc]
    """Saves when the node wants a checkpoint, and at the end. Pass `SynktiCallback.last()` to `train`.

    Args:
        key: Tells several trainings of one task apart.
    """

    def __init__(self, key: object = None) -> None:
        self._key = key
        self._saved: dict[str, Any] | None = None
        self._collator: _Collator | None = None
        # The settings that a requested save has replaced. It is `None` between saves.
        self._settings: dict[str, Any] | None = None
        self._is_extra = False

    @staticmethod
    def last(key: object = None) -> str | None:
        """Returns the value for `resume_from_checkpoint`, which is `None` before the first save."""
        return _trainers.last(key, _NAME)

    def on_init_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        # Otherwise, early stopping would forget how long it has waited.
        args.restore_callback_states_from_checkpoint |= checkpoint._directory() is not None

    def on_train_begin(self, args: Any, state: Any, control: Any, train_dataloader: Any = None, **_: Any) -> None:
        self._saved = _trainers.begin(self._key, "resume_from_checkpoint")
        loader = getattr(train_dataloader, "base_dataloader", train_dataloader)
        is_replayable = loader.num_workers == 0 and not isinstance(loader.dataset, torch.utils.data.IterableDataset)
        if is_replayable and checkpoint._directory() is not None:
            self._collator = loader.collate_fn = _Collator(loader.collate_fn, self._saved)
        elif self._saved is not None and not _is_at_epoch_end(state) and state.is_world_process_zero:
            text = (
                "the Trainer resumes with the same samples, but workers and streams draw other random numbers for them."
            )
            print(f"synkti: {text}", file=sys.stderr, flush=True)

    def on_step_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._saved is not None and self._collator is not None:
            self._collator.end_resume()
        self._saved = None

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        # From the last step of `max_steps`, the Trainer would make one more.
        is_last = args.max_steps > 0 and state.global_step == state.max_steps - 1
        is_due = checkpoint.due() or is_last
        # A resume from the last step of an epoch would skip the evaluation that follows.
        if is_due and not _is_at_epoch_end(state) and not control.should_training_stop:
            self._request(args, state, control)

    def on_epoch_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        is_last = state.global_step >= state.max_steps - (args.max_steps > 0)
        if _is_at_epoch_end(state) and (checkpoint.due() or is_last):
            self._request(args, state, control)

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        # The Trainer restores the generators only if it has steps left.
        if self._saved is not None:
            restore(GLOBAL, self._saved["generators"])

    def on_save(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._settings is None:
            return
        vars(args).update(self._settings)
        self._settings = None
        is_first, written = state.is_world_process_zero, _folder_of(args, state)
        wait_for_everyone()
        # After an early stop, a resume would train on. From an earlier save, it stops at the same step again.
        if control.should_training_stop and state.global_step < state.max_steps:
            if is_first and self._is_extra:
                shutil.rmtree(written)
            return
        is_ahead = self._collator is not None and not _is_at_epoch_end(state)
        own = {"generators": state_of(GLOBAL), "ahead": self._collator.latest if self._collator and is_ahead else None}
        with _trainers.saving(
            self._key, is_first, lambda one: broadcast_object_list([one])[0], wait_for_everyone, own
        ) as folder:
            if is_first:
                (shutil.move if self._is_extra else shutil.copytree)(written, folder / _NAME)

    def _request(self, args: Any, state: Any, control: Any) -> None:
        # With this strategy, the result of an evaluation overrules the request.
        if checkpoint._directory() is None or (args.save_strategy == "best" and control.should_evaluate):
            return
        self._is_extra = not control.should_save and not os.path.exists(_folder_of(args, state))
        changed = _OWN_SETTINGS if self._is_extra else {"save_only_model": False}
        self._settings = {name: getattr(args, name) for name in changed}
        vars(args).update(changed)
        control.should_save = True


def _folder_of(args: Any, state: Any) -> str:
    return os.path.join(args.output_dir, f"checkpoint-{state.global_step}")


def _is_at_epoch_end(state: Any) -> bool:
    return float(state.epoch or 0).is_integer()


class _Collator:
    """Makes a resume exact if the data is random, as with masked tokens.

    The Trainer reads one batch ahead, so that batch was drawn before a save. After a resume, it restores the generators
    only when it has read the batches of its first step.
    """

    def __init__(self, collate: Any, saved: dict[str, Any] | None) -> None:
        self._collate, self._saved = collate, saved if saved is not None and saved["ahead"] is not None else None
        self._generators: Any = None
        self.latest: Any = None

    def __call__(self, samples: Any) -> Any:
        if self._saved is not None and self._generators is None:
            self.latest = self._saved["ahead"]
            restore(GLOBAL, self._saved["generators"])
        else:
            self.latest = self._collate(samples)
        if self._saved is not None:
            self._generators = state_of(GLOBAL)
        return self.latest

    def end_resume(self) -> None:
        if self._generators is not None:
            restore(GLOBAL, self._generators)
        self._saved = self._generators = None
