"""Stops a workflow that the executor would run wrongly, and names the cause."""

import asyncio
import filecmp
import functools
import os
import re
import sys
import threading
import time
from pathlib import Path

from snakemake.io import is_flagged, regex_from_filepattern
from snakemake.logging import logger
from snakemake.rules import Rule
from snakemake.settings.types import DeploymentMethod
from snakemake_interface_common.exceptions import WorkflowError

from .node.storage import FIRST_WAY

# Snakemake imports its plugins before it evaluates the Snakefile.
STARTED = time.time()
OR_FIRST_WAY = f"Or r{FIRST_WAY[1:]}"


def refuse(cause, other_fix=None):
    fix = FIRST_WAY if other_fix is None else f"{other_fix}\n{OR_FIRST_WAY}"
    raise WorkflowError(f"{cause}\n{fix}")


def note(text):
    logger.info(f"Note: {text}")


@functools.cache
def explain_storage_errors():
    """Snakemake rejects some workflows because their files are in S3, and does that before it creates the executor."""
    # Snakemake imports its plugins in the middle of this module.
    from snakemake.api import SnakemakeApi

    print_exception = SnakemakeApi.print_exception

    def print_with_fix(api, error):
        print_exception(api, error)
        if re.search(r"'storage_object'|\(in storage\)", str(error)) and FIRST_WAY[1:] not in str(error):
            logger.error(f"Each path is in S3, below --default-storage-prefix. Upload missing inputs.\n{OR_FIRST_WAY}")

    SnakemakeApi.print_exception = print_with_fix


def check_settings(workflow, jobs):
    if workflow.remote_execution_settings.immediate_submit:
        refuse("--immediate-submit would start jobs before their inputs exist.", "Leave out the flag.")
    if os.path.relpath(workflow.main_snakefile).startswith(".."):
        refuse(
            "Nodes get only the files in the working directory, and the Snakefile is outside it.",
            "Leave out `workdir:` and --directory, and start Snakemake in or above the folder of the Snakefile.",
        )
    for job in jobs:
        if any(file.is_storage and is_flagged(file, "update") and file.storage_object.exists() for file in job.output):
            refuse(f"The rule {job.rule.name} has an update() output, whose old version Snakemake does not download.")


def note_needed_software(workflow, jobs, setup):
    """Only a node knows what its machine image has. A job that lacks its software fails, so no result is wrong."""
    methods = workflow.deployment_settings.deployment_method

    def rules_with(needs):
        return ", ".join(sorted({job.rule.name for job in jobs if needs(job)}))

    if DeploymentMethod.APPTAINER in methods and not re.search("apptainer|singularity", setup):
        if rules := rules_with(lambda job: job.container_img_url):
            note(f"Apptainer must be in the machine image for: {rules}.\nThe default image lacks it. There, use --sdm conda.")
    if DeploymentMethod.CONDA in methods and not setup:
        if rules := rules_with(lambda job: job.conda_env_spec and not job.conda_env_spec.is_file):
            note(
                f"A named conda environment must be in the machine image for: {rules}.\n"
                "Otherwise, give `conda:` a YAML file, or create it in --synkti-setup."
            )


def literal_name(workflow, file):
    """Returns the path that the Snakefile has for a file in S3."""
    return file.storage_object.query.removeprefix(workflow.storage_settings.default_storage_prefix).lstrip("/")


def check_empty_globs(workflow, globs):
    """`glob_wildcards` lists this machine, so it finds no samples if they are only in S3."""
    prefix = workflow.storage_settings.default_storage_prefix.rstrip("/")
    for key, values in globs.items():
        pattern = os.path.normpath(key.split(" ", 1)[1])
        if any(values) or pattern.startswith(("/", "..")) or not prefix.startswith("s3://"):
            continue
        top = workflow.storage_registry.default_storage_provider.object(f"{prefix}/_")
        start = top.key.removesuffix("_")
        for item in top.s3bucket().objects.filter(Prefix=start + pattern.split("{")[0]):
            if re.match(regex_from_filepattern(pattern), name := item.key.removeprefix(start)):
                refuse(
                    f'glob_wildcards("{pattern}") lists this machine and finds nothing, but S3 has {name}.',
                    "Download these files, or create empty files with their names.",
                )


