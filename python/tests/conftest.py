"""The tests share one local cluster, in a home folder of their own. They need `npm run build`."""

import os
import subprocess
import sys
import tempfile
import textwrap
import time
from pathlib import Path

import pytest
from synkti import _values, checkpoint
from synkti._command import node_command

# Git can need the settings in the real home folder, such as safe.directory.
OUTER_ENVIRONMENT = dict(os.environ)
# test/released/build.ts has this exit code in a shallow clone or a source archive.
NO_HISTORY = 77


def cli(*words):
    return subprocess.run([*node_command("synkti.mjs"), *words], text=True, capture_output=True)


def until(condition):
    while not (value := condition()):
        time.sleep(0.1)
    return value


@pytest.fixture(scope="session", autouse=True)
def home():
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith(("AWS_", "SYNKTI_CLUSTER"))]:
            patch.delenv(name)
        patch.setenv("HOME", folder)
        patch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
        patch.setenv("PYTHONPATH", str(Path(__file__).parents[1]))
        yield
        cli("down", "--local", "--yes")


@pytest.fixture
def project(tmp_path, monkeypatch):
    folder = tmp_path / "project"
    folder.mkdir()
    monkeypatch.chdir(folder)
    return folder


@pytest.fixture
def restart(project, tmp_path, monkeypatch):
    """Makes this process a task, and returns a function that begins its next execution."""

    def restart():
        monkeypatch.setenv("SYNKTI_CHECKPOINT_MARKER", f"{tempfile.mkdtemp(dir=tmp_path)}/marker")
        monkeypatch.setattr(_values, "_loaded", {})
        checkpoint._forget_loads()

    monkeypatch.setenv("SYNKTI_TASK_ID", "fit")
    monkeypatch.setenv("SYNKTI_CHECKPOINT_DIR", str(project))
    restart()
    yield restart
    checkpoint._forget_loads()


@pytest.fixture
def start(project):
    """Starts a script of the project. Without a text, it starts the last one again."""
    started = []

    def start(text=None, *args, **variables):
        if text is not None:
            (project / "main.py").write_text(textwrap.dedent(text))
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        started.append(subprocess.Popen([sys.executable, "main.py", *args], env=os.environ | variables, **pipes))
        return started[-1]

    yield start
    for process in started:
        process.kill()


@pytest.fixture
def run(start):
    """Runs such a script, which must succeed, and returns its stdout."""

    def run(*args, **variables):
        process = start(*args, **variables)
        out, err = process.communicate()
        assert process.returncode == 0, err
        return out.strip()

    return run


RELEASES = ["0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0"]


@pytest.fixture(scope="session", params=RELEASES)
def release(request):
    """The folder with the built package of an earlier release. Its code comes from the history of Git."""
    if "SYNKTI_TEST_QUARTER" in OUTER_ENVIRONMENT and request.param != RELEASES[-1]:
        pytest.skip("Building a release takes long, so .ci/run leaves the older ones to .ci/release.")
    command = ["node", "test/released/build.ts", request.param]
    built = subprocess.run(
        command, cwd=Path(__file__).parents[2], env=OUTER_ENVIRONMENT, text=True, capture_output=True
    )
    if built.returncode == NO_HISTORY:
        pytest.skip(built.stderr.strip())
    assert built.returncode == 0, built.stderr
    return Path(built.stdout.strip())


def using(release):
    """Returns the variables with which a program imports the release in place of this version."""
    return {"PYTHONPATH": str(release / "python")}
