"""Takes the place of `python -m snakemake` in a task, and makes the job behave as in a local run, or fail.

    python job.py INPUTS -m snakemake ARGUMENTS

INPUTS is the summary of the inputs that the submitter has found, or `-`. With `trial`, the script runs on the
submitter, in a copy of the files that a node gets, and only evaluates the Snakefile: see ../sources.py.
"""

import contextlib
import json
import os
import random
import shlex
import sys
from collections import deque
from pathlib import Path

import snakemake.cli
import snakemake.io
import snakemake.workflow
import storage
from inputs import constant_params, input_names, summary
from snakemake.dag import DAG
from snakemake.executors.local import Executor
from snakemake.rules import Rule
from snakemake_interface_common.exceptions import WorkflowError

HERE = Path(__file__).resolve().parent
GLOBS = HERE / "globs.json"
SHOWN_LOG_LINES = 50


def share_globs(submitter_folder=None):
    """Gives `glob_wildcards` the results that it has on the submitter. The trial records them, and nodes read them."""
    glob = snakemake.io.glob_wildcards
    results = json.loads(GLOBS.read_text()) if GLOBS.exists() else {}

    def shared_glob(pattern, files=None, followlinks=False):
        key = f"{followlinks} {os.path.relpath(pattern) if str(pattern).startswith(os.getcwd()) else pattern}"
        # The local copies of files in S3 change during a run.
        if files is not None or snakemake.io.is_flagged(pattern, "storage_object") or ".snakemake/" in key:
            return glob(pattern, files, followlinks)
        if submitter_folder is not None:
            with contextlib.chdir(submitter_folder):
                results[key] = list(glob(key.split(" ", 1)[1], None, followlinks))
            GLOBS.write_text(json.dumps(results))
        if key not in results:
            return glob(pattern, None, followlinks)
        return glob(pattern, [])._make(map(list, results[key]))

    snakemake.io.glob_wildcards = snakemake.workflow.glob_wildcards = shared_glob


def hide_variables(sent):
    """Hides the optional variables that jobs do not get. Returns a set that fills with those that were read."""
    names = set()
    get = type(os.environ).__getitem__

    def get_and_note(variables, name):
        value = get(variables, name)
        frame = sys._getframe(1)
        while frame.f_globals.get("__name__") in ("os", "collections.abc"):
            frame = frame.f_back
        is_snakefile = "workflow" in frame.f_globals and frame.f_code.co_filename != snakemake.workflow.__file__
        # A direct `os.environ[name]` fails loudly on the node, unless the cluster sets the variable.
        if is_snakefile and name not in sent and frame is not sys._getframe(1):
            names.add(name)
            raise KeyError(name)
        return value

    type(os.environ).__getitem__ = get_and_note
    return names


def compare_instead_of_running(jobs, sent_variables):
    variables = set() if sent_variables is None else hide_variables(sent_variables)

    def compare(workflow, *_args, **_kwargs):
        params = {rule.name: constant_params(rule) for rule in workflow.rules}
        details = {rule.name: constant_params(rule, is_detailed=True) for rule in workflow.rules}
        (HERE / "seen.json").write_text(json.dumps({"params": params, "details": details, "variables": sorted(variables)}))
        for rule, wildcards, expected in jobs:
            found = input_names(workflow.get_rule(rule).expand_input(wildcards)[0])
            if found != expected:
                differing = sorted(set(found) ^ set(expected)) or found
                raise WorkflowError(
                    f"The rule {rule} has {len(expected)} inputs here, and would have {len(found)} on a node. "
                    f"One difference is {differing[0]}."
                )

    snakemake.workflow.Workflow.execute = compare


def repeat_random_numbers():
    """Makes two trials draw the same numbers. `secrets` and NumPy take their entropy from `random._urandom`."""
    random.seed(0)
    random._urandom = random.Random(0).randbytes


def check_inputs(expected):
    create = snakemake.workflow.JobScheduler.__init__

    def create_after_check(scheduler, workflow, *args, **kwargs):
        specs = {(spec.rulename, frozenset(spec.wildcards_dict.items())) for spec in workflow.dag_settings.target_jobs}
        jobs = [job for job in workflow.dag.jobs if (job.rule.name, frozenset(job.wildcards_dict.items())) in specs]
        found = summary(jobs)
        if found != expected:
            raise WorkflowError(
                f"The job has other inputs on the node ({found.split(':')[0]} files) than on the machine that "
                f"submitted it ({expected.split(':')[0]} files), so its result would be wrong. The Snakefile probably "
                f"looks at files that only that machine has.\n{storage.FIRST_WAY}"
            )
        create(scheduler, workflow, *args, **kwargs)

    snakemake.workflow.JobScheduler.__init__ = create_after_check


def create_only_needed_environments(dag, *_args, **_kwargs):
    """Snakemake would also build the environments of finished jobs, which the task's setup lacks."""
    for job in dag.needrun_jobs():
        if job.conda_env and not job.conda_env.is_externally_managed:
            job.conda_env.create()


def collect_logs_of_failed_jobs():
    """Returns a dictionary that fills with the ends of the `log` files. --show-failed-logs misses files in S3."""
    logs = {}
    handle_job_error = Executor.handle_job_error

    def collect(executor, job):
        for path in filter(os.path.isfile, job.log):
            with open(path, errors="replace") as file:
                logs[path] = "".join(deque(file, SHOWN_LOG_LINES))
        handle_job_error(executor, job)

    Executor.handle_job_error = collect
    return logs


def run(inputs, arguments):
    if inputs == "trial":
        trial = json.load(sys.stdin)
        share_globs(trial["folder"])
        if trial.get("is_seeded"):
            repeat_random_numbers()
        compare_instead_of_running(trial["jobs"], trial["variables"])
    else:
        share_globs()
    if inputs not in ("trial", "-"):
        check_inputs(inputs)
    storage.repair_s3()
    storage.keep_pipes_local()
    storage.download_checkpoint_directories()
    DAG.create_conda_envs = create_only_needed_environments
    # The submitter repeats a failed job as a new task, which can reserve more memory.
    Rule.restart_times = property(lambda rule: 0, lambda rule, times: None)
    # In a group, each `run:` block starts another Snakemake, which needs the same corrections.
    Executor.get_python_executable = lambda executor: shlex.join([sys.executable, str(HERE / "job.py"), "-"])
    logs = collect_logs_of_failed_jobs()
    sys.path[0], sys.argv[1:] = os.getcwd(), arguments
    # The workflow can have modules with these names.
    del sys.modules["storage"], sys.modules["inputs"]
    try:
        snakemake.cli.main(arguments)
    finally:
        for path, text in logs.items():
            print(f"==> {path} <==\n{text.rstrip()}", file=sys.stderr)


if __name__ == "__main__":
    run(sys.argv[1], sys.argv[4:])