def check_params(changing, seen):
    if hidden := seen.get("variables"):
        logger.warning(f"Warning: the Snakefile reads {', '.join(hidden)}, which jobs get only through `envvars:`.")
    if changing.by_place:
        refuse(
            f"Nodes would compute other `params` than this machine for: {', '.join(changing.by_place)}.",
            "Pass variables and the values of local files with --config.",
        )
    if changing.by_time:
        note(
            f"`params` has a time or a random value in: {', '.join(changing.by_time)}.\n"
            "Each job computes its own value. To give all jobs one value, use --config."
        )


def check_generated_inputs(workflow):
    """A Snakefile that writes one of its inputs changes only this machine's file, and jobs read the file in S3."""
    inputs = {file for job in workflow.dag.jobs for file in job.input if file.is_storage}
    for file in inputs.difference(file for job in workflow.dag.jobs for file in job.output):
        local = Path(literal_name(workflow, file))
        if local.is_file() and local.stat().st_mtime >= STARTED:
            file.storage_object.local_path().parent.mkdir(parents=True, exist_ok=True)
            file.storage_object.retrieve_object()
            if not filecmp.cmp(local, file, shallow=False):
                refuse(f"The Snakefile has changed {local}, but jobs read the old file in S3.", "Write it in a rule.")


def check_incomplete_outputs(workflow):
    """Snakemake overlooks the incomplete outputs behind a checkpoint, also with --rerun-incomplete."""
    if workflow.execution_settings.ignore_incomplete:
        return

    async def find():
        finished = [job for job in workflow.dag.jobs if not workflow.dag.needrun(job)]
        return [file for job in finished for file in await workflow.persistence.incomplete(job)]

    if files := asyncio.run(find()):
        names = " ".join(literal_name(workflow, file) if file.is_storage else str(file) for file in files)
        raise WorkflowError(f"An earlier run has left incomplete outputs. Add to the command: --forcerun {names}")


class ListingGuard:
    """Refuses an input function that looks for the files of a checkpoint in a place where they never arrive.

    Such a function would find nothing, both here and on the node, and the job would succeed without inputs.
    """

    def __init__(self):
        # For each thread, `jobs` has the checkpoints for which the running input function has asked.
        self.asked = threading.local()
        self.is_listening = False
        apply = Rule.apply_input_function

        def apply_and_watch(rule, *args, **kwargs):
            outer = getattr(self.asked, "jobs", None)
            self.asked.jobs = []
            try:
                return apply(rule, *args, **kwargs)
            finally:
                self.asked.jobs = outer

        Rule.apply_input_function = apply_and_watch

    def on_get(self, job):
        if getattr(self.asked, "jobs", None) is None or job.rule.workflow.is_local(job.rule):
            return
        self.asked.jobs.append(job)
        if not self.is_listening:
            self.is_listening = True
            sys.addaudithook(self.on_event)

    def on_event(self, event, args):
        if event not in ("os.scandir", "os.listdir", "pathlib.Path.glob") or not getattr(self.asked, "jobs", None):
            return
        # Imports list absolute paths.
        if not isinstance(args[0], (str, os.PathLike)) or os.path.isabs(args[0]):
            return
        listed = Path(os.path.normpath(args[0]))
        rule = self.asked.jobs[-1].rule
        outputs = [file for job in self.asked.jobs for file in job.output if file.is_storage]
        if any(file.is_directory and listed.is_relative_to(file) for file in outputs):
            return
        names = [Path(literal_name(rule.workflow, file)) for file in outputs]
        is_beside_output = any(listed.is_relative_to(name) or listed in name.parents for name in names)
        if is_beside_output or listed.parts[:1] == (".snakemake",) or not listed.is_dir():
            refuse(
                f"An input function lists {listed}, but the files of the checkpoint {rule.name} are in S3.",
                f"Declare its output as directory(), and list checkpoints.{rule.name}.get(**wildcards).output[0].",
            )
