import os
import subprocess
import sys
import textwrap
import threading
import time
import warnings

import numpy
import pytest
import synkti
from synkti import checkpoint


@pytest.fixture
def marker(project, tmp_path, monkeypatch):
    monkeypatch.setenv("SYNKTI_TASK_ID", "fit")
    monkeypatch.setenv("SYNKTI_CHECKPOINT_DIR", str(project))
    monkeypatch.setenv("SYNKTI_CHECKPOINT_MARKER", str(tmp_path / "marker"))
    monkeypatch.setattr(checkpoint, "_computations", dict(checkpoint._computations))
    checkpoint._forget_loads()
    return tmp_path / "marker"


class Node:
    """Runs the executions of a task in the folders that a node has."""

    def __init__(self, home):
        self.home, self.work, self.executions = home, home / "work", 0
        (self.work / ".synkti-checkpoint").mkdir(parents=True)

    def start(self, script, command="python main.py", offer=None):
        self.executions += 1
        self.folder = self.home / f"marker{self.executions}"
        self.folder.mkdir()
        if offer is not None:
            (self.folder / "offer").write_text(offer)
        (self.work / "main.py").write_text(
            "import os, sys\nfrom synkti.checkpoint import *\n" + textwrap.dedent(script)
        )
        variables = {
            "SYNKTI_TASK_ID": "fit",
            "SYNKTI_CHECKPOINT_DIR": str(self.work / ".synkti-checkpoint"),
            "SYNKTI_CHECKPOINT_MARKER": str(self.folder / "consistent"),
            "PYTHONPATH": os.path.dirname(os.path.dirname(synkti.__file__)),
            "PATH": os.path.dirname(sys.executable) + os.pathsep + os.environ["PATH"],
        }
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        return subprocess.Popen(["sh", "-c", command], cwd=self.work, env={**os.environ, **variables}, **pipes)

    def run(self, *args, **options):
        """Returns the output, and the problem that the node was told."""
        out, err = self.start(*args, **options).communicate()
        problem = self.folder / "problem"
        assert problem.exists() or err == ""
        return out.split(), problem.read_text() if problem.exists() else None

    def await_request(self):
        while not (self.folder / "request").exists():
            time.sleep(0.01)


@pytest.fixture
def node(tmp_path):
    return Node(tmp_path / "node")


def test_a_save_replaces_the_marker_and_a_failed_one_changes_nothing(marker):
    checkpoint.save(1)
    first = marker.stat().st_ino
    checkpoint.save(None)
    second = marker.stat().st_ino
    with pytest.raises(TypeError):
        checkpoint.save([b"x" * 100_000, threading.Lock()])
    assert first != second == marker.stat().st_ino
    assert checkpoint.load(7) is None
    assert os.listdir() == ["synkti-state.pickle"]


def test_a_folder_counts_only_when_it_is_whole(marker, project):
    (project / ".synkti-draft-of-a-lost-node").mkdir()
    for step in range(11):
        with checkpoint.save_folder() as folder:
            (folder / str(step)).touch()
    marker.unlink()
    with pytest.raises(KeyError), checkpoint.save_folder() as folder:
        (folder / "half").touch()
        raise KeyError
    assert os.listdir(checkpoint.load_folder()) == ["10"]
    assert os.listdir() == ["synkti-files-11"] and not marker.exists()


@pytest.mark.filterwarnings("error")
def test_nothing_is_stored_outside_a_task(project):
    checkpoint.save(1)
    synkti.report(loss=1)
    with checkpoint.save_folder() as folder:
        (folder / "model").touch()
    assert (checkpoint.load(), checkpoint.load_folder(), os.listdir(), folder.exists()) == (None, None, [], False)


def test_a_task_without_a_directory_warns_once(monkeypatch):
    monkeypatch.setenv("SYNKTI_TASK_ID", "fit")
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        checkpoint.save(1)
        checkpoint.save(2)
    assert [one.filename for one in caught] == [__file__]


