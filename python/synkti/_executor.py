"""Runs functions on a cluster."""

from __future__ import annotations

import atexit
import concurrent.futures
import datetime
import functools
import math
import numbers
import os
import shutil
import sys
import tempfile
import threading
import time
import warnings
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from ._bridge import Target, say, task_fields
from ._calls.chunks import chunks_of, results_of
from ._calls.earlier import EarlierWork, call_fingerprint
from ._calls.fingerprint import fingerprint
from ._calls.outcomes import NO_SETUP, Call, with_note
from ._calls.packing import UPDATE_PACKS, Packed
from ._calls.project import PYTHON, import_paths, node_files, pinned
from ._calls.scheduler import Phase, Scheduler, Work
from ._calls.sent_files import SentFiles
from ._errors import UsageError

P = ParamSpec("P")
T = TypeVar("T")

# These fields of a task mean the same for each of its calls. The others, such as retries, would apply to a batch.
_FIELDS = (
    *("gpus", "gpu_memory", "gpu_models", "disk", "env", "secrets", "data", "setup", "setup_files", "priority"),
    *("project", "results_from", "git", "active", "extra", "group", "with_"),
)
_POOL_OPTIONS = {
    "mp_context": "The nodes start the processes, so leave it out.",
    "max_tasks_per_child": "Leave it out. To give each call a new process, use checkpoint=True.",
}
# With this much, the calls can use all vCPUs of a node that has 2 GiB for each.
_MIB_PER_CPU = 1024


class Executor(concurrent.futures.Executor):
    """Runs calls as tasks, which continue on another node when theirs is lost. A call can therefore run twice.

    Args:
        max_workers: The most calls that run at once. By default, only the cluster limits them.
        initializer, initargs: Each process makes this call first. The globals that it sets last for the later calls.
        time_limit: How long one call may run, as seconds, a timedelta, or a text such as "10m". It then raises TimeoutError.
        cpus: The vCPUs of one call.
        memory: The memory of one call, such as "16G". The default is 1 GiB for each vCPU.
        packages: Requirements of pip, in place of the project's. A bare name gets the version that is installed here.
        workdir: The project, which is sent now. Later calls also get reloaded modules, and changed files that they name.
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
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        time_limit: float | str | datetime.timedelta | None = None,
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
        _check(max_workers, cpus, packages, checkpoint, initializer, fields)
        seconds, opened_ns = _seconds(time_limit), time.time_ns()
        target = Target(cluster=cluster, endpoint=endpoint, local=local)
        folder = Path(workdir).resolve()
        requirements = None if packages is None else [pinned(one) for one in packages]
        fields = task_fields({**fields, "cpus": cpus, "memory": _MIB_PER_CPU * cpus if memory is None else memory})
        spool = Path(tempfile.mkdtemp(prefix="synkti-calls-"))
        try:
            (spool / "calls").touch()
            opened = target.ask(
                "openExecutor",
                folder=folder,
                command=["python", "-m", "synkti._calls.task"],
                fields=fields,
                timeLimit=time_limit if isinstance(time_limit, str) else None,
                files=node_files(),
                spool=spool,
                name=name,
                python=PYTHON,
                maxWorkers=max_workers,
                hasCheckpoints=checkpoint,
                **({} if requirements is None else {"requirements": requirements}),
            )
            self._earlier = EarlierWork(opened["id"], opened["earlier"], opened["cancelCommand"])
            project = Path(opened["project"]).resolve()
            files = SentFiles(project, Path(opened["archive"]), fields.get("data", []), opened_ns)
            os.unlink(opened["archive"])
        except BaseException as error:
            shutil.rmtree(spool)
            if isinstance(error, UsageError):
                error.args = (_with_keywords(str(error)),)
            raise
        if requirements and requirements != list(packages or ()):
            say(f"The packages get the versions of this program: {' '.join(requirements)}")
        if self._earlier.batches:
            say(f"Attached to {name}. Its finished calls do not run again.")
        if notebooks := self._earlier.changed_notebooks:
            say(f"Changed since the start of {name}: {', '.join(notebooks)}. If calls read that, use another name.")
        # Dask reads this attribute.
        self._max_workers: int = min(max_workers or sys.maxsize, opened["callsAtOnce"])
        # With a second task for each place, a node need not wait for this program.
        max_open = sys.maxsize if name is not None else min(max_workers or sys.maxsize, 2 * self._max_workers)
        work = Work(
            target=target,
            id=opened["id"],
            spool=spool,
            project=str(project),
            root=os.path.relpath(project, folder),
            time_limit=seconds or opened["timeLimitSeconds"],
            paths=import_paths(project, folder),
            is_named=name is not None,
            has_checkpoints=checkpoint,
            width=self._max_workers,
            max_open=max_open,
            max_packs=max(1, opened["maxPacks"] - UPDATE_PACKS - (initializer is not None)),
            cancel_command=opened["cancelCommand"],
        )
        self._position = 0
        self._initializer = None if initializer is None else (initializer, tuple(initargs))
        self._initial = Packed([], {}, [], set())
        self._initial_fingerprint = ""
        self._setup, self._updates = NO_SETUP, files.updates
        self._filters: list[Any] = []
        self._scheduler = Scheduler(work, self._earlier.batches, files)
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
        return self._submit(fn, args, kwargs)

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        **options: Any,
    ) -> Iterator[T]:
        """Sends `chunksize` items as one call, unless the work has a name or checkpoints.

        Each item still has its own random seeds, exception, and time limit.
        """
        work = self._scheduler.work
        if not isinstance(chunksize, numbers.Integral) or chunksize <= 1 or work.is_named or work.has_checkpoints:
            return super().map(fn, *iterables, timeout=timeout, **options)
        # Without items, this only checks the options that this version of Python has.
        super().map(fn, **options)
        futures = (self._submit(fn, (chunk,), {}, len(chunk)) for chunk in chunks_of(iterables, chunksize))
        return results_of(futures, timeout, options.get("buffersize"))

    def _submit(
        self, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], items: int = 0
    ) -> concurrent.futures.Future[Any]:
        scheduler = self._scheduler
        with scheduler.admission:
            if scheduler.breakage is not None:
                raise scheduler.broken_error()
            if scheduler.phase != Phase.OPEN or not scheduler.is_alive():
                raise RuntimeError("cannot schedule new futures after shutdown, or in a forked process")
            try:
                self._pack_initializer()
                packed = scheduler.packer.add(fn, args, kwargs)
            except Exception as error:
                with_note(error, _pickling_advice(error, self._initializer is not None))
                raise
            names = self._pack_updates(packed.names | self._initial.names)
            if self._filters != warnings.filters:
                self._filters = list(warnings.filters)
            packed.classes.update((f"initializer {token}", cls) for token, cls in self._initial.classes.items())
            function = _function_name(fn, items)
            call = Call(self._position, function, packed.segments, packed.classes, "", concurrent.futures.Future())
            call.items, call.setup, call.filters = items, self._setup, self._filters
            if scheduler.work.is_named:
                call.fingerprint = call_fingerprint(fn, args, kwargs, packed.families, self._initial_fingerprint)
                self._earlier.check_files(call.position, names, call.setup.checksums, scheduler.files.files)
                self._earlier.check_call(
                    call.position, (fn, args, kwargs), call.fingerprint, bool(call.setup.initializer)
                )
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

    def _pack_initializer(self) -> None:
        """A pool starts its processes at the first `submit`, so the initializer can use what is defined by then."""
        if self._initializer is not None:
            self._initial = self._scheduler.packer.add_initializer(*self._initializer)
            if self._scheduler.work.is_named:
                self._initial_fingerprint = fingerprint((self._initializer, self._initial.families))
            self._initializer, self._setup = None, self._setup._replace(initializer=self._initial.segments)

    def _pack_updates(self, names: set[str]) -> set[str]:
        files = self._scheduler.files
        names = files.refresh(names)
        if files.updates is not self._updates:
            segments = self._scheduler.packer.add_files(files.updates)
            self._setup, self._updates = (
                self._setup._replace(updates=segments, checksums=files.checksums()),
                files.updates,
            )
        return names

    def _separates_items(self) -> bool:
        """True if each item of joblib's next batch must be a call, to have its own checkpoint and time limit."""
        work = self._scheduler.work
        is_needed = work.has_checkpoints or work.time_limit is not None
        return is_needed and not self._earlier.is_of_first_release(self._position)


