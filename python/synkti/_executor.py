"""Runs functions on a cluster."""

from __future__ import annotations

import atexit
import concurrent.futures
import functools
import os
import shutil
import sys
import tempfile
import threading
import time
import weakref
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from ._bridge import Target, say, task_fields
from ._calls.batches import Batch
from ._calls.fingerprint import fingerprint
from ._calls.formats import read_wave
from ._calls.outcomes import Call, with_note
from ._calls.project import PYTHON, import_paths, node_files, pinned
from ._calls.scheduler import Phase, Scheduler, Work
from ._errors import UsageError

P = ParamSpec("P")
T = TypeVar("T")

# These fields of a task mean the same for each of its calls. The others, such as a time limit, would apply to a batch.
_FIELDS = (
    *("gpus", "gpu_memory", "gpu_models", "disk", "env", "secrets", "data", "setup", "setup_files", "priority"),
    *("project", "results_from", "git", "active", "extra", "group", "with_"),
)
# With this much, the calls can use all vCPUs of a node that has 2 GiB for each.
_MIB_PER_CPU = 1024


class Executor(concurrent.futures.Executor):
    """Runs calls as tasks, which continue on another node when theirs is lost. A call can therefore run twice.

    Args:
        max_workers: The most calls that run at once. By default, only the cluster limits them.
        cpus: The vCPUs of one call.
        memory: The memory of one call, such as "16G". The default is 1 GiB for each vCPU.
        packages: Requirements of pip, in place of the project's. A bare name gets the version that is installed here.
        workdir: The project, which is sent as it is now.
        checkpoint: Makes each call a task of its own, which continues from its `synkti.checkpoint`.
        name: Lets the work outlive this program. A program that makes the same calls attaches to it.
        cluster, endpoint, local: Select the cluster, like the flags of the command line.
        fields: gpus, gpu_memory, gpu_models, disk, env, secrets, data, setup, setup_files, and priority of a task,
            and project, results_from, git, active, extra, group, and with_, like the flags of `synkti run`.
    """

    def __init__(
        self,
        max_workers: int | None = None,
        *,
        cpus: int = 1,
        memory: str | int | None = None,
        packages: Sequence[str] | None = None,
        workdir: str | os.PathLike[str] = ".",
        checkpoint: bool = False,
        name: str | None = None,
        cluster: str | None = None,
        endpoint: str | None = None,
        local: bool = False,
        **fields: Any,
    ) -> None:
        _check(max_workers, cpus, packages, checkpoint, fields)
        target = Target(cluster=cluster, endpoint=endpoint, local=local)
        folder = Path(workdir).resolve()
        project = Path(fields.get("project") or folder).resolve()
        requirements = None if packages is None else [pinned(one) for one in packages]
        spool = Path(tempfile.mkdtemp(prefix="synkti-calls-"))
        try:
            (spool / "calls").touch()
            opened = target.ask(
                "openExecutor",
                folder=folder,
                command=["python", "-m", "synkti._calls.task"],
                fields=task_fields(
                    {**fields, "cpus": cpus, "memory": _MIB_PER_CPU * cpus if memory is None else memory}
                ),
                files=node_files(),
                spool=spool,
                name=name,
                python=PYTHON,
                maxWorkers=max_workers,
                hasCheckpoints=checkpoint,
                **({} if requirements is None else {"requirements": requirements}),
            )
            earlier, self._fingerprints = _read_earlier(opened["earlier"])
        except BaseException:
            shutil.rmtree(spool)
            raise
        if requirements and requirements != list(packages or ()):
            say(f"The packages get the versions of this program: {' '.join(requirements)}")
        if earlier:
            say(f"Attached to {name}. Its finished calls do not run again.")
        # Dask reads this attribute.
        self._max_workers: int = min(max_workers or sys.maxsize, opened["callsAtOnce"])
        # With a second task for each place, a node need not wait for this program.
        max_open = sys.maxsize if name is not None else min(max_workers or sys.maxsize, 2 * self._max_workers)
        work = Work(
            target=target,
            id=opened["id"],
            spool=spool,
            project=str(project),
            paths=import_paths(project, folder),
            is_named=name is not None,
            has_checkpoints=checkpoint,
            width=self._max_workers,
            max_open=max_open,
            max_packs=opened["maxPacks"],
            cancel_command=opened["cancelCommand"],
        )
        self._position = 0
        self._refusal: str | None = None
        self._scheduler = Scheduler(work, earlier)
        self._scheduler.start()
        weakref.finalize(self, self._scheduler.advance, Phase.FINISHING).atexit = False

    @property
    def id(self) -> str:
        """The ID of the array that runs the calls, for `synkti.task` and `synkti tasks`."""
        return self._scheduler.work.id

    def __reduce__(self) -> Any:
        raise TypeError("An Executor cannot be pickled, and a call cannot submit further calls.")

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> concurrent.futures.Future[T]:
        """Pickles the call at once, and raises the error if that fails."""
        scheduler = self._scheduler
        with scheduler.admission:
            if scheduler.breakage is not None:
                raise scheduler.broken_error()
            if scheduler.phase != Phase.OPEN or not scheduler.is_alive():
                raise RuntimeError("cannot schedule new futures after shutdown, or in a forked process")
            try:
                segments, classes = scheduler.packer.add(fn, args, kwargs)
            except Exception as error:
                with_note(
                    error,
                    "A call takes along its arguments, and what its function uses of your script. "
                    "Create the object inside the function, or move its definition into a module of your project.",
                )
                raise
            call = Call(self._position, _function_name(fn), segments, classes, "", concurrent.futures.Future())
            if scheduler.work.is_named:
                call.fingerprint = fingerprint((fn, args, kwargs))
                self._refuse_other_call(call)
                # An interrupted `map` cancels what it can, but named work must go on whole.
                call.future.set_running_or_notify_cancel()
            self._position += 1
            scheduler.inbox.put(call)
            return call.future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """With `cancel_futures`, the calls that no task has yet are canceled."""
        self._end(Phase.DROPPING if cancel_futures else Phase.FINISHING, wait)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._end(Phase.FINISHING if kind is None else Phase.LEAVING)

    def _end(self, phase: Phase, wait: bool = True) -> None:
        self._scheduler.advance(phase)
        if wait:
            _wait_for(self._scheduler)

    def _refuse_other_call(self, call: Call) -> None:
        if self._refusal is None and self._fingerprints.pop(call.position, call.fingerprint) != call.fingerprint:
            self._refusal = (
                f'Call {call.position + 1} of the work "{self.id}" differs from the one that was submitted before: in an '
                "argument, in its function, or in a global variable that the function uses.\n"
                "Make the same calls in the same order, or use another name.\n"
                f"To cancel what still runs: {self._scheduler.work.cancel_command}"
            )
        if self._refusal is not None:
            raise UsageError(self._refusal)


