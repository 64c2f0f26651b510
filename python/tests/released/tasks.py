"""Fills the local cluster of a release with a task of each kind. The argument is a folder outside of the project."""

import sys
import time

import synkti


def submit(id, script, **fields):
    return synkti.submit(["sh", "-ec", script], id=id, env={"OUTSIDE": sys.argv[1]}, memory="64M", local=True, **fields)


# The log is too long for the record of the task, so it has an object of its own.
DONE = """seq 20000; mkdir -p out/deep; echo weights > out/deep/model; echo '{"loss": 0.25}' > $SYNKTI_RESULT_FILE"""
# Only an execution that gets the checkpoint and the project can succeed.
RESUMES = """
if [ -e ck/step ]; then test -e tasks.py; cp ck/step $SYNKTI_RESULT_FILE; exit; fi
echo 7 > ck/step; touch $SYNKTI_CHECKPOINT_MARKER
until [ -e $OUTSIDE/fail-$SYNKTI_TASK_ID ]; do sleep 0.2; done
echo diverged; exit 3
"""


def wait_for_checkpoint(task):
    while True:
        try:
            return task.download(f"{sys.argv[1]}/saved-{task.id}", checkpoint=True)
        except synkti.SynktiError:
            assert task.state in ("waiting", "running"), task.log()
            time.sleep(0.3)


# Without an interval, the node uploads a checkpoint as soon as it sees the marker.
SAVED = {"folder": "ck", "interval": "none"}
failed, running = (submit(id, RESUMES, workdir=".", checkpoint=SAVED, retries=0) for id in ("failed", "running"))
submit("blocked", "echo 8 > $SYNKTI_RESULT_FILE", after=running)
done = submit("done", DONE, output="out")
sweep = submit("sweep", "echo $((N * N)) > $SYNKTI_RESULT_FILE", each={"N": [2, 3]})
wait_for_checkpoint(running)
wait_for_checkpoint(failed)
open(f"{sys.argv[1]}/fail-failed", "x").close()
done.wait()
sweep.wait()
while failed.state != "failed":
    time.sleep(0.3)
