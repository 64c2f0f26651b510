"""A call gives the result of a process pool, or fails with advice that leads to that result."""

SCRIPT = """
    import decimal, os, sys, synkti, config
    config.RATE = 2
    decimal.getcontext().prec = 50
    def work(n):
        return n * config.RATE * int(sys.argv[1]) * config.factor() * decimal.getcontext().prec
    def prepare(rate):
        config.RATE, decimal.getcontext().prec = rate, 50
    {before}
    with synkti.Executor(1, local=True, {options}) as executor:
        print(list(executor.map(work, [1, 2, 3], chunksize={chunksize})))
"""
CONFIG = """
import functools, os
RATE = 1
@functools.cache
def factor(): return int(os.environ.get("FACTOR", "1"))
"""
INITIALIZER = "initializer=prepare, initargs=[2]"


def test_one_failure_names_all_that_a_call_has_missed(start, run, project):
    (project / "config.py").write_text(CONFIG)
    out, err = start(SCRIPT.format(before="", options="", chunksize=2), "3", FACTOR="10").communicate()
    assert out == "" and "synkti.CallFailed" in err
    assert "variable FACTOR" in err and "differ there: config.RATE\n" in err and "decimal precision: 50" in err
    sending = f"{INITIALIZER}, env={{'FACTOR': os.environ['FACTOR']}}"
    assert run(SCRIPT.format(before="", options=sending, chunksize=1), "3", FACTOR="10") == "[3000, 6000, 9000]"
    without = SCRIPT.format(before="os.environ.pop('FACTOR')", options=INITIALIZER, chunksize=1)
    assert run(without, "3", FACTOR="10") == "[300, 600, 900]"


def test_a_later_call_fails_too_because_it_can_use_what_an_earlier_one_has_kept(run, project):
    (project / "config.py").write_text(CONFIG)
    script = """
        import synkti, config
        with synkti.Executor(1, local=True, name="kept-factor") as executor, executor._scheduler.admission:
            futures = [executor.submit(config.factor) for _ in range(5)]
        print({type(one.exception()).__name__ for one in futures})
    """
    assert run(script, FACTOR="10") == run(FACTOR="10") == "{'CallFailed'}"
    assert run() == "{'NoneType'}"


def test_named_calls_that_read_the_arguments_are_not_reused_for_others(start, run):
    script = """
        import sys, synkti
        def reads(): return sys.argv[1]
        with synkti.Executor(local=True, name="by-arguments") as executor:
            futures = executor.submit(abs, -1), executor.submit(reads)
        for one in futures: print(one.result())
    """
    assert run(script, "a b") == run(None, "a b") == "1\na b"
    out, err = start(None, "c").communicate()
    assert out == "1\n" and "other arguments than this program has: 'a b'" in err


def test_a_chosen_time_zone_lets_calls_go_on(run):
    script = """
        import synkti, time
        with synkti.Executor(local=True, env={"TZ": "UTC"}) as executor:
            print(executor.submit(lambda: time.localtime(0).tm_hour).result())
    """
    assert run(script, TZ="EAST-3") == "0"


def test_a_call_fails_for_an_ignored_file_that_it_would_go_without(run, project):
    (project / ".gitignore").write_text("extra/")
    (project / "extra").mkdir()
    (project / "extra/a").touch()
    script = """
        import os, sys, synkti
        with synkti.Executor(local=True, without=sys.argv[1:]) as executor:
            future = executor.submit(lambda: (os.path.exists("extra/a"), os.getenv("FACTOR")))
        print(future.exception() or future.result())
    """
    assert "uses extra/a, which exists here" in run(script)
    assert run(None, "extra", "FACTOR", FACTOR="2") == "(False, None)"


def test_a_call_with_the_value_of_a_credential_is_refused(run):
    script = """
        import os, sys, synkti
        with synkti.Executor(local=True, without=sys.argv[1:]) as executor:
            TOKEN = os.environ["API_TOKEN"] = "open-" + "sesame"
            try: print(executor.submit(lambda: len(TOKEN)).result())
            except synkti.UsageError as error: print(error)
    """
    refusal = run(script)
    assert "synkti secrets set API_TOKEN --local" in refusal and "sesame" not in refusal
    assert run(None, "secret:API_TOKEN") == "11"


def test_only_a_call_that_relies_on_the_seed_of_the_initializer_fails(run):
    script = """
        import random, synkti
        from random import seed
        def own(): seed(1); return random.randrange(100)
        for value in (0, None):
            with synkti.Executor(1, local=True, initializer=lambda: random.seed(value)) as executor:
                futures = [executor.submit(one) for one in (own, int, lambda: random.random() < 1)]
            print([type(one.exception()).__name__ if one.exception() else one.result() for one in futures])
    """
    assert run(script) == "[17, 0, 'RuntimeError']\n[17, 0, True]"
