"""Which changes of the project reach later calls."""

import importlib
import sys
import time
import zipfile
from pathlib import Path

import pytest
from synkti._calls.packing import Packer
from synkti._calls.sent_files import MAX_APPENDS, SentFiles

FILES = {
    **dict.fromkeys(["run.log", "rows.csv", "inputs/é 1.txt", "params.json", "other.txt"], "old"),
    "outer.py": "import inner\ndef read(): return inner.read()",
    "inner.py": '"""See other.txt"""\ndef read(): return open("params.json").read()',
}


@pytest.fixture
def files(project, tmp_path, monkeypatch):
    monkeypatch.setattr("synkti._bridge._said", set())
    monkeypatch.syspath_prepend(project)
    (project / "inputs").mkdir()
    (project / "large.bin").touch()
    with zipfile.ZipFile(tmp_path / "sent.zip", "w") as archive:
        for name, text in FILES.items():
            Path(name).write_text(text)
            archive.write(name)
    importlib.import_module("outer")
    yield SentFiles(project, tmp_path / "sent.zip", [str(project / "large.bin")], time.time_ns())
    del sys.modules["outer"], sys.modules["inner"]


@pytest.fixture
def submit(files, tmp_path):
    packer = Packer(tmp_path, 19, files.names_in)

    def submit(function, *args):
        files.refresh(packer.add(function, args, {}).names)
        files.name_stale()
        return files.updates

    yield submit
    packer.close()


@pytest.mark.parametrize(
    "value", ["inputs/é 1.txt", {"a": [Path("inputs/é 1.txt")]}, "wc inputs/*", lambda n: f"inputs/é {n}.txt"]
)
def test_a_named_file_is_sent_again(submit, value, caplog):
    for text in ("new", "two", "old"):
        Path("inputs/é 1.txt").write_text(text)
        assert submit(print, value) == {"inputs/é 1.txt": text.encode()}
    assert not caplog.messages


def test_modules_name_files_too_and_other_changes_get_one_note(submit, caplog):
    Path("rows.csv").write_text("old")
    for text in ("new", "newer"):
        for name in ("params.json", "other.txt", "large.bin"):
            Path(name).write_text(text)
        assert submit(sys.modules["outer"].read) == {"params.json": text.encode()}
    unnamed, fixed = caplog.messages
    assert "will not be uploaded again until a call mentions them: other.txt\n" in unnamed
    assert "Calls still see the old version of: large.bin\n" in fixed


def test_an_edited_module_is_sent_only_after_its_reload(submit, caplog):
    Path("inner.py").write_text("A = 1")
    assert submit(sys.modules["outer"].read) == {} and "old version of: inner.py\n" in caplog.text
    importlib.reload(sys.modules["inner"])
    assert submit(print) == {"inner.py": b"A = 1"}


@pytest.mark.parametrize(
    ("name", "waits", "versions"),
    [("run.log", True, MAX_APPENDS), ("rows.csv", False, MAX_APPENDS), ("rows.csv", True, 9)],
)
def test_a_log_is_not_sent_for_each_call_even_if_they_name_it(files, submit, caplog, name, waits, versions):
    sent = set()
    for _ in range(9):
        with open(name, "a") as file:
            file.write("more")
        sent.add(submit(print, name)[name])
        if waits:
            files.start_round()
    assert len(sent) == versions and caplog.text.count(name) == (versions < 9)
