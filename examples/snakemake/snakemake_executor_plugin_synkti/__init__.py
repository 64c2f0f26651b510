"""Runs the jobs of Snakemake as tasks of a Synkti cluster: see docs/snakemake.md.

Snakemake's generic executor starts a command for each job, both to submit it and in each round of checks, which takes
minutes for 200 jobs. This plugin needs one command for all of them.
"""

import json
import shlex
import tempfile
import time
from dataclasses import dataclass, field
from typing import Optional

from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.executors.base import SubmittedJobInfo
from snakemake_interface_executor_plugins.executors.remote import RemoteExecutor
from snakemake_interface_executor_plugins.settings import CommonSettings, ExecutorSettingsBase

from .client import Client, Failure
from .tasks import TaskWriter, parse_options

SHOWN_LOG_LINES = 100
FAILURES = {"failed": "failed", "canceled": "was canceled", "unknown": "does not exist in the cluster"}


@dataclass
class ExecutorSettings(ExecutorSettingsBase):
    cluster: Optional[str] = field(
        default=None, metadata={"help": "Name of the cluster. The default is the same as for the synkti command."}
    )
    setup: Optional[str] = field(
        default=None, metadata={"help": "Shell command that installs the workflow's software, once per node."}
    )
    task: Optional[str] = field(default=None, metadata={"help": "Further options for all tasks, as a JSON object."})
    program: Optional[str] = field(default="synkti", metadata={"help": "Path of the synkti command."})


common_settings = CommonSettings(
    non_local_exec=True,
    implies_no_shared_fs=True,
    job_deploy_sources=True,
    # Variables and plugins reach a job through the `env` and the `setup` of its task.
    pass_envvar_declarations_to_cmd=False,
    auto_deploy_default_storage_provider=False,
)


class Executor(RemoteExecutor):
    def __post_init__(self):
        settings = self.workflow.executor_settings
        options = parse_options(settings.task)
        if settings.setup is not None:
            options["setup"] = settings.setup
        self.client = Client(settings.program, settings.cluster)
        self.folder = tempfile.TemporaryDirectory(prefix="synkti-snakemake-")
        self.writer = TaskWriter(options, self.envvars(), self.folder.name)
        # Snakemake's own list lacks the jobs that are being submitted or checked, so Ctrl-C would miss these.
        self.unfinished = set()
        self.last_warning = None

    def format_job_exec(self, job):
        """Copies the `log` files of a failed job into the log of its task. --show-failed-logs misses files in S3."""
        command = super().format_job_exec(job)
        files = shlex.join(map(str, job.log))
        if not files:
            return command
        show = f'for log in {files}; do echo "==> $log <=="; tail -n {SHOWN_LOG_LINES // 2} "$log"; done'
        return f"{command} || {{ code=$?; {show}; exit $code; }}"

    def run_job(self, job):
        self.run_jobs([job])

    def run_jobs(self, jobs):
        batch = []
        for job in jobs:
            self.run_job_pre(job)
            task = self.writer.task(job.name, job.threads, dict(job.resources.items()), self.format_job_exec(job))
            batch.append((SubmittedJobInfo(job, external_jobid=task["id"]), task))
        started = time.monotonic()
        self.submit(batch)
        self.logger.debug(f"Submitted {len(batch)} tasks in {time.monotonic() - started:.1f} s.")

    def submit(self, batch):
        ids = [task["id"] for _, task in batch]
        self.unfinished.update(ids)
        try:
            self.client.submit([task for _, task in batch])
        except Failure as failure:
            if not failure.refused:
                # Snakemake then cancels all tasks, including any that this submission has left.
                raise WorkflowError(f"Cannot submit the jobs. {failure}") from None
            self.unfinished.difference_update(ids)
            self.handle_refusal(batch, failure)
            return
        for info, _ in batch:
            self.report_job_submission(info)
            self.logger.info(f"Job {info.job.jobid} is the task {info.external_jobid}.")

    def handle_refusal(self, batch, failure):
        """One job that fits no node must not fail the others, so jobs with other options get another try."""
        kinds = {}
        for info, task in batch:
            kinds.setdefault(json.dumps({**task, "id": None, "command": None}), []).append((info, task))
        if len(kinds) > 1:
            for kind in kinds.values():
                self.submit(kind)
            return
        for info, _ in batch:
            self.report_job_error(SubmittedJobInfo(info.job), msg=f"The task was refused. {failure}\n")

    async def check_active_jobs(self, active_jobs):
        # Snakemake starts its checks before `__post_init__`.
        if not active_jobs:
            return
        started = time.monotonic()
        try:
            tasks = self.client.describe([info.external_jobid for info in active_jobs])
        except Failure as failure:
            # The tasks continue while this machine has no network, or its credentials have expired.
            if str(failure) != self.last_warning:
                self.logger.warning(f"Cannot check the tasks, and will try again. {failure}")
            self.last_warning = str(failure)
            for info in active_jobs:
                yield info
            return
        self.last_warning = None
        self.logger.debug(f"Checked {len(active_jobs)} tasks in {time.monotonic() - started:.1f} s.")
        failed = []
        for info in active_jobs:
            task = tasks.get(info.external_jobid, {"state": "unknown"})
            if task["state"] not in ("done", *FAILURES):
                yield info
                continue
            self.unfinished.discard(info.external_jobid)
            if task["state"] == "done":
                self.report_job_success(info)
            else:
                failed.append((info, task))
        self.report_failures(failed)

    def report_failures(self, failed):
        ids = [info.external_jobid for info, task in failed if task["state"] == "failed"]
        try:
            logs = self.client.logs(ids)
        except Failure as failure:
            logs = dict.fromkeys(ids, [f"Cannot read the log. {failure}"])
        for info, task in failed:
            task_id = info.external_jobid
            lines = [f"The task {task_id} {FAILURES[task['state']]}. {task.get('cause') or ''}".strip()]
            if log := logs.get(task_id):
                lines.append(f"The end of its log (synkti tasks logs {task_id}):")
                lines.extend(f"      | {line}" for line in log[-SHOWN_LOG_LINES:])
            self.report_job_error(info, msg="\n".join(lines) + "\n")

    def cancel_jobs(self, active_jobs):
        ids = sorted(self.unfinished.copy())
        if not ids:
            return
        try:
            self.client.cancel(ids)
            self.logger.info(f"Canceled the unfinished tasks: {len(ids)}.")
        except Failure as failure:
            self.logger.error(f"{failure}\nTasks may still run. To cancel them: synkti tasks cancel {' '.join(ids)}")

    def shutdown(self):
        super().shutdown()
        self.folder.cleanup()
