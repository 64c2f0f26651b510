"""Runs a whole Snakemake workflow as one task, and continues it after an interruption: see docs/snakemake.md.

    synkti submit --workdir . --checkpoint . --output results --setup 'pip install snakemake' \\
        -- python3 resume.py --cores 8

All arguments go to Snakemake. The script first removes what unfinished jobs have written, so the directory may be from
any moment of an earlier run. Snakemake's --rerun-incomplete is not enough for that: it overlooks the jobs behind a
`checkpoint` rule, and Snakemake marks an output only after its job has started, and unmarks it before it deletes the
output of a failed job. So the script keeps its own list of unfinished jobs.
"""

import base64
import contextlib
import hashlib
import json
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path

try:
    import psutil

    # The other modules of Snakemake can be imported only after this one.
    import snakemake.cli
    import snakemake.io
    import snakemake.workflow
    from snakemake.executors.local import Executor
    from snakemake.io import is_flagged
except ImportError as error:
    sys.exit(f"{error}. This script needs Snakemake 9 and Python 3.11. Add: --setup 'pip install snakemake'")

TOP = Path.cwd()
TASK = os.environ.get("SYNKTI_TASK_ID")
STATE = TOP / ".snakemake/resume"
GLOBS = STATE / f"globs-{TASK}.json"
# This file exists from the start of the first job until the `onsuccess` handler has ended.
HANDLER_DUE = STATE / "handler-due"
# Each unfinished job has a folder here, with the list of its files, and a copy of each file that it changes in place.
UNFINISHED = STATE / "unfinished"


def remove(path):
    if path.is_dir() and not path.is_symlink():
        # The folders of a protected() output are read-only.
        for folder, _, _ in os.walk(path):
            os.chmod(folder, 0o700)
        shutil.rmtree(path)
    elif os.path.lexists(path):
        path.unlink()


def copy(source, target):
    if source.is_dir():
        shutil.copytree(source, target, symlinks=True)
    else:
        shutil.copy2(source, target)


def write_whole(path, value):
    path.with_suffix(".draft").write_text(json.dumps(value))
    path.with_suffix(".draft").replace(path)


def folder_of(job):
    return UNFINISHED / str(job.jobid)


def record_start(job):
    members = [member for member in (job if job.is_group() else [job]) if not member.is_norun]
    # Snakemake never empties a folder that is not declared as directory().
    files = [file for member in members for file in member.products() if file.is_directory or not os.path.isdir(file)]
    files = [file for file in files if not os.path.abspath(file).startswith(("/dev/", "/proc/"))]
    folder = folder_of(job)
    if (folder / "files").exists():
        # Snakemake repeats a failed job, and the copies are still those from before the first attempt.
        return
    folder.mkdir(parents=True, exist_ok=True)
    for index, file in enumerate(files):
        if is_flagged(file, "update") and os.path.exists(file):
            copy(Path(file), folder / str(index))
    write_whole(folder / "files", [os.path.relpath(file, TOP) for file in files])


def forget(folder):
    # The list goes first, because a list without its copies would make the next run delete the originals.
    (folder / "files").unlink(missing_ok=True)
    remove(folder)


def undo_unfinished_jobs():
    for folder in list(UNFINISHED.glob("*")):
        names = json.loads((folder / "files").read_text()) if (folder / "files").exists() else []
        for index, name in enumerate(names):
            if os.path.lexists(name):
                print(f"Discarding {name}, because its job did not finish.", file=sys.stderr)
            remove(TOP / name)
            if (folder / str(index)).exists():
                copy(folder / str(index), TOP / name)
        forget(folder)


def undo_marked_outputs():
    """The directory can come from a run of Snakemake alone, which names each incomplete output in Base64."""
    markers = TOP / ".snakemake/incomplete"
    for marker in [path for path in markers.rglob("*") if path.is_file()]:
        with contextlib.suppress(ValueError):
            # Snakemake splits a long name into folders that start with @.
            encoded = "".join(marker.relative_to(markers).parts).replace("@", "")
            name = base64.urlsafe_b64decode(encoded).decode()
            # An absolute path belongs to the machine of that run.
            if name and not os.path.isabs(name):
                remove(TOP / name)
                if (backup := TOP / ".snakemake/backups" / name).exists():
                    # The marker stays, so that Snakemake repeats the job of this update() output.
                    copy(backup, TOP / name)


