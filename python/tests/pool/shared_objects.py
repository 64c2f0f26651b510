"""Programs in which a call and a cache or the initializer reach one object. The argument is a way to run them."""

import contextlib
import dataclasses
import enum
import functools
import json
import multiprocessing
import os
import sys
import threading
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import numpy
import synkti


class Node:
    def __init__(self, value=None):
        self.value = value

    def get(self):
        return self.value

    itself = functools.cache(lambda self: self)


@dataclasses.dataclass(frozen=True)
class Plan:
    price: int

    def node(self):
        return NODES[self.price]


NODES, MISSING, UNKNOWN = [Node(), Node()], object(), "not known"
PLANS, OPTIONS, FILE = (Plan(0), Plan(1)), {"layers": [1]}, Path("model")
GROUP, SINGLE = set(NODES), Node()


def step():
    pass


@functools.cache
def best():
    return NODES[0]


@functools.lru_cache(maxsize=2)
def index():
    return {one: at for at, one in enumerate(NODES)}


@functools.cache
def sentinels():
    return MISSING, UNKNOWN, step


@functools.cache
def cheaper(a, b):
    return min(a, b, key=lambda one: one.price)


@functools.cache
def node_of(plan):
    return plan.node()


@functools.cache
def hidden():
    node = NODES[1]
    return lambda: node, numpy.array([NODES[0]])


@functools.cache
def model(path):
    return Node((os.urandom(8), OPTIONS, path, threading.Lock()))


@functools.cache
def pipeline():
    return [model(FILE)]


CACHED = {
    "member": lambda: (best() in NODES, best() in GROUP),
    "keys": lambda: (index()[NODES[1]], index()[best()]),
    "sentinels": lambda: [a is b for a, b in zip(sentinels(), (MISSING, UNKNOWN, step))],
    "returned argument": lambda: cheaper(*PLANS) is PLANS[0],
    "method of an argument": lambda: node_of(Plan(1)) is NODES[1],
    "cached method": lambda: SINGLE.itself() is SINGLE,
    "closure and array": lambda: (hidden()[0]() is NODES[1], hidden()[1][0] is NODES[0]),
    "default": lambda node=NODES[0]: best() is node,
    "two caches": lambda: (pipeline()[0] is model(FILE), model(FILE).value[1] is OPTIONS),
    "loads": lambda: model(FILE).value[0],
}

TABLE, SEEN, INNER, ARRAY, COUNT = {}, [], Node(1), numpy.zeros(2, int), 0
ALIAS, OUTER, VIEW, ARRAYS = TABLE, Node((INNER,)), ARRAY[:1], [ARRAY]
BOUND = TABLE.get, INNER.get, functools.partial(len, TABLE)


class Level(enum.Enum):
    LOW = 1

    def __init__(self, value):
        self.limit, self.table = 0, TABLE


class Registry:
    table = TABLE


@functools.singledispatch
def kind(value):
    return "any"


def reset():
    global COUNT
    COUNT = 0


def count():
    global COUNT
    COUNT += 1
    return COUNT


class Loader(Node):
    def load(self, table):
        global FOUND
        self.value, INNER.value, ARRAY[0], FOUND = 10, 20, 1, (MISSING, UNKNOWN, step)
        table.update(n=30, lock=threading.Lock())
        SEEN.clear()
        Level.LOW.limit = 5
        GROUP.remove(best())
        kind.register(int, lambda _: "int")
        reset()


LOADER = Loader(1)
INITIALIZED = {
    "bound initializer": lambda: LOADER.value,
    "initargs": lambda table=TABLE: (table["n"], ALIAS["n"], Registry.table["n"]),
    "closure": (lambda table: lambda: table["n"])(TABLE),
    "nested": lambda: (OUTER.value[0].value, ARRAYS[0].tolist()),
    "bound methods": lambda: (BOUND[0]("n"), BOUND[1](), BOUND[2]()),
    "stored sentinels": lambda: [a is b for a, b in zip(FOUND, (MISSING, UNKNOWN, step))],
    "cleared list": lambda: SEEN.append(1) or len(SEEN),
    "set": lambda: ([one in GROUP for one in NODES], best() is NODES[0]),
    "enum": lambda: (Level.LOW.limit, Level.LOW.table is TABLE),
    "dispatcher": lambda: kind(1),
    "same value": count,
    "argument": functools.partial(len, TABLE),
    "view": lambda: int(VIEW[0]),
}


def invoke(function):
    return function()


def look_up(name):
    return (CACHED | INITIALIZED)[name]()


def run(programs, **options):
    with make(**options) as executor:
        # With this lock, the calls form one batch even if the machine pauses between them.
        with contextlib.nullcontext() if IS_POOL else executor._scheduler.admission:
            futures = {name: [] for name in programs}
            for name, one in [*programs.items()] * 3:
                # A pool cannot pickle a lambda.
                call = (look_up, name) if IS_POOL and name != "argument" else (invoke, one)
                futures[name].append(executor.submit(*call))
    return {name: [one.result() for one in listed] for name, listed in futures.items()}


def is_accepted(advice, **options):
    try:
        with make(**options) as executor:
            return executor.submit(bool, 1).result()
    except (TypeError, RuntimeError) as error:
        assert sys.version_info < (3, 11) or advice in f"{error} {getattr(error, '__notes__', '')}"
        return False


def make(**options):
    if IS_POOL:
        return ProcessPoolExecutor(1, **options)
    # This saves the installation of NumPy.
    env = {"PYTHONPATH": str(Path(numpy.__file__).parents[1])}
    return synkti.Executor(1, local=True, memory="512M", env=env, **options)


if __name__ == "__main__":
    IS_POOL = sys.argv[1] == "pool"
    multiprocessing.set_start_method("fork")
    results = run(CACHED) | run(INITIALIZED, initializer=LOADER.load, initargs=(TABLE,))
    results["loads"] = len(set(results["loads"]))
    results["The initializer changes an object that has a view"] = results.pop("view")[:1]
    results["`initargs` has a `multiprocessing.Value`, `Lock`, or `Queue`"] = [
        is_accepted("cannot share", initializer=id, initargs=(one,))
        for one in (multiprocessing.Value("i"), multiprocessing.Lock(), multiprocessing.Queue())
    ]
    results["`mp_context` or `max_tasks_per_child` is given"] = [
        is_accepted("does not support", **{name: None}) for name in ("mp_context", "max_tasks_per_child")
    ]
    print(json.dumps({name: repr(one) for name, one in results.items()}))
