"""Tasks of the local cluster share this machine, so calls and tests can meet through files outside the project."""

import os
import signal
import threading
import time
import traceback
from concurrent.futures import BrokenExecutor, CancelledError
from random import random, seed

import pytest
import synkti
from conftest import until


@pytest.fixture
def executor(project):
    with synkti.Executor(1, local=True) as executor:
        yield executor


def test_a_script_sends_its_classes_and_modules(run, project):
    (project / "helper.py").write_text("from synkti import Executor\ndef double(x): return 2 * x")
    script = """
        import dataclasses, synkti, helper
        SCALE = 1
        @dataclasses.dataclass
        class Box:
            n: int
            def scaled(self): return SCALE * self.n
        with synkti.Executor(local=True) as executor:
            boxes = list(executor.map(lambda box: Box(helper.double(box.n)), map(Box, range(500))))
        SCALE = 10
        assert boxes == [Box(2 * n) for n in range(500)]
        print(boxes[1].scaled(), len(synkti.task(executor.id, local=True).members) < 50)
    """
    assert run(script) == "20 True"


def test_a_script_for_a_process_pool_works_or_hears_what_differs(start, project):
    (project / "config.py").write_text("RATE, SIZE, HERE = 1, 2, __file__")
    script = """
        import functools, multiprocessing, os, synkti, config
        config.RATE = 2  # No call uses it.
        @functools.cache
        def fib(n): return n if n < 2 else fib(n - 1) + fib(n - 2)
        class Box:
            @functools.cached_property
            def value(self): return fib(50)
        @functools.singledispatch
        def unwrap(value): return value
        @unwrap.register
        def _(box: Box): return unwrap(box.value)
        def open_box(box): return unwrap(box)
        def work():
            config.SIZE += 1
            with multiprocessing.get_context("fork").Pool(1) as pool:
                return pool.map(open_box, [Box()]), os.path.relpath(__file__)
        print(synkti.Executor(local=True, name="pool").submit(work).result())
    """
    out, err = start(script).communicate()
    assert out == "([12586269025], 'main.py')\n", err
    assert "differ there: config.RATE\n" in err
    assert start().communicate()[0] == out


def test_each_call_has_its_own_arguments_and_random_state(executor):
    values, futures = [], []
    for n in range(4):
        values.append(n)
        futures.append(executor.submit(lambda values: (values, random(), seed(0)), values))
    assert [len(future.result()[0]) for future in futures] == [1, 2, 3, 4]
    assert len({future.result()[1] for future in futures}) == 4


def test_each_failure_stays_with_its_call(executor):
    class Refused(Exception):
        def __init__(self, what, why="?"):
            super().__init__(f"{what}: {why}")
            self.why = why

    def fail(error):
        raise error

    acts = [
        lambda: fail(Refused("a", "b")),
        lambda: fail(ValueError(threading.Lock())),
        lambda: os._exit(0),
        lambda: os.kill(os.getpid(), signal.SIGKILL),
        lambda: __import__("tqdm"),
        lambda: threading.Lock(),
        lambda: synkti.checkpoint.load(),
        lambda: open("absent"),
        lambda: 7,
    ]
    futures = [executor.submit(lambda act: act(), act) for act in acts]
    own, odd, exited, killed, missing, unsent, shared, absent = (future.exception() for future in futures[:-1])
    assert futures[-1].result() == 7
    assert (type(own), str(own), own.why) == (Refused, "a: b", "b") and "in fail" in str(own.__cause__)
    assert isinstance(odd, synkti.RemoteError) and str(odd).startswith("ValueError: <unlocked")
    assert isinstance(exited, synkti.CallFailed) and "exit code 0" in str(exited) and "memory" in str(killed)
    assert "tqdm is not installed" in "".join(traceback.format_exception(missing))
    assert isinstance(unsent, TypeError) and "checkpoint=True" in str(shared) and absent.filename == "absent"
    with pytest.raises(TypeError, match="cannot pickle"):
        executor.submit(print, threading.Lock())


def test_quick_calls_run_once_beside_deadly_ones(executor, tmp_path):
    def note(n):
        with open(tmp_path / "runs", "a") as file:
            print(n, file=file)
        return os._exit(1) if n % 7 > 4 else n

    futures = [executor.submit(note, n) for n in range(49)]
    assert [one.result() for one in futures if not one.exception()] == [n for n in range(49) if n % 7 <= 4]
    assert sorted(map(int, (tmp_path / "runs").read_text().split())) == list(range(49))


def test_a_call_that_ends_its_whole_task_fails_alone(executor):
    futures = [executor.submit(lambda n: n or os.killpg(0, signal.SIGKILL), n) for n in (1, 0, 2)]
    assert [futures[0].result(), type(futures[1].exception()), futures[2].result()] == [1, synkti.CallFailed, 2]


def test_results_arrive_beside_a_long_call_and_an_exception_cancels_it(project):
    with pytest.raises(KeyError), synkti.Executor(1, local=True) as executor:
        quick, long = (executor.submit(time.sleep, seconds) for seconds in (0, 1000))
        quick.result()
        held_back = executor.submit(int)
        raise KeyError
    assert isinstance(long.exception(), CancelledError) and held_back.cancelled()
    assert synkti.task(executor.id, local=True).state == "canceled"


