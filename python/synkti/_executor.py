"""Runs functions on a cluster."""

from __future__ import annotations

import atexit
import concurrent.futures
import contextlib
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
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from ._bridge import Target, field_name, say, task_fields
from ._calls.chunks import are_plain_iterables, iterate_chunk_results, split_into_chunks
from ._calls.credentials import Credentials
from ._calls.earlier import EarlierWork, call_fingerprint
from ._calls.fingerprint import fingerprint
from ._calls.inherited import InheritedState
from ._calls.outcomes import NO_SETUP, Call, with_note
from ._calls.packing import UPDATE_PACKS, Packed
from ._calls.project import PYTHON, hash_seed, import_paths, node_files, pin_requirement
from ._calls.scheduler import Scheduler
from ._calls.sent_files import SentFiles
from ._calls.work import Phase, Work
from ._errors import UsageError
from ._task_options import EXECUTOR_FIELDS as _FIELDS

P = ParamSpec("P")
T = TypeVar("T")

_POOL_OPTIONS = {
    "mp_context": "Remove it, because worker processes are started on the nodes.",
    "max_tasks_per_child": "To run each call in a new process, use checkpoint=True.",
}
# The default memory. With this much, the calls can use all vCPUs of a node that has 2 GiB for each.
_MIB_PER_CPU = 1024