def _with_keywords(message: str) -> str:
    """The command line's code spells the fields as a file of tasks does."""
    for keyword in ("time_limit", *_FIELDS):
        (field,) = task_fields({keyword: "."})
        message = message.replace(f'"{field}"', f'"{keyword}"')
    return message


def _pickling_advice(error: Exception, is_initializer: bool) -> str:
    if "through inheritance" in str(error):
        return (
            "Calls run on other machines, so they cannot share a Value, Lock, or Queue of multiprocessing. "
            "Return the values from the calls, and combine them in your program."
        )
    if is_initializer:
        return (
            "The initializer takes along initargs, and what it uses of your script. "
            "Create the object inside the initializer, and assign it to a global."
        )
    return (
        "A call takes along its arguments, and what its function uses of your script. "
        "Create the object inside the function, or move its definition into a module of your project."
    )


def _seconds(time_limit: object) -> float | None:
    """The command line's code reads a text."""
    if time_limit is None or isinstance(time_limit, str):
        return None
    seconds = time_limit.total_seconds() if isinstance(time_limit, datetime.timedelta) else time_limit
    if isinstance(seconds, bool) or not isinstance(seconds, numbers.Real) or not 0 < float(seconds) < math.inf:
        raise UsageError(
            f'time_limit must be a positive number of seconds or a text such as "10m", not {time_limit!r}.'
        )
    return float(seconds)


def _check(
    max_workers: int | None,
    cpus: int,
    packages: object,
    checkpoint: object,
    initializer: object,
    fields: dict[str, Any],
) -> None:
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
    if initializer is not None and not callable(initializer):
        raise TypeError("initializer must be a callable")
    for key in fields.keys() - _FIELDS:
        if key in _POOL_OPTIONS:
            raise TypeError(f"Unlike a process pool, an Executor has no option {key}. {_POOL_OPTIONS[key]}")
        raise TypeError(
            f"An Executor has no option {key}. Of a task's fields, it has cpus, memory, time_limit, {', '.join(_FIELDS)}."
        )


def _function_name(function: Any, items: int) -> str:
    """Chunks of a similar size share a name, because they take similarly long."""
    while isinstance(function, functools.partial):
        function = function.func
    line = getattr(getattr(function, "__code__", None), "co_firstlineno", "")
    return sys.intern(f"{getattr(function, '__qualname__', type(function).__qualname__)}:{line}:{items.bit_length()}")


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
