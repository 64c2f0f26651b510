"""The local cluster follows the user's pip, uv, and CUDA. Index N has only version N of the package acme."""

import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

import pytest
from conftest import cli, node_command

PIP, UV = "~/.config/pip/pip.conf", "~/.config/uv/uv.toml"
PROJECT = "[project]\nname = 'p'\nversion = '1'\ndependencies = ['acme']\n"
CASES = {
    "pip takes the best version": (
        {PIP: "[global]\nindex-url = @3\nextra-index-url = @1", "pyproject.toml": PROJECT},
        3,
    ),
    "uv takes the first index": ({UV: "index-url = '@3'\n[[index]]\nurl = '@1'", "requirements.txt": "acme"}, 1),
    "requirements override pip": ({PIP: "[global]\nindex-url = @3", "requirements.txt": "-i @2\nacme"}, 2),
    "a project's uv.toml comes first": (
        {UV: "index-url = '@3'", "uv.toml": "[[index]]\nurl = '@1'", "requirements.txt": "acme"},
        1,
    ),
    "a project overrides both": (
        {
            PIP: "[global]\nextra-index-url = @3",
            UV: "[[index]]\nurl = '@2'",
            "pyproject.toml": PROJECT + "[[tool.uv.index]]\nurl = '@1'",
        },
        1,
    ),
}


@pytest.fixture(autouse=True)
def own_home(monkeypatch):
    with tempfile.TemporaryDirectory() as folder:
        monkeypatch.setenv("HOME", folder)
        monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
        yield
        cli("down", "--local", "--yes")


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.mark.skipif("SYNKTI_TEST_INDEXES" not in os.environ, reason="slow; set SYNKTI_TEST_INDEXES=1 to run it")
@pytest.mark.parametrize("case", CASES)
def test_indexes_have_the_priority_of_their_tool(case, project, tmp_path):
    for version in "123":
        folder, name = tmp_path / version / "acme", f"acme-{version}-py3-none-any.whl"
        write(folder / "index.html", f'<a href="{name}">{name}</a>')
        with zipfile.ZipFile(folder / name, "w") as wheel:
            wheel.writestr("acme.py", f"print({version})")
            info = f"acme-{version}.dist-info"
            wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: acme\nVersion: {version}\n")
            wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
            wheel.writestr(f"{info}/RECORD", "")
    files, expected = CASES[case]
    for path, text in {**files, "main.py": "import acme"}.items():
        write(Path(path).expanduser(), text.replace("@", f"{tmp_path.as_uri()}/"))
    ended = cli("run", "--local", "main.py")
    assert ended.stdout == f"{expected}\n", ended.stderr
    if UV not in files:
        wanted = ["-r", "requirements.txt"] if "requirements.txt" in files else ["acme"]
        chosen = subprocess.check_output([sys.executable, "-m", "pip", "install", "--dry-run", *wanted], text=True)
        assert f"Would install acme-{expected}" in chosen


@pytest.mark.skipif("SYNKTI_TEST_INDEXES" not in os.environ, reason="slow; set SYNKTI_TEST_INDEXES=1 to run it")
def test_a_package_that_the_index_lacks_is_named(project, tmp_path):
    write(Path("requirements.txt"), f"-i {tmp_path.as_uri()}\nacmee")
    write(Path("main.py"), "")
    ended = cli("run", "--local", "main.py")
    assert "has no package called acmee. Check the name for typos." in ended.stderr


def test_tasks_stay_within_the_visible_gpus(project, tmp_path, monkeypatch):
    script = 'for n in 0 1 2 3; do case "$1" in *uuid*) echo "8000, GPU-$n, L4" ;; *) echo 8000 ;; esac; done'
    write(tmp_path / "bin/nvidia-smi", f"#!/bin/sh\n{script}\n")
    (tmp_path / "bin/nvidia-smi").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=os.pathsep)
    write(project / "main.py", "import os; print(os.environ['CUDA_VISIBLE_DEVICES'])")
    for visible, assigned in ("3", "3"), ("GPU-1,GPU-2", "1"):
        monkeypatch.setenv("CUDA_VISIBLE_DEVICES", visible)
        ended = cli("run", "--local", "--gpus", "1", "main.py")
        assert ended.stdout == f"{assigned}\n", ended.stderr
    assert "differs from your settings in CUDA_VISIBLE_DEVICES" in ended.stderr
    assert "at most 2" in cli("run", "--local", "--gpus", "3", "main.py").stderr


def test_the_cluster_does_not_hold_a_pipe_of_the_shell():
    script = 'set -o pipefail; "$@" tasks --local 200>&1 | cat'
    assert subprocess.run(["bash", "-c", script, "bash", *node_command("synkti.mjs")], timeout=120).returncode == 0