def test_the_import_is_light(run):
    assert (
        run("import sys, synkti; print({'jsii', 'subprocess', 'joblib', 'cloudpickle'} & set(sys.modules))") == "set()"
    )


def test_each_key_has_its_own_state(marker):
    keys = [0, 0.0, False, "0", "", "../a", "A", "a", (0, "a"), {"lr": 0.1, "depth": None}, "x" * 1000]
    for at, key in enumerate(keys):
        assert (checkpoint.load(key=key), checkpoint.load_folder(key=key)) == (None, None)
        checkpoint.save(at, key=key)
        with checkpoint.save_folder(key=key) as folder:
            (folder / str(at)).touch()
    for at, key in enumerate(keys):
        assert (checkpoint.load(key=key), os.listdir(checkpoint.load_folder(key=key))) == (at, [str(at)])
    assert (checkpoint.load(key=numpy.int64(0)), checkpoint.load(key={"depth": None, "lr": 0.1})) == (0, 9)
    with pytest.raises(TypeError, match="cannot be of type object"):
        checkpoint.load(key=object())


FOLD = """
    def fit(fold):
        first, total = load((0, 0))
        for epoch in range(first, 3):
            total += fold
            save((epoch + 1, total))
        print(total, flush=True)
"""


def test_a_loop_without_keys_gets_one_note_outside_a_task(start):
    script = f"    from synkti.checkpoint import *{FOLD}    for fold in (1, 2, 3): fit(fold)"
    out, err = start(script, PYTHONWARNINGS="error").communicate()
    assert out.split() == ["3", "6", "9"] and err.count("load(default, key=fold)") == 1


@pytest.mark.parametrize(
    ("loop", "command"),
    [
        ("for fold in (1, 2, 3): fit(fold)", "python main.py"),
        ("fit(1); print(load())", "python main.py"),
        ("fit(int(sys.argv[1]))", "for f in 1 2 3; do python main.py $f; done; true"),
        ("fit(int(os.environ['F']))", "for F in 1 2; do F=$F RANK=0 python main.py; done"),
        ("for fold in (1, 2): os.wait() if os.fork() else (fit(fold), os._exit(0))", "python main.py"),
    ],
)
def test_a_second_computation_without_a_key_fails_in_each_execution(node, loop, command):
    for _ in range(2):
        out, problem = node.run(f"{FOLD}    {loop}", command)
        assert out == ["3"] and "key=" in problem


def test_ranks_and_other_arguments_share_a_state(node):
    assert node.run(f"{FOLD}    fit(1)", "python main.py --name a") == (["3"], None)
    ranks = "for r in 0 1; do RANK=$r python main.py b; done; RANK=0 TORCHELASTIC_RESTART_COUNT=1 python main.py"
    assert node.run(f"{FOLD}    fit(2)", ranks) == (["3", "3", "3"], None)


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_loop_that_skips_a_finished_fold_does_not_pass_its_state_on(node):
    script, loop = f"{FOLD}    fit(1)", "for f in {}; do [ -f done$f ] || python main.py $f; done; true"
    assert [node.run(script, loop.format(1)), node.run(script, loop.format(1))] == [(["3"], None)] * 2
    assert "key=" in node.run(script, loop.format(2))[1]
    assert node.run(script, "for f in 1; do true; done; python main.py other; true") == (["3"], None)


