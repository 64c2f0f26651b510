import math
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
import synkti
from conftest import cli, until

TRAIN = """
import os, synkti
from synkti import Executor
step = synkti.checkpoint.load(0)
synkti.checkpoint.save(step + 1)
assert step == 1
open("model/weights", "w").write("w")
synkti.report(loss=float("nan"), seed=2**70)
print("trained")
"""


def test_a_task_resumes_reports_and_is_downloaded(project):
    (project / "train.py").write_text(TRAIN)
    options = {"output": "model", "time_limit": timedelta(hours=1), "local": True}
    task = synkti.submit(["python", "train.py"], workdir=".", **options)
    assert (task.wait().download("model") / "weights").read_text() == "w"
    found = synkti.task(task.id, local=True)
    assert math.isnan(found.result()["loss"]) and found.result()["seed"] == 2**70
    assert (found.state, found.exit_code, found.log(), found.cost) == ("done", 0, "trained\n", 0)
    loss = found.series()["loss"]
    assert loss["step"] == [None] and math.isnan(loss["value"][0]) and abs(loss["time"][0] - time.time()) < 600
    assert (found.members, found.cancel()) == ([], False)


def test_an_array_has_its_members(project):
    code = "import os, synkti; synkti.report(6 // int(os.environ['N']))"
    sweep = synkti.submit(["python", "-c", code], each={"N": range(3)}, retries=0, local=True)
    after = synkti.submit(["true"], after=[sweep], local=True)
    with pytest.raises(synkti.TaskFailed, match="(?s)1 of 3 tasks.*ZeroDivisionError"):
        sweep.wait()
    with ThreadPoolExecutor() as threads:
        assert list(threads.map(lambda one: (one.values["N"], one.result()), sweep.members[1:])) == [("1", 6), ("2", 3)]
    assert sweep.state == "failed"
    with pytest.raises(synkti.TaskFailed, match="cannot start"):
        after.wait()
    assert after.cancel()


def test_a_timeout_leaves_the_task(project):
    task = synkti.submit(["sleep", 1000], local=True)
    with pytest.raises(TimeoutError):
        task.wait(0)
    assert task.cancel() and task.state == "canceled"


def test_a_running_task_is_looked_into(project):
    script = "until [ -e go ]; do sleep 0.2; done; echo 2 >> out/a"
    task, other = (synkti.submit(["sh", "-c", script], output="out", local=True) for _ in range(2))
    for one in (task, other):
        until(lambda one=one: cli("tasks", "exec", "--local", one.id, "--", "echo 1 > out/a").returncode == 0)
    assert other.cancel()
    ran = task.exec("cat out/a; echo e >&2; exit 3")
    assert (ran.returncode, ran.stdout, ran.stderr) == (3, "1\n", "e\n")
    with pytest.raises(subprocess.TimeoutExpired):
        task.exec(["sleep", 600], timeout=0.1)
    with ThreadPoolExecutor() as threads:
        following = threads.submit(task.download, "live", live="out", follow=True)
        until((project / "live/out/a").exists)
        with pytest.raises(synkti.SynktiError, match="has ended"):
            task.exec("touch go; sleep 600")
        assert (following.result() / "out/a").read_text() == "1\n2\n"
    assert (other.download("kept", kept=True) / "out/a").read_text() == "1\n"


def test_errors_have_the_words_of_the_command_line(project):
    with pytest.raises(synkti.UsageError) as caught:
        synkti.submit(["true"], cpus=4000, local=True)
    assert cli("submit", "--local", "--cpus", "4000", "--", "true").stderr == f"synkti: {caught.value}\n"
    with pytest.raises(synkti.UsageError, match="nothing"):
        synkti.task("nothing", local=True)
    with pytest.raises(synkti.UsageError, match="lose the other files"):
        synkti.submit(["true"], output=".", checkpoint="state", local=True)
    (project / "a.py").touch()
    with pytest.raises(synkti.UsageError, match='add workdir="."'):
        synkti.submit(["python", "a.py"], local=True)


def test_a_wait_names_the_files_that_were_left_behind(project, caplog):
    first = 'if step == 0: open("model/best", "w").write("b")\nsynkti.checkpoint.save'
    (project / "train.py").write_text(TRAIN.replace("synkti.checkpoint.save", first))
    task = synkti.submit(["python", "train.py"], workdir=".", checkpoint="state", output="model", local=True).wait()
    said = " ".join(caplog.text.split())
    assert f"{task.id} left files behind in a failure" in said
    assert '"model/best"' in said


def test_a_task_without_an_output_delivers_what_it_wrote(project):
    task = synkti.submit(["sh", "-c", "echo 1 > model"], local=True).wait()
    assert (task.download("got") / "model").read_text() == "1\n"


def test_advice_about_downloads_names_keywords(project):
    task = synkti.submit(["true"], local=True).wait()
    with pytest.raises(synkti.UsageError, match='Submit it again with output="FOLDER"'):
        task.download("model")
    task = synkti.submit(["sh", "-c", "echo 1 > model/weights"], output="model", local=True).wait()
    with pytest.raises(synkti.UsageError, match=r"has no kept files\. To download its output, leave out kept=True\."):
        task.download("model", kept=True)
    (task.download("model") / "weights").write_text("edited")
    with pytest.raises(synkti.UsageError, match="force=True"):
        task.download("model")


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        ({"memory": "900G"}, r"needs 900 GiB of memory, but .* for tasks\.\nLocal tasks can only use this machine"),
        ({"gpus": "L4:1"}, "without a model"),
        ({"secrets": ["TOKEN"]}, r'secrets=\{"API_TOKEN": None\}'),
    ],
)
def test_a_refusal_names_the_option_at_fault(project, options, advice):
    (project / "input.txt").write_text("uploaded data")
    with pytest.raises(synkti.UsageError, match=advice):
        synkti.Executor(local=True, **options)
    with pytest.raises(synkti.UsageError, match=advice):
        synkti.submit(["true"], data="input.txt", local=True, **options)
