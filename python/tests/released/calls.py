"""Makes named calls, each of which records that it ran. The arguments are a folder for that, and further values."""

import collections
import dataclasses
import datetime
import enum
import functools
import sys
from pathlib import Path

import synkti

OUTSIDE = Path(sys.argv[1])


class Color(enum.Enum):
    RED = 1


@dataclasses.dataclass
class Sample:
    tags: set

    def size(self):
        return len(self.tags)


def scaled(factor):
    return lambda n, offset=1, *, power=2: factor * n**power + offset


def work(position, value):
    with open(OUTSIDE / "runs", "a") as file:
        print(position, file=file)
    if value == "raise":
        raise KeyError(position)
    return value(3) if callable(value) else value


# Each kind of value has a rule of its own in a fingerprint.
VALUES = [
    (None, True, -7, 0.5, 2j, "é", b"a", bytearray(b"b")),
    {"b": [1], "a": frozenset("xyz")},
    collections.OrderedDict(b=datetime.date(2020, 1, 2), a=range(3)),
    Sample(set("abc")),
    Color.RED,
    scaled(2),
    functools.partial(max, 5),
    "raise",
    *sys.argv[2:],
]

with synkti.Executor(1, local=True, name="study", memory="256M", env={"MODE": "fast"}) as executor:
    futures = [executor.submit(work, position, value=value) for position, value in enumerate(VALUES)]
for value, future in zip(VALUES, futures):
    if value == "raise":
        assert isinstance(future.exception(), KeyError), future.exception()
    else:
        assert future.result() == (value(3) if callable(value) else value)