def test_one_computation_may_load_in_two_places(node):
    script = """
        print(load_folder() is None, load_folder() is None)
        with save_folder(): pass
    """
    assert [node.run(script), node.run(script)] == [(["True", "True"], None), (["False", "False"], None)]


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
@pytest.mark.parametrize(
    ("command", "fails"),
    [
        ("python main.py > rows.csv", True),
        ("python main.py | cat | gzip > rows.gz", True),
        ("python main.py | tee rows.csv", True),
        ("python main.py >> rows.csv", False),
        ("python main.py | tee -a rows.csv", False),
        ("python main.py > train.log", False),
        ("python main.py | tee train.log", False),
        ("python main.py > train.txt 2>&1", False),
        ("python main.py 2>&1 | tee train.txt", False),
        ("python main.py > ../elsewhere", False),
    ],
)
def test_a_command_that_empties_its_results_fails_at_its_start(node, command, fails):
    assert (">>" in (node.run("import time; time.sleep(0.1); load()", command)[1] or "")) == fails


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_save_tells_the_node_what_it_knows_about_each_open_file(node):
    script = """
        import bz2, csv, logging, pickle, zipfile
        class Own:
            def __init__(self): self.file = open("own", "wb")
        kept = Own(), csv.writer(open("table", "w")), pickle.Pickler(open("pickles", "wb")), open("main.py")
        packed = bz2.open("compressed", "wt"), zipfile.ZipFile("archive", "w")
        logging.basicConfig(filename="told")
        os.open("native", os.O_WRONLY | os.O_CREAT)
        save(1)
    """
    process = node.start(script, offer="1 600000")
    node.await_request()
    names = {str(path.stat().st_ino): path.name for path in node.work.iterdir()}
    lines = next(node.folder.glob("open-*")).read_text().splitlines()
    (node.folder / "offer").write_text("2 0")
    process.communicate()
    assert {names[inode]: claim for inode, claim in map(str.split, lines)} == {
        **dict.fromkeys(["own", "table", "pickles"], "flushed"),
        **dict.fromkeys(["compressed", "archive"], "wrapped"),
        "told": "log",
        "native": "held",
    }


def test_a_save_flushes_plain_files_and_waits_for_its_answer(node):
    script = """
        import gzip
        text, binary, packed = open("text", "w"), open("binary", "wb"), gzip.open("packed", "wt")
        text.write("a"), binary.write(b"b"), packed.write("c")
        save(1)
        open("later", "w").close()
    """
    process = node.start(script, offer="1 600000")
    node.await_request()
    during = {path.name: path.read_bytes() for path in node.work.iterdir() if path.is_file()}
    (node.folder / "offer").write_text("2 0")
    process.communicate()
    # A compressed file has only its header.
    assert (during["text"], during["binary"], during["packed"][-7:], "later" in during) == (
        b"a",
        b"b",
        b"packed\0",
        False,
    )
    assert (node.work / "later").exists() and not list(node.folder.glob("withdrawn-*"))


@pytest.mark.parametrize("imports", ["", "[sys.modules.pop(name) for name in list(sys.modules) if 'synkti' in name]"])
def test_a_child_does_not_flush_what_it_has_inherited(node, imports):
    script = f"""
        parent = open("parent", "w")
        parent.write("once")
        if os.fork() == 0:
            {imports}
            import synkti
            child = open("child", "w")
            child.write("own")
            synkti.checkpoint.save(1)
            os._exit(0)
        os.wait()
        parent.close()
        print(open("parent").read(), open("child").read())
    """
    assert node.run(script, offer="1 200") == (["once", "own"], None)


def test_a_silent_node_is_waited_for_only_once(node):
    script = """
        save(1)
        os.remove(os.path.dirname(os.environ["SYNKTI_CHECKPOINT_MARKER"]) + "/request")
        save(2)
    """
    node.run(script, offer="7 50")
    assert sorted(os.listdir(node.folder)) == ["exact", "offer", "skipped-7", "withdrawn-7"]


def test_a_checkpoint_of_plain_cloudpickle_gets_the_globals_of_the_call(run):
    """The calls of 0.7.0 have saved their state like this."""
    script = """
        import cloudpickle, io, synkti._calls.script
        RATE = 1
        class Tank:
            def rate(self): return RATE
        saved, RATE = cloudpickle.dumps(Tank()), 2
        script = synkti._calls.script.Script("/absent", "/absent")
        script.namespaces[1] = globals()
        print(script.state_loader(io.BytesIO(saved)).load().rate(), RATE)
    """
    assert run(script) == "2 2"
