"""Describes the inputs of jobs, so that a node can compare its view of the workflow with that of the submitter."""

import datetime
import hashlib
import json
import os
import uuid

from snakemake.io import get_flag_value


def input_names(files):
    """Returns names that are equal on all machines. They are sorted, because file systems list in different orders."""

    def name(file):
        # The local path of a source file is in a cache, and an absolute path can start with the working directory.
        if source := get_flag_value(file, "sourcecache_entry"):
            return os.path.basename(str(source))
        text = file.storage_object.query if file.is_storage else str(file)
        return text.replace(f"{os.getcwd()}/", "./")

    return sorted(map(name, files))


def constant_params(rule, is_detailed=False):
    """Returns the `params` that are the same for all jobs of a local run. Paths differ by machine, so all count as equal.

    With `is_detailed`, the result also has dates, UUIDs, and relative paths. It can be compared only within one folder.
    """

    def plain(value):
        if isinstance(value, dict):
            return plain(list(value.items()))
        if isinstance(value, (list, tuple, set, frozenset)):
            return str(sorted(map(plain, value)))
        if is_detailed and isinstance(value, (str, os.PathLike, datetime.date, datetime.time, uuid.UUID)):
            return "/" if os.path.isabs(str(value)) else str(value)
        if isinstance(value, os.PathLike) or (isinstance(value, str) and "/" in value):
            return "/"
        return str(value) if isinstance(value, (str, int, float)) else ""

    return [plain(value) for value in rule.params]


def summary(jobs):
    """Returns the number of inputs and their digest. The list itself could exceed the length of a command."""
    names = sorted([job.rule.name, name] for job in jobs for name in input_names(job.input))
    return f"{len(names)}:{hashlib.sha256(json.dumps(names).encode()).hexdigest()[:16]}"