def _check(max_workers: int | None, cpus: int, packages: object, checkpoint: object, fields: dict[str, Any]) -> None:
    if max_workers is not None and max_workers <= 0:
        raise ValueError("max_workers must be greater than 0")
    if not hasattr(cpus, "__index__"):
        raise TypeError(f"cpus must be a whole number, not {cpus!r}.")
    if isinstance(packages, str):
        raise TypeError(f"packages must be a list, such as {packages.split()!r}.")
    if packages is not None and "setup" in fields:
        raise TypeError("Use either packages or setup.")
    if not isinstance(checkpoint, bool):
        raise TypeError("checkpoint must be True or False. A call saves its state with synkti.checkpoint.")
    if "initializer" in fields:
        raise TypeError(
            "An Executor has no initializer. Use a function with functools.cache in a module of your project."
        )
    for key in fields.keys() - _FIELDS:
        raise TypeError(
            f"An Executor has no option {key}. Of a task's fields, it has cpus, memory, {', '.join(_FIELDS)}."
        )


def _read_earlier(found: list[dict[str, Any]]) -> tuple[list[Batch], dict[int, str]]:
    """Returns the batches and the fingerprints by position. A call that was submitted twice belongs to its last batch."""
    batches: list[Batch] = []
    fingerprints: dict[int, str] = {}
    read = functools.lru_cache(1)(read_wave)
    for one in sorted(found, key=lambda one: -one["index"]):
        calls = read(Path(one["wave"]))["batches"][str(one["index"])]["calls"]
        own = {position: digest for position, digest, *_ in calls if position not in fingerprints}
        fingerprints.update(own)
        batches.append(Batch(one["index"], set(own), time.monotonic(), had_ended=one["hasEnded"]))
    return batches, fingerprints


def _function_name(function: Any) -> str:
    while isinstance(function, functools.partial):
        function = function.func
    line = getattr(getattr(function, "__code__", None), "co_firstlineno", "")
    return sys.intern(f"{getattr(function, '__qualname__', type(function).__qualname__)}:{line}")


def _wait_for(scheduler: Scheduler) -> None:
    # A callback of a future runs in that thread, and a forked process does not have it.
    if scheduler is threading.current_thread() or not scheduler.is_alive():
        return
    try:
        scheduler.ended.wait()
    except KeyboardInterrupt:
        if scheduler.phase != Phase.LEAVING:
            scheduler.advance(Phase.LEAVING)
            scheduler.ended.wait()
        raise


@atexit.register
def _end_all() -> None:
    """Like the standard executors, a program waits for its calls as it ends, unless an exception has ended it."""
    for thread in threading.enumerate():
        if isinstance(thread, Scheduler):
            thread.advance(Phase.LEAVING if thread.work.is_named or hasattr(sys, "last_value") else Phase.FINISHING)
            _wait_for(thread)