class Executor(concurrent.futures.Executor):
    """A `concurrent.futures.Executor` that runs functions on a cluster.

    If a node is lost, its unfinished calls run again on another node, so your functions should be safe to repeat.

    Args:
        max_workers: The maximum number of calls that run at once. Defaults to as many as fit on the cluster.
        initializer: A function that runs once in each worker process. Calls can use the global variables it sets.
        initargs: The arguments to pass to `initializer`.
        time_limit: How long each call may run before it raises `TimeoutError`. Pass a number of seconds, a `timedelta`,
            or a string such as `"10m"`.
        cpus: The number of vCPUs to reserve for each call.
        memory: The memory to reserve for each call, such as `"16G"`. Defaults to 1 GiB per vCPU.
        packages: A list of pip requirements to install instead of the project's dependencies. A name without a version
            is pinned to the version that you have installed.
        workdir: The project directory, which is uploaded when you create the Executor.
        checkpoint: Run each call as a separate task, so that it can save its progress with `synkti.checkpoint`.
        name: Keep the calls running after this program exits. To collect their results, run the program again with the
            same name.
        cluster: The name of the cluster. Defaults to `SYNKTI_CLUSTER`, or to the only cluster in the Region.
        endpoint: The URL of a running AWS emulator to use instead of AWS.
        local: Use the cluster on this machine, which needs no AWS account.
        **fields: Other task options, which work like the flags of `synkti run`: `gpus`, `gpu_memory`, `gpu_models`,
            `disk`, `on_demand`, `on_demand_after`, `env`, `secrets`, `data`, `setup`, `setup_files`, `priority`,
            `project`, `results_from`, `without`, `git`, `active`, `extra`, `group`, and `with_`. `env` and `secrets` are
            dicts, as in `env={"MODE": "fast"}` and `secrets={"API_TOKEN": None}`, where `None` selects the secret from
            `synkti secrets set`.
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
        _check_options(max_workers, cpus, packages, checkpoint, initializer, fields)
        seconds, opened_ns = _time_limit_seconds(time_limit), time.time_ns()
        target = Target(cluster=cluster, endpoint=endpoint, local=local)
        folder = Path(workdir).resolve()
        requirements = None if packages is None else [pin_requirement(one) for one in packages]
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
                hashSeed=hash_seed(),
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
                error.args = (_with_keyword_names(str(error)),)
            raise
        if requirements and requirements != list(packages or ()):
            say(f"Pinned these packages to your installed versions: {' '.join(requirements)}")
        if self._earlier.batches:
            say(f"Attached to {name}. Calls that already finished will not run again.")
        if notebooks := self._earlier.changed_notebooks:
            say(f"{', '.join(notebooks)} changed after {name} started. If that affects results, use a new name.")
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
            logs_command=opened["logsCommand"],
        )
        self._position = 0
        self._initializer = None if initializer is None else (initializer, tuple(initargs))
        self._initial = Packed([], {}, [], set())
        self._initial_fingerprint = ""
        self._setup, self._updates = NO_SETUP, files.updates
        self._inherited = InheritedState()
        self._scheduler = Scheduler(work, self._earlier.batches, files)
        self._credentials = Credentials(target, fields.get("without") or [])
        self._scheduler.packer.check = self._credentials.check
        self._scheduler.start()
        weakref.finalize(self, self._scheduler.advance, Phase.FINISHING).atexit = False

    @property
    def id(self) -> str:
        """The ID of the task array that runs the calls. Pass it to `synkti.task` or `synkti tasks`."""
        return self._scheduler.work.id

    def __reduce__(self) -> Any:
        raise TypeError("An Executor cannot be pickled, and a call cannot submit further calls.")

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> concurrent.futures.Future[T]:
        """Schedules `fn(*args, **kwargs)` and returns a `Future` for its result.

        The function and its arguments are pickled immediately, so pickling errors are raised here. Once the call starts
        uploading, its future counts as running and can no longer be canceled individually.
        """
        return self._submit(fn, args, kwargs)

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        **options: Any,
    ) -> Iterator[T]:
        """Calls `fn` on every item in parallel, and returns an iterator over the results in input order.

        Args:
            timeout: How many seconds to wait for all results before raising `TimeoutError`.
            chunksize: The number of items to send together. They run one after another and share one copy of the
                function and its globals, but each has its own arguments, random seeds, exception, and time limit.
                Ignored if the Executor has a `name` or `checkpoint=True`.
            **options: Other options of the standard `Executor.map`, such as `buffersize` in Python 3.14.
        """
        work = self._scheduler.work
        with self._scheduler.files.unchanging() if are_plain_iterables(iterables) else contextlib.nullcontext():
            if not isinstance(chunksize, numbers.Integral) or chunksize <= 1 or work.is_named or work.has_checkpoints:
                return super().map(fn, *iterables, timeout=timeout, **options)
            # Without items, this only checks the options that this version of Python has.
            super().map(fn, **options)
            futures = (self._submit(fn, (chunk,), {}, len(chunk)) for chunk in split_into_chunks(iterables, chunksize))
            return iterate_chunk_results(futures, timeout, options.get("buffersize"))

    def _submit(
        self, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], items: int = 0
    ) -> concurrent.futures.Future[Any]:
        scheduler = self._scheduler
        with scheduler.admission:
            if scheduler.breakage is not None:
                raise scheduler.broken_error()
            if scheduler.phase != Phase.OPEN or not scheduler.is_alive():
                raise RuntimeError("cannot schedule new futures after shutdown, or in a forked process")
            self._credentials.refresh()
            try:
                self._pack_initializer()
                packed = scheduler.packer.add(fn, args, kwargs)
            except UsageError:
                raise
            except Exception as error:
                with_note(error, _pickling_advice(error, self._initializer is not None))
                raise
            names = self._pack_updates(packed.names | self._initial.names)
            packed.classes.update((f"initializer {token}", cls) for token, cls in self._initial.classes.items())
            function = _pace_key(fn, items)
            call = Call(self._position, function, packed.segments, packed.classes, "", concurrent.futures.Future())
            call.items, call.setup = items, self._setup
            call.filters, call.settings = self._inherited.read(fn, function)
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
        """Stops accepting new calls. A `with` block does this for you.

        Args:
            wait: Wait until the remaining calls have finished.
            cancel_futures: Cancel the calls that have not been sent to the cluster yet.
        """
        self._end(Phase.DROPPING if cancel_futures else Phase.FINISHING, wait)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._end(Phase.FINISHING if kind is None else Phase.LEAVING)

    def _end(self, phase: Phase, wait: bool = True) -> None:
        self._scheduler.advance(phase)
        if wait:
            _wait_for(self._scheduler)

    def _pack_initializer(self) -> None:
        """Pickles the initializer, unless that is done.

        This happens at the first `submit`, when a pool would start its processes, so it can use what is defined by
        then.
        """
        if self._initializer is not None:
            self._initial = self._scheduler.packer.add_initializer(*self._initializer)
            if self._scheduler.work.is_named:
                self._initial_fingerprint = fingerprint((self._initializer, self._initial.families))
            self._initializer, self._setup = None, self._setup._replace(initializer=self._initial.segments)

    def _pack_updates(self, names: set[str]) -> set[str]:
        """Packs the changed files that a call with these names needs. Returns the names with those in its modules."""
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
        return is_needed and not self._earlier.has_first_fingerprint(self._position)


def _with_keyword_names(message: str) -> str:
    """Replaces the field names in an error message, which are spelled as in a task file, with Python's keywords."""
    for keyword in ("time_limit", *_FIELDS):
        message = message.replace(f'"{field_name(keyword)}"', f'"{keyword}"')
    return message


