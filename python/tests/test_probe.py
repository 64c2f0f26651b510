"""Checks the manual's comparison with a process pool against pool/probe.py."""

import json
from pathlib import Path

import pytest
from test_like_a_pool import DIFFERENCES

# The results of a fork pool, a spawn pool, and Synkti, and what Synkti says. Without a text, the exception tells.
DIFFERENT = {
    "A call changes a global of the script": ([1, 2], [1, 2], [1, 1], "Calls change the global variable SEEN"),
    "The caller assigns to a module's variable": ([2], [2], ["CallFailed"], "differ there: config.RATE"),
    "The caller changes a setting of a library": ([52], [52], ["CallFailed"], "decimal precision: 50"),
    "A call reads an environment variable": (["set"], ["set"], ["CallFailed"], "the environment variable LATE"),
    "A call uses local time": ([3], [3], ["CallFailed"], "time zone: EAST"),
    "The caller sets a seed": ([False], [True], [False], "random seed: set"),
    "A call or the initializer sets a seed": ([True], [True], ["RuntimeError"], ""),
    "The caller or a call changes the working directory": (True, True, False, "changed its working directory"),
    "A call reads a file that was not uploaded": ((2, ""), (2, ""), (1, "FileNotFoundError"), "such as inputs/new.txt"),
    "A call writes a file": ("new", "new", "old", "Calls have written files"),
    "A call prints or logs": ("spoken\n", "spoken\n", "", "synkti tasks logs calls-"),
    "A call ends its process": (["BrokenProcessPool"] * 2, ["BrokenProcessPool"] * 2, ["CallFailed", 0], ""),
    "An item of a chunk raises an exception": (["Refused"], ["Refused"], [[1], "Refused"], ""),
    "The caller turns warnings into errors": (["UserWarning"], ["UserWarning"], [None], "UserWarning: no convergence"),
    "A call finds a global with `globals()` or `eval`": ([2, 2], [2, 2], ["NameError", None], "looks up RATE by its"),
    "A script's class needs its body to be created": (["M"], ["M"], ["1"], "The class Unit"),
    "The initializer changes an object that has a view": ([1], [1], [0], "views of it"),
    "`initargs` has a `multiprocessing.Value`, `Lock`, or `Queue`": ([0], [0], "RuntimeError", ""),
    "`mp_context` or `max_tasks_per_child` is given": ([0], [0], "TypeError", ""),
}


def rows_of(heading):
    manual = (Path(__file__).parents[2] / "docs/python-reference.md").read_text()
    section = manual.partition(f"### {heading}\n")[2].partition("\n#")[0]
    return [line.split("|")[1].strip() for line in section.splitlines() if line.startswith("|")][2:]


@pytest.fixture
def probe(start, project):
    (project / "config.py").write_text("RATE, marks = 1, []")
    (project / "inputs").mkdir()
    (project / "inputs/a.txt").write_text("old")

    def probe(**variables):
        process = start((Path(__file__).parent / "pool/probe.py").read_text(), "--fast", **variables)
        out, err = process.communicate()
        assert process.returncode == 0, err
        return json.loads(out), err

    return probe


def test_the_rows_that_are_the_same_need_no_warning(probe):
    results, err = probe()
    assert list(results) == rows_of("What is the same as in a process pool")
    assert {name: ours for name, (_, _, ours) in results.items()} == {
        name: fork for name, (fork, *_) in results.items()
    }
    assert [name for name, (fork, spawn, _) in results.items() if fork != spawn] == ["The script's globals and modules"]
    assert [name for name, (fork, *_) in results.items() if "Error" in fork] == []
    usual = ("runs on this machine", "Starting the local cluster")
    assert [line for line in err.splitlines() if line[0] != " " and not any(one in line for one in usual)] == []


@pytest.mark.parametrize("row", DIFFERENT)
def test_the_user_hears_about_a_row_that_differs(probe, row):
    *expected, message = DIFFERENT[row]
    results, err = probe(ROW=row)
    assert results[row] == list(map(repr, expected)) and message in err, err


def test_the_manual_lists_exactly_these_differences():
    assert rows_of("Differences from a process pool") == list(DIFFERENT)
    assert DIFFERENCES.keys() <= DIFFERENT.keys()
