"""Submits commands as tasks, and follows them."""

from __future__ import annotations

import json
import math
import os
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Literal, TypedDict

from ._bridge import Target, task_fields
from ._errors import SynktiError, TaskFailed, UsageError
from ._polling import Outage, poll_seconds

State = Literal["waiting", "running", "done", "failed", "canceled"]
# An array has the first of these states that one of its members has.
_PRECEDENCE: tuple[State, ...] = ("running", "waiting", "failed", "canceled", "done")


class TaskState(TypedDict):
    """The state of one task, as Node.js reports it. packages/cli/src/python/tasks.ts has the same fields."""

    id: str
    state: State
    array: str | None
    values: dict[str, str]
    exitCode: int | None
    cause: str | None
    failure: str | None


def submit(
    command: Sequence[str | float | os.PathLike[str]] = (),
    *,
    workdir: str | os.PathLike[str] | None = None,
    cluster: str | None = None,
    endpoint: str | None = None,
    local: bool = False,
    **fields: Any,
) -> Task:
    """Submits a program to the cluster, and returns its `Task` without waiting for it to run.

    Args:
        command: The program and its arguments, such as `["python", "train.py"]`. No shell is involved.
        workdir: The project directory to upload. Its dependencies are installed as they are for `synkti run`. By
            default, the task starts in an empty directory.
        cluster: The name of the cluster. Defaults to `SYNKTI_CLUSTER`, or to the only cluster in the Region.
        endpoint: The URL of a running AWS emulator to use instead of AWS.
        local: Use the cluster on this machine, which needs no AWS account.
        **fields: Any task field from docs/task-reference.md in snake case, such as `cpus=4`, `time_limit="2h"`, or
            `continue_="fit"`. The defaults are those of `synkti submit`, so set `output` to keep files without a limit.
    """
    if callable(command):
        raise TypeError("synkti.submit takes a command. For a function, use synkti.Executor().submit.")
    if isinstance(command, (str, os.PathLike)):
        raise TypeError(f"The command must be a list, such as {str(command).split()!r}. It runs without a shell.")
    words = [str(word) for word in [*command, *fields.pop("args", ())]]
    if workdir is None and fields.get("project") is not None:
        workdir = "."
    file = next((word for word in words if not os.path.isabs(word) and os.path.isfile(word)), None)
    if file is not None and workdir is None and "image" not in fields:
        raise UsageError(f'The task would start without {file}. To upload the current directory, add workdir="."')
    for name in ("after", "continue_"):
        fields[name] = _task_ids(fields.get(name))
    if isinstance(fields.get("checkpoint"), bool):
        fields["checkpoint"] = {} if fields["checkpoint"] else None
    target = Target(cluster=cluster, endpoint=endpoint, local=local)
    folder = None if workdir is None else os.path.abspath(workdir)
    return Task(target.ask("submit", folder=folder, command=words, fields=task_fields(fields)), target)


def _task_ids(value: Any) -> Any:
    if isinstance(value, (list, tuple)):
        return [_task_ids(one) for one in value]
    return value.id if isinstance(value, Task) else value


def task(id: str, *, cluster: str | None = None, endpoint: str | None = None, local: bool = False) -> Task:
    """Returns the `Task` with this ID, no matter who submitted it. Raises `UsageError` if it does not exist.

    `cluster`, `endpoint`, and `local` select the cluster, as they do for `submit`.
    """
    found = Task(id, Target(cluster=cluster, endpoint=endpoint, local=local))
    found._states()
    return found


