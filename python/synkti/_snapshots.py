"""Asks the node for a snapshot of the task's files, and waits for it. agent/tasks/checkpoint/save-requests.ts answers."""

from __future__ import annotations

import os
import time
from pathlib import Path

from . import _open_files

_FIRST_POLL_S = 0.0005
_MAX_POLL_S = 0.02


def request(folder: Path) -> bool:
    """Returns once the node holds a snapshot, or has declined to take one. It returns false if no node takes requests.

    Args:
        folder: The folder of the marker.
    """
    offer = _read_offer(folder)
    if offer is None:
        return False
    turn, patience_ms = offer
    withdrawal, skipped = folder / f"withdrawn-{turn}", folder / f"skipped-{turn}"
    started = time.monotonic()
    claims = None if patience_ms == 0 or withdrawal.exists() else _open_files.flush(folder)
    if claims is None:
        # Each change of the folder wakes the node.
        if not skipped.exists():
            skipped.touch()
        return True
    name = os.urandom(4).hex()
    draft, listing = folder / f"request-{name}", folder / f"open-{name}"
    is_answered = False
    # The open list also shows the node which process waits.
    with listing.open("wb", buffering=0) as file:
        try:
            file.write("".join(f"{inode} {claim}\n" for inode, claim in claims.items()).encode())
            draft.write_text(f"{turn} {round((time.monotonic() - started) * 1000)}")
            draft.replace(folder / "request")
            while not is_answered and (waited := time.monotonic() - started) < patience_ms / 1000:
                time.sleep(min(_FIRST_POLL_S + waited / 20, _MAX_POLL_S))
                is_answered = (_read_offer(folder) or offer)[0] != turn
        finally:
            # The program goes on, also after an exception from a signal handler, so the node must drop this snapshot.
            if not is_answered:
                withdrawal.touch()
            listing.unlink()
    return True


def _read_offer(folder: Path) -> tuple[int, int] | None:
    """Returns the number of the node's next snapshot, and how many milliseconds a program may wait for it."""
    try:
        turn, patience_ms = (folder / "offer").read_bytes().split()
        return int(turn), int(patience_ms)
    except (OSError, ValueError):
        return None