def stop(number, _frame):
    """Snakemake would wait for its jobs. A job that got the signal could exit with 0 and leave half of its output."""
    for process in psutil.Process().children(recursive=True):
        with contextlib.suppress(psutil.Error):
            process.kill()
    os._exit(128 + number)


def handle_signals():
    for number in (signal.SIGTERM, signal.SIGUSR1):
        signal.signal(number, stop)


def track_jobs():
    run_job, handle_job_success = Executor.run_job, Executor.handle_job_success

    def start(executor, job):
        # Snakemake has installed its own handler by now.
        handle_signals()
        HANDLER_DUE.touch()
        record_start(job)
        run_job(executor, job)

    def finish(executor, job):
        handle_job_success(executor, job)
        forget(folder_of(job))

    Executor.run_job, Executor.handle_job_success = start, finish


def track_workflow():
    """Snakemake evaluates the Snakefile again among its own outputs, and skips `onsuccess` if no job is left."""
    glob, execute = snakemake.io.glob_wildcards, snakemake.workflow.Workflow.execute
    globs = json.loads(GLOBS.read_text()) if GLOBS.exists() else {}
    is_reading_snakefile = True

    def glob_as_at_first(pattern, files=None, followlinks=False):
        # An input function must see the files that jobs have written.
        if not is_reading_snakefile or files is not None or is_flagged(pattern, "storage_object"):
            return glob(pattern, files, followlinks)
        key = f"{followlinks} {os.path.abspath(pattern)}"
        if key not in globs:
            globs[key] = list(glob(pattern, None, followlinks))
        return glob(pattern, [])._make(map(list, globs[key]))

    def execute_to_the_end(workflow, *args, **kwargs):
        nonlocal is_reading_snakefile
        is_reading_snakefile = False
        write_whole(GLOBS, globs)
        handler = workflow._onsuccess

        def handle_success(log):
            handler(log)
            HANDLER_DUE.unlink(missing_ok=True)

        workflow._onsuccess = handle_success
        result = execute(workflow, *args, **kwargs)
        if HANDLER_DUE.exists() and not workflow.dryrun and not workflow.execution_settings.no_hooks:
            handle_success(workflow.logger_manager.get_logfile())
        # The node of a task can still fail before the task is done, and the next execution then needs the state.
        if TASK is None and not workflow.dryrun:
            remove(STATE)
        return result

    snakemake.io.glob_wildcards = snakemake.workflow.glob_wildcards = glob_as_at_first
    snakemake.workflow.Workflow.execute = execute_to_the_end


def prepare_scheduler():
    """Only now is it known which folder `workdir:` or --directory has chosen."""
    create = snakemake.workflow.JobScheduler.__init__

    def create_prepared(scheduler, workflow, *args, **kwargs):
        folder = Path(workflow.persistence.path)
        for leftover in [folder / "backups", *folder.glob("locks/*"), *folder.glob("shadow/*")]:
            remove(leftover)
        create(scheduler, workflow, *args, **kwargs)

    snakemake.workflow.JobScheduler.__init__ = create_prepared


@contextlib.contextmanager
def software_outside_checkpoint():
    """Moves conda's environments and all caches out of the working directory, which is also the HOME of a task."""
    if TASK is None:
        yield
        return
    # The path is the same on each node, because Snakemake repeats the jobs of an environment that has moved.
    digest = hashlib.sha256(f"{TASK} {TOP}".encode()).hexdigest()[:16]
    folder = Path(tempfile.gettempdir(), f"snakemake-{digest}")
    folder.mkdir(mode=0o700, exist_ok=True)
    if folder.lstat().st_uid != os.getuid():
        sys.exit(f"{folder} belongs to another user. Submit the task with another ID.")
    for variable in ("SNAKEMAKE_CONDA_PREFIX", "CONDA_PKGS_DIRS", "XDG_CACHE_HOME"):
        os.environ.setdefault(variable, str(folder / variable.lower()))
    try:
        yield
    finally:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    handle_signals()
    # After a run of this script, Snakemake's markers can name files that are whole again.
    if not UNFINISHED.exists():
        undo_marked_outputs()
    undo_unfinished_jobs()
    UNFINISHED.mkdir(parents=True, exist_ok=True)
    track_jobs()
    track_workflow()
    prepare_scheduler()
    try:
        with software_outside_checkpoint():
            snakemake.cli.main(["--rerun-incomplete", "--nolock", *sys.argv[1:]])
    finally:
        if TASK is None:
            # Outside a task, the user may add samples before the next run.
            GLOBS.unlink(missing_ok=True)