class Task:
    """A single task, or an array of tasks such as a sweep. Get one from `synkti.submit` or `synkti.task`.

    The `id` attribute holds its ID. The other properties fetch their current value from the cluster on every access.
    """

    def __init__(self, id: str, target: Target) -> None:
        self.id = id
        self._target = target

    def __repr__(self) -> str:
        return f"<synkti.Task {self.id}>"

    @property
    def state(self) -> State:
        """One of `"waiting"`, `"running"`, `"done"`, `"failed"`, or `"canceled"`.

        An array is done only when all of its tasks are done.
        """
        return min((one["state"] for one in self._states()), key=_PRECEDENCE.index)

    @property
    def members(self) -> list[Task]:
        """The tasks of an array, ordered by index. For a single task, the list is empty."""
        return [Task(one["id"], self._target) for one in self._states() if one["array"] == self.id]

    @property
    def values(self) -> dict[str, str]:
        """The parameters of this task in a sweep, as a dict of strings such as `{"LR": "0.1"}`.

        Booleans passed to `each` become `"True"` and `"False"`.
        """
        return self._single("values")["values"]

    @property
    def exit_code(self) -> int | None:
        """The exit code of the program's latest attempt, or `None` if it has none yet. Not available for arrays."""
        return self._single("exit_code")["exitCode"]

    @property
    def cost(self) -> float:
        """The task's share of the cost of its nodes so far, in US dollars."""
        return float(self._target.ask("cost", id=self.id))

    def wait(self, timeout: float | None = None) -> Task:
        """Waits until the task is done, and returns the task. For an array, it waits until every task has ended.

        Raises `TaskFailed` if a task did not succeed, or `TimeoutError` after `timeout` seconds. The task keeps running
        after a timeout or Ctrl-C. If your network goes down, the wait keeps trying for ten minutes.
        """
        self._wait(timeout)
        return self

    def result(self, timeout: float | None = None) -> Any:
        """Waits like `wait`, and returns the value that the program passed to `synkti.report`, or `None`.

        For an array, it returns a list with one result per task.
        """
        is_array = self._wait(timeout)[0]["array"] == self.id
        results = [None if text is None else json.loads(text) for text in self._target.ask("results", id=self.id)]
        return results if is_array else results[0]

    def series(self) -> dict[str, dict[str, list[Any]]]:
        """Returns the history of the numbers that the program has passed to `synkti.report` so far, without waiting.

        Each field has three lists of the same length: `step`, `time` in Unix seconds, and `value`. So
        `pandas.DataFrame(task.series()["loss"])` is its curve. Long series are thinned. Not available for arrays.
        """
        self._single("series()")
        return {
            name: {
                "step": one["step"],
                "time": [ms / 1000 for ms in one["timeMs"]],
                "value": [float(value) for value in one["value"]],
            }
            for name, one in self._target.ask("series", id=self.id).items()
        }

    def log(self) -> str:
        """Returns the log of the latest attempt so far. For an array, each line starts with a task ID."""
        logs: list[tuple[str, str]] = self._target.ask("logs", id=self.id)
        if len(logs) == 1:
            return logs[0][1]
        return "".join(f"{id}: {line}\n" for id, log in logs for line in log.splitlines())

    def exec(
        self, command: str | Sequence[str | float | os.PathLike[str]], *, timeout: float = 600
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command inside the running task, and returns a `subprocess.CompletedProcess` with text output.

        Raises `SynktiError` if the node rejects or stops the command.

        Args:
            command: A list of arguments, or a string to run in a shell.
            timeout: How many seconds to wait before raising `subprocess.TimeoutExpired`. The maximum is 3600.
        """
        if not command:
            raise UsageError("The command is empty.")
        if not (isinstance(timeout, (int, float)) and 0 < timeout <= 3600):
            raise UsageError(f"The timeout must be a number of seconds above 0 and up to 3600, not {timeout!r}.")
        words = ["/bin/sh", "-c", command] if isinstance(command, str) else [str(word) for word in command]
        end = self._target.ask("exec", id=self.id, words=words, timeoutMs=math.ceil(timeout * 1000))
        if end["reason"] == "timeout":
            raise subprocess.TimeoutExpired(words, timeout, *end["output"])
        if end["problem"]:
            raise SynktiError(end["problem"])
        return subprocess.CompletedProcess(words, end["exitCode"], *end["output"])

    def download(
        self,
        folder: str | os.PathLike[str],
        *,
        checkpoint: bool = False,
        kept: bool = False,
        live: str | os.PathLike[str] | None = None,
        follow: bool = False,
        force: bool = False,
    ) -> Path:
        """Downloads the task's output into `folder`, like `synkti tasks get`, and returns that path.

        Args:
            checkpoint: Download the latest checkpoint instead.
            kept: Download the files that no output has instead, such as those of a failed or canceled task.
            live: Download this file or directory from the running task instead.
            follow: Keep updating the `live` copy, and return only when the task ends.
            force: Overwrite local files that have different contents.
        """
        if checkpoint + kept + (live is not None) > 1:
            raise UsageError("Use only one of checkpoint, kept, and live.")
        if live is not None or follow:
            if not (live and isinstance(live, (str, os.PathLike))):
                raise UsageError('Set live to a path in the working directory of the task, such as live="runs".')
            request = {"folder": os.path.abspath(folder), "path": live, "follows": follow, "force": force}
            self._target.ask("downloadLive", id=self.id, **request)
            return Path(folder)
        what = "checkpoint" if checkpoint else "kept files" if kept else "output"
        self._target.ask("download", id=self.id, folder=os.path.abspath(folder), what=what, force=force)
        return Path(folder)

    def cancel(self, *, keep_files: bool = True) -> bool:
        """Cancels the task. Returns `False` if it had already ended.

        Args:
            keep_files: Keep the files that it has written, so that `download(kept=True)` can fetch them.
        """
        return bool(self._target.ask("cancel", id=self.id, keepFiles=keep_files))

    def _states(self, waits: bool = False) -> list[TaskState]:
        states: list[TaskState] = self._target.ask("states", id=self.id, waits=waits)
        return states

    def _single(self, name: str) -> TaskState:
        first = self._states()[0]
        if first["array"] == self.id:
            raise UsageError(f"{self.id} is an array. Read {name} from one of its tasks, as in members[0].{name}.")
        return first

    def _wait(self, timeout: float | None) -> list[TaskState]:
        started = time.monotonic()
        outage = Outage()
        while True:
            with outage:
                states = self._states(waits=True)
                if all(one["state"] == "done" or one["failure"] for one in states):
                    break
            waited = time.monotonic() - started
            left = math.inf if timeout is None else timeout - waited
            if left <= 0:
                raise TimeoutError(f"{self.id} did not finish within {timeout} s. It has not been canceled.")
            # All threads wake at the same instants, so that one reading of the queue serves them.
            pause = 2.0 ** math.floor(math.log2(poll_seconds(waited)))
            time.sleep(min(left, pause - time.monotonic() % pause))
        failures = [one["failure"] for one in states if one["failure"]]
        if failures:
            count = f"{len(failures)} of {len(states)} tasks in {self.id} did not succeed. " if len(states) > 1 else ""
            raise TaskFailed(f"{count}{failures[0]}")
        return states
