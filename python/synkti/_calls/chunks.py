"""Groups the items of `map` into chunks, and takes their outcomes apart again."""

from __future__ import annotations

import io
import itertools
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future
from typing import Any

from .._bridge import say
from .formats import ATOMS
from .pickling import CallPickler


def chunks_of(iterables: Sequence[Iterable[Any]], size: int) -> Iterator[list[tuple[Any, ...]]]:
    """The caller must pickle each chunk before it asks for the next one."""
    items: Iterator[tuple[Any, ...]] = zip(*iterables)
    head = list(itertools.islice(items, 1))
    generated = [
        value
        for source, value in zip(iterables, head[0] if head else ())
        if not isinstance(source, (list, tuple, itertools.repeat)) and type(value) not in ATOMS
    ]
    if generated:
        # A generator can yield the same buffer again and again, and a chunk would have only its last content.
        yield head
        before = _pickled(generated)
        head = list(itertools.islice(items, 1))
        if _pickled(generated) != before:
            say("Ignoring chunksize, because the iterable modifies items after yielding them. Yield copies instead.")
            size = 1
    items = itertools.chain(head, items)
    while chunk := list(itertools.islice(items, size)):
        yield chunk


def _pickled(value: object) -> bytes:
    file = io.BytesIO()
    CallPickler(file).dump(value)
    return file.getvalue()


def results_of(submissions: Iterator[Future[Any]], timeout: float | None, buffersize: int | None) -> Iterator[Any]:
    """Submits the chunks at once, and cancels those that remain if the iteration ends early, as `Executor.map` does."""
    end = None if timeout is None else time.monotonic() + timeout
    futures = deque(itertools.islice(submissions, buffersize))

    def results() -> Iterator[Any]:
        try:
            while futures:
                futures.extend(itertools.islice(submissions, 1))
                yield from futures[0].result(None if end is None else end - time.monotonic())
                futures.popleft()
        finally:
            for future in futures:
                future.cancel()

    return results()