def _pickling_advice(error: Exception, is_initializer: bool) -> str:
    if "through inheritance" in str(error):
        return (
            "Calls run on other machines, so they cannot share a Value, Lock, or Queue of multiprocessing. "
            "Return the values from the calls, and combine them in your program."
        )
    if is_initializer:
        return (
            "The initializer is pickled together with initargs and the global variables that it uses. "
            "Create the object inside the initializer, and assign it to a global."
        )
    return (
        "The function is pickled together with its arguments and the global variables that it uses. "
        "Create the object inside the function, or move its definition into a module of your project."
    )


def _time_limit_seconds(time_limit: object) -> float | None:
    """Validates a time limit, and converts it to seconds. Returns None for a string, which Node.js parses instead."""
    if time_limit is None or isinstance(time_limit, str):
        return None
    seconds = time_limit.total_seconds() if isinstance(time_limit, datetime.timedelta) else time_limit
    if isinstance(seconds, bool) or not isinstance(seconds, numbers.Real) or not 0 < float(seconds) < math.inf:
        raise UsageError(
            f'time_limit must be a positive number of seconds or a string such as "10m", not {time_limit!r}.'
        )
    return float(seconds)


def _check_options(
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
        raise TypeError("packages and setup cannot be combined. Pass only one of them.")
    if not isinstance(checkpoint, bool):
        raise TypeError("checkpoint must be True or False. A call saves its state with synkti.checkpoint.")
    if initializer is not None and not callable(initializer):
        raise TypeError("initializer must be a callable")
    for key in fields.keys() - _FIELDS:
        if key in _POOL_OPTIONS:
            raise TypeError(f"synkti.Executor does not support {key}. {_POOL_OPTIONS[key]}")
        raise TypeError(
            f"Unknown Executor option {key}. The supported task options are cpus, memory, time_limit, {', '.join(_FIELDS)}."
        )


def _pace_key(function: Any, items: int) -> str:
    """Returns the key under which calls share their measured pace.

    Chunks of one function share a key if they have a similar size, because they then take similarly long.
    """
    while isinstance(function, functools.partial):
        function = function.func
    line = getattr(getattr(function, "__code__", None), "co_firstlineno", "")
    return sys.intern(f"{getattr(function, '__qualname__', type(function).__qualname__)}:{line}:{items.bit_length()}")


def _wait_for(scheduler: Scheduler) -> None:
    """Waits until the scheduler has ended. On Ctrl-C, it cancels unnamed work before it raises."""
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
    """Ends all Executors as the program exits.

    Like the standard executors, it waits for their calls, unless an exception has ended the program or the work has a
    name.
    """
    for thread in threading.enumerate():
        if isinstance(thread, Scheduler):
            thread.advance(Phase.LEAVING if thread.work.is_named or hasattr(sys, "last_value") else Phase.FINISHING)
            _wait_for(thread)
