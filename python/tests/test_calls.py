"""The parts of the Executor that need no cluster."""

import io
import pickle
from collections import deque
from concurrent.futures import Future

import numpy
import pytest
from synkti._calls.batches import take_wave
from synkti._calls.formats import Segment
from synkti._calls.outcomes import Call
from synkti._calls.pace import Pace, calls_to_keep, split
from synkti._calls.packing import Packer
from synkti._calls.project import pin_requirement, warn_about_versions
from synkti._calls.script import Script
from synkti._calls.seeds import Seeds
from synkti._calls.worker import SegmentReader
from synkti._calls.worker import run as run_call


def make_all(packer, calls):
    packs = {one.pack: packer.seal(one.pack) for call in calls for one in call.segments}
    loaded = (
        Script("/absent", "/absent").load(io.BufferedReader(SegmentReader(call.segments, packs))) for call in calls
    )
    return [pickle.loads(run_call(call, call.args, Seeds(""))[1]) for call in loaded]


@pytest.mark.parametrize("large", [bytearray(5 << 20), [str(n) for n in range(200_000)]], ids=["buffer", "objects"])
def test_equal_arguments_are_stored_once_and_changed_ones_again(tmp_path, large):
    packer, first = Packer(tmp_path, 19), large[-1]
    calls = [packer.add(lambda n, data: data[-1], [10**n, large], {}) for n in range(12)]
    large[-1] = 7
    calls.append(packer.add(lambda n, data: data[-1], [0, large], {}))
    assert make_all(packer, calls) == [first] * 12 + [7]
    assert sum(path.stat().st_size for path in tmp_path.iterdir()) < 2.1 * len(pickle.dumps(large))


def test_arguments_keep_what_they_share_and_a_call_has_few_packs(tmp_path):
    packer, shared = Packer(tmp_path, 3), []
    parts = [bytes([n]) * 70_000 for n in range(6)]
    for pack, part in enumerate(parts):
        packer.add(len, [part], {})
        packer.seal(pack)
    call = packer.add(lambda a, parts, b: (a[0] is b is shared, parts), [[shared], parts], {"b": shared})
    assert make_all(packer, [call]) == [(True, parts)]
    assert len({one.pack for one in call[0]}) == 3


@pytest.mark.parametrize(
    ("calls", "width", "seconds", "is_named", "expected"),
    [
        (800, 128, None, False, (100, 10)),
        (800, 2, None, False, (400, 60)),
        (800, 100, None, True, (8, None)),
        (100, 128, 0.001, False, (100, 11)),
        (100_000, 4, 0.01, False, (5000, 91)),
        (10_000, 2, 0.015, False, (2500, 76)),
        (500, 128, 1, False, (10, 21)),
        (1000, 128, 3600, False, (1, 91)),
    ],
)
def test_the_size_of_batches(calls, width, seconds, is_named, expected):
    assert split(calls, width, seconds and Pace(1, seconds), is_named) == expected


def test_a_task_gives_back_what_would_take_too_long():
    assert calls_to_keep(1000, 5, 5, 5, 60) == 60
    assert calls_to_keep(120, 5, 5, 5, 60) == 120
    assert calls_to_keep(120, 30, 30, 30, 60) == 60
    assert calls_to_keep(75, 30, 30, 30, 60) == 75
    # The first call may only be importing modules.
    assert calls_to_keep(1000, 0, 12, 12, 10) == 1000
    assert calls_to_keep(1000, 0, 13, 13, 10) == 1
    assert calls_to_keep(1000, 5, 9999, 9999, None) == 1000


def test_a_wave_deals_out_calls_but_keeps_large_ones_apart():
    def positions(packs, *limits, canceled=()):
        calls = deque(Call(at, "f", [Segment(pack, 0, 1)], {}, "", Future()) for at, pack in enumerate(packs))
        for at in canceled:
            calls[at].future.cancel()
        return [[call.position for call in batch] for batch in take_wave(calls, *limits)]

    assert positions([0] * 9, 3, 2, 19, canceled=[1]) == [[0, 3, 5], [2, 4, 6]]
    assert positions(range(9), 3, 2, 19) == [[0, 1, 2]]
    assert positions(range(9), 3, 2, 2) == [[0, 1]]


def test_another_version_is_named_only_if_calls_use_it(caplog):
    warn_about_versions({"packages": {"pytest": "1.0", "tqdm": "1.0", "absent": "1"}, "modules": ["pytest", "absent"]})
    assert [message.splitlines()[0] for message in caplog.messages] == [
        f"synkti: Calls use pytest 1.0 on the node, but this program has {pytest.__version__}."
    ]
    assert [pin_requirement(one) for one in ("pytest", "pytest>1", "absent")] == [
        f"pytest=={pytest.__version__}",
        "pytest>1",
        "absent",
    ]


VALUES = """
    import abc, collections, dataclasses, enum, functools, logging, pathlib, re, sys, typing
    from random import random
    from synkti._calls.fingerprint import fingerprint
    N = int(sys.argv[1])
    T = typing.TypeVar("T")
    log = logging.getLogger("a")
    class Color(enum.Enum):
        RED = N
    @dataclasses.dataclass(frozen=True)
    class Point(abc.ABC, typing.Generic[T]):
        name: str
        def moved(self): return Point(self.name * N) if self.name in {"a", "b", "c"} else log.info(random())
    class Pair(typing.NamedTuple):
        a: int
    cycle = [N]
    cycle.append(cycle)
    names = {"a", "b", "c", "d", str(N)}
    for value in [
        names, dict.fromkeys(names), {Point(name) for name in "abcd"}, Color.RED, Pair(N), cycle, lambda: N,
        functools.partial(max, N), collections.deque([N]), re.compile(str(N)), pathlib.Path(str(N)), [1, 1.0][N - 1],
        bytearray(N), (type(None), N),
    ]:
        print(fingerprint(value))
"""


def test_a_fingerprint_depends_on_the_value_and_not_on_the_process(run):
    first, again, other = (run(VALUES, n, PYTHONHASHSEED=seed).split() for n, seed in ("11", "12", "21"))
    assert first == again and len(first) == 14
    assert not set(first) & set(other)


def test_a_call_cannot_write_to_its_copy_of_a_memmap(tmp_path):
    packer, shared = Packer(tmp_path, 19), numpy.memmap(tmp_path / "out", mode="w+", shape=4)
    calls = [packer.add(lambda out: (out.flags.writeable, len(out)), [part], {}) for part in (shared, shared[::2])]
    assert make_all(packer, calls) == [(False, 4), (False, 2)] and shared.flags.writeable
