import json
import os
import threading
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
    return tmp_path / "marker"


def test_a_save_replaces_the_marker_and_a_failed_one_changes_nothing(marker):
    assert checkpoint.load(7) == 7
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
    assert checkpoint.load_folder() is None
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


def test_an_old_node_gets_the_result_as_the_last_line(run):
    out = run("import synkti; synkti.report(a=1); synkti.report(a=2); print('bye', end='')", SYNKTI_TASK_ID="fit")
    assert [out.splitlines()[0], *map(json.loads, out.splitlines()[1:])] == ["bye", {"a": 2}]


def test_the_import_is_light(run):
    assert (
        run("import sys, synkti; print({'jsii', 'subprocess', 'joblib', 'cloudpickle'} & set(sys.modules))") == "set()"
    )


def test_each_key_has_its_own_state(marker):
    keys = [None, 0, 0.0, False, "0", "", "../a", "A", "a", (0, "a"), {"lr": 0.1, "depth": None}, "x" * 1000]
    for at, key in enumerate(keys):
        assert (checkpoint.load(key=key), checkpoint.load_folder(key=key)) == (None, None)
        checkpoint.save(at, key=key)
        with checkpoint.save_folder(key=key) as folder:
            (folder / str(at)).touch()
    for at, key in enumerate(keys):
        assert (checkpoint.load(key=key), os.listdir(checkpoint.load_folder(key=key))) == (at, [str(at)])
    assert (checkpoint.load(key=numpy.int64(0)), checkpoint.load(key={"depth": None, "lr": 0.1})) == (1, 10)
    with pytest.raises(TypeError, match="cannot be of type object"):
        checkpoint.load(key=object())


@pytest.mark.parametrize(("task", "values"), [(True, "111"), (False, "123")])
def test_a_loop_without_keys_gets_one_note(marker, start, monkeypatch, task, values):
    if not task:
        monkeypatch.delenv("SYNKTI_TASK_ID")
    script = """
        from synkti.checkpoint import *
        for fold in (1, 2, 3):
            load_folder(), load_folder(key=1)
            with save_folder(key=1):
                save(value := load(fold))
            print(value, end="")
    """
    out, err = start(script, PYTHONWARNINGS="error").communicate()
    assert out == values and err.count("synkti:") == err.count("load(default, key=fold)") == 1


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
        print(script.load_state(io.BytesIO(saved)).rate(), RATE)
    """
    assert run(script) == "2 2"
