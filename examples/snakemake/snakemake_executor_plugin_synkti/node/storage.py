"""Corrects how Snakemake keeps directories and pipes in S3, both on the submitter and on the nodes."""

import os
import shutil
from pathlib import Path

from snakemake.checkpoints import Checkpoint
from snakemake.io import _IOFile, is_flagged
from snakemake_storage_plugin_s3 import StorageObject

FIRST_WAY = "Run the whole workflow as one task, which needs no S3 storage: see docs/snakemake.md of Synkti."


def repair_s3():
    exists, store, retrieve = StorageObject.exists, StorageObject.store_object, StorageObject.retrieve_object

    def objects_below(self):
        return self.s3bucket().objects.filter(Prefix=f"{self.key}/")

    def exists_now(self):
        found = exists(self)
        if not found:
            # The plugin would remember that a missing output is no directory, also after a job has created it.
            self._is_dir = None
        return found

    def store_all(self):
        """The plugin leaves out the empty folders of a directory, and its links to folders."""
        store(self)
        top = self.local_path()
        for folder, folders, files in os.walk(top, followlinks=True):
            name = Path(folder).relative_to(top)
            if not folders and not files:
                self.s3obj(f"{name}/").put(Body=b"")
            elif Path(folder).resolve() != top.resolve() / name:
                for file in files:
                    self.s3obj(str(name / file)).upload_file(Path(folder, file))

    def retrieve_all(self):
        retrieve(self)
        for item in objects_below(self) if self.is_dir() else []:
            if item.key.endswith("/") and ".." not in item.key.split("/"):
                (self.local_path() / item.key[len(self.key) :].strip("/")).mkdir(parents=True, exist_ok=True)

    def remove_only_objects(self):
        """The plugin would also delete the bucket after its last object."""
        for item in objects_below(self) if self.is_dir() else [self.s3obj()]:
            item.delete()
        self._is_dir = None

    StorageObject.exists, StorageObject.remove = exists_now, remove_only_objects
    StorageObject.store_object, StorageObject.retrieve_object = store_all, retrieve_all


def keep_pipes_local():
    """The upload of a pipe would wait forever for a writer."""
    store = _IOFile.store_in_storage

    async def store_unless_pipe(file):
        if not is_flagged(file, "pipe") and not is_flagged(file, "service"):
            await store(file)

    _IOFile.store_in_storage = store_unless_pipe


def download_checkpoint_directories(applies=lambda workflow: True, on_get=lambda job: None):
    """An input function lists the local copy of a checkpoint's directory, and Snakemake never downloads that copy."""
    get, protected = Checkpoint.get, _IOFile.protected
    downloaded = set()

    def get_with_files(checkpoint, /, **wildcards):
        job = get(checkpoint, **wildcards)
        if not applies(checkpoint.rule.workflow):
            return job
        on_get(job)
        for file in job.output:
            if file.is_storage and file.is_directory and not (str(file) in downloaded and os.path.isdir(file)):
                # A copy of an earlier run can have files that no longer exist.
                shutil.rmtree(file, ignore_errors=True)
                file.storage_object.retrieve_object()
                downloaded.add(str(file))
        return job

    async def protected_if_present(file):
        # Before a checkpoint runs again, Snakemake deletes the copy, and would then take it for write-protected.
        return os.path.exists(file) and await protected(file)

    Checkpoint.get, _IOFile.protected = get_with_files, protected_if_present