def test_a_task_gives_back_its_calls_and_each_runs_once(project, tmp_path, monkeypatch):
    def note(n):
        with open(tmp_path / "runs", "a") as file:
            print(n, file=file)
        time.sleep(3 if n == 1 else 0)
        return os.environ["SYNKTI_TASK_ID"]

    monkeypatch.setattr("synkti._calls.scheduler.split", lambda *_: (10, 1))
    with synkti.Executor(1, local=True) as executor:
        tasks = list(executor.map(note, range(5)))
    assert tasks[0] != tasks[3] and (tmp_path / "runs").read_text().split() == list("01234")


def test_canceling_the_array_breaks_the_executor(executor):
    future = executor.submit(time.sleep, 1000)
    until(lambda: executor._scheduler._batches)
    synkti.task(executor.id, local=True).cancel()
    assert "canceled" in str(future.exception())
    with pytest.raises(BrokenExecutor):
        executor.submit(int).result()


def test_another_python_is_refused_here_and_on_the_node(project, monkeypatch):
    monkeypatch.setattr("synkti._calls.scheduler.PYTHON", "3.99")
    with synkti.Executor(local=True) as executor:
        assert "come from Python 3.99" in str(executor.submit(int).exception())
    monkeypatch.setattr("synkti._executor.PYTHON", "3.99")
    with pytest.raises(synkti.UsageError, match="(?s)runs on Python 3.99.*-m venv"):
        synkti.Executor(local=True)


GATED = """
    import dataclasses, os, pathlib, sys, time, synkti
    outside = pathlib.Path(sys.argv[1])
    @dataclasses.dataclass
    class Sample:
        n: int
        tags: set
    def work(sample):
        with open(outside / "runs", "a") as file:
            print(sample.n, file=file)
        while not (outside / "gate").exists():
            time.sleep(0.1)
        return sample
    samples = [Sample(n, set(os.environ.get("TAGS", "abcdef"))) for n in range(int(sys.argv[2]))]
    with synkti.Executor(1, local=True, name=os.environ.get("WORK")) as executor:
        print(executor.id, flush=True)
        assert list(executor.map(work, samples)) == samples
"""


@pytest.mark.parametrize("end", [signal.SIGINT, signal.SIGKILL])
def test_work_without_a_name_ends_with_its_program(start, tmp_path, end):
    program = start(GATED, tmp_path, "3")
    until((tmp_path / "runs").exists)
    program.send_signal(end)
    # The Node.js process has the same stderr, so this waits for its end too.
    assert synkti.task(program.communicate()[0].strip(), local=True).state == "canceled"


def test_named_work_goes_on_and_only_the_same_calls_attach(start, run, project, tmp_path):
    program = start(GATED, tmp_path, "3", WORK="study", PYTHONHASHSEED="1")
    until((tmp_path / "runs").exists)
    program.send_signal(signal.SIGINT)
    assert ":\n    synkti tasks cancel study --local\n" in program.communicate()[1]
    assert 'Call 1 of "study" differs' in start(None, tmp_path, "3", WORK="study", TAGS="ab").communicate()[1]
    (tmp_path / "gate").touch()
    synkti.task("study", local=True).wait()
    (project / "scores.csv").touch()
    assert "since it started: scores.csv" in start(None, tmp_path, "3", WORK="study").communicate()[1]
    (project / ".synktiignore").write_text("scores.csv")
    run(None, tmp_path, "4", WORK="study", PYTHONHASHSEED="2")
    assert (tmp_path / "runs").read_text().split() == list("0123")


def test_with_checkpoints_each_call_is_a_task(project):
    def count(_):
        synkti.checkpoint.save(synkti.checkpoint.load(0, key=1) + 1, key=1)
        return synkti.checkpoint.load(key=1), os.environ["SYNKTI_ARRAY_INDEX"]

    with synkti.Executor(1, local=True, checkpoint=True) as executor:
        assert list(executor.map(count, range(2))) == [(1, "0"), (1, "1")]


def test_a_call_restores_an_object_of_the_script_in_place(run):
    script = """
        import random, synkti
        class Walk:
            def __init__(self): self.rng, self.scale, self.steps = random.Random(0), lambda x: 2 * x, []
            def state_dict(self): return {}
            def load_state_dict(self, state): pass
        def walk():
            first = synkti.checkpoint.load(Walk(), key=1)
            first.steps.append(first.scale(first.rng.random()))
            synkti.checkpoint.save(first, key=1)
            same = synkti.checkpoint.load(second := Walk(), key=1) is second
            return same, second.steps == first.steps, second.rng.random() == first.rng.random(), synkti.checkpoint.due()
        with synkti.Executor(1, local=True, checkpoint=True) as executor:
            print(executor.submit(walk).result())
    """
    assert run(script) == "(True, True, True, False)"


@pytest.mark.parametrize("modules", ["synkti, joblib", "joblib, synkti"])
def test_joblib_knows_the_backend_in_each_order_of_imports(run, modules):
    assert run(f"import {modules}; joblib.parallel_config(backend='synkti', local=True); print('known')") == "known"


@pytest.mark.parametrize("checkpoint", [False, True])
def test_a_plain_program_gets_no_advice(start, checkpoint):
    out, err = start(f"""
        import synkti
        with synkti.Executor(local=True, checkpoint={checkpoint}) as executor:
            print(executor.submit(abs, -1).result())
    """).communicate()
    assert out == "1\n", err
    first = next(line for line in err.splitlines() if "Starting the local cluster" not in line)
    assert first.endswith("runs on this machine."), err
