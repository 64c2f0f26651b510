"""Remembers the tasks of each run, so that the next run can cancel what a killed Snakemake has left behind."""

import fcntl
import os
import secrets
from pathlib import Path


class RunRecord:
    """A file with the IDs of this run's tasks. The run holds a lock on it, which the system releases after a kill."""

    def __init__(self):
        self.folder = Path(".snakemake/synkti-runs").absolute()
        self.folder.mkdir(parents=True, exist_ok=True)
        self.path = self.folder / f"{secrets.token_hex(8)}.ids"
        # Another run must not see the file before it is locked.
        self.file = open(self.path.with_suffix(".new"), "w")
        fcntl.flock(self.file, fcntl.LOCK_EX)
        os.rename(self.file.name, self.path)

    def add(self, ids):
        self.file.write("".join(f"{task_id}\n" for task_id in ids))
        self.file.flush()

    def abandoned(self):
        """Returns the IDs in the file of each run that no longer lives, by path."""
        records = {}
        for path in set(self.folder.glob("*.ids")) - {self.path}:
            try:
                with open(path) as file:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    records[path] = file.read().split()
            except (BlockingIOError, FileNotFoundError):
                continue
        return records

    def delete(self):
        self.path.unlink(missing_ok=True)
