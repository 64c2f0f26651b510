"""Runs a whole Snakemake workflow as one task, and continues it after an interruption: see docs/snakemake.md.

    synkti run --cpus 8 --checkpoint . --output results --with snakemake resume.py --cores 8

All arguments go to Snakemake. The script first removes what unfinished jobs have written, so the directory may be from
any moment of an earlier run. Snakemake's --rerun-incomplete is not enough for that: it overlooks the jobs behind a
`checkpoint` rule, and Snakemake marks an output only after its job has started, and unmarks it before it deletes the
output of a failed job. So the script keeps its own list of unfinished jobs.

If the workflow fails, the script replaces the checkpoint marker, so that a retry and `synkti run --continue` start
with all finished jobs.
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
import threading
import time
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
    sys.exit(f"{error}. This script needs Snakemake 9 and Python 3.11. Add this flag to synkti run: --with snakemake")

TOP = Path.cwd()
TASK = os.environ.get("SYNKTI_TASK_ID")
MARKER = os.environ.get("SYNKTI_CHECKPOINT_MARKER")
OUTPUT = os.environ.get("SYNKTI_OUTPUT_DIR")
STATE = TOP / ".snakemake/resume"
GLOBS = STATE / f"globs-{TASK}.json"
# This file exists from the start of the first job until the `onsuccess` handler has ended.
HANDLER_DUE = STATE / "handler-due"
# Each unfinished job has a folder here, with the list of its files, and a copy of each file that it changes in place.
UNFINISHED = STATE / "unfinished"
# This file exists once an execution has used the marker. From then on, Synkti saves only marked states.
USES_MARKER = STATE / "uses-marker"
MARKER_SECONDS = 5
# This file has the ID of the task that started the work in this directory.
FIRST_TASK = STATE / "first-task"

# The outputs of the jobs that this process has started and not finished, by each job's folder.
started_outputs = {}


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
    started_outputs[folder] = [os.path.abspath(file) for member in members for file in member.output]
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
    started_outputs.pop(folder, None)


def forget_failed_jobs():
    """Snakemake has deleted their outputs. If the user's fix supplies such a file, the next run must not discard it."""
    for folder, outputs in list(started_outputs.items()):
        has_copies = any(path.name != "files" for path in folder.iterdir())
        if not has_copies and not any(map(os.path.lexists, outputs)):
            forget(folder)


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


def mark():
    """The state of any moment may be marked, because the next run undoes the unfinished jobs."""
    if MARKER is None or not USES_MARKER.exists():
        return
    # A signal handler and a thread can mark at the same time.
    draft = Path(f"{MARKER}.{threading.get_ident()}")
    with contextlib.suppress(OSError):
        draft.touch()
        draft.replace(MARKER)


def mark_regularly():
    """Without this, an execution after a failure would get no checkpoints, and an interruption would cost all its jobs."""
    while True:
        mark()
        time.sleep(MARKER_SECONDS)


def stop(number, _frame):
    """Snakemake would wait for its jobs. A job that got the signal could exit with 0 and leave half of its output."""
    for process in psutil.Process().children(recursive=True):
        with contextlib.suppress(psutil.Error):
            process.kill()
    mark()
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


def remove_empty_output(workflow):
    """Synkti creates the output directory of a task, and Snakemake would take it for the result of a directory() rule."""
    if OUTPUT is None:
        return
    patterns = [file for rule in workflow.rules for file in rule.output if file.is_directory]
    output = Path(OUTPUT).resolve()
    folders = [folder for folder in (output, *output.parents) if TOP in folder.parents]

    def is_product(folder):
        starts = (str(folder), os.path.relpath(folder), f"./{os.path.relpath(folder)}")
        return any(pattern.match(start + end) for pattern in patterns for start in starts for end in ("", "/"))

    # A finished directory() is never empty, because Snakemake puts a timestamp into it.
    while folders and any(map(is_product, folders)):
        try:
            folders.pop(0).rmdir()
        except OSError:
            return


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
        remove_empty_output(workflow)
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
    # Snakemake repeats the jobs of an environment that has moved. So the path is the same on each node, and in a task
    # that continues this one.
    if not FIRST_TASK.exists():
        write_whole(FIRST_TASK, TASK)
    digest = hashlib.sha256(f"{json.loads(FIRST_TASK.read_text())} {TOP}".encode()).hexdigest()[:16]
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


def wrap_up(has_failed):
    if TASK is None:
        # Outside a task, the user may add samples before the next run.
        GLOBS.unlink(missing_ok=True)
    if OUTPUT is not None and not os.path.lexists(OUTPUT):
        os.makedirs(OUTPUT)
    if has_failed:
        forget_failed_jobs()
        if MARKER is not None:
            USES_MARKER.touch()
    mark()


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
    if USES_MARKER.exists():
        threading.Thread(target=mark_regularly, daemon=True).start()
    try:
        with software_outside_checkpoint():
            snakemake.cli.main(["--rerun-incomplete", "--nolock", *sys.argv[1:]])
    finally:
        # Snakemake always ends with SystemExit.
        wrap_up(has_failed=getattr(sys.exception(), "code", 1) not in (0, None))
