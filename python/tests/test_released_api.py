"""Programs of the previous release, and checkpoints of any release, work with this version."""

import json
import tempfile
from pathlib import Path

import pytest
import synkti
from conftest import RELEASES, using
from public_api import public_api

# The changelog has each of these.
ANNOUNCED = []


def breaks(old, new):
    """Yields the changes of one name that a program could notice. Additions are allowed."""
    if new is None or new["kind"] != old["kind"]:
        yield f"is no longer a {old['kind']}"
        return
    yield from (f"is no longer a {base}" for base in old.get("bases", []) if base not in new["bases"])
    yield from (f"now requires {way}" for way in new.get("required", []) if way not in old["required"])
    for way, before in old.get("parameters", {}).items():
        after = new["parameters"].get(way)
        if after is None or not before.items() <= after.items():
            yield f"has changed its {way} from {before} to {after}"


@pytest.mark.parametrize("release", RELEASES[-1:], indirect=True)
def test_names_signatures_and_defaults_stay(release, run):
    old, new = json.loads(run(Path(__file__).with_name("public_api.py").read_text(), **using(release))), public_api()
    assert {"Executor.map", "Task.state", "checkpoint.save", "UsageError"} <= old.keys()
    assert [f"{name} {change}" for name in old for change in breaks(old[name], new.get(name))] == ANNOUNCED


@pytest.mark.parametrize("release", RELEASES[-1:], indirect=True)
def test_an_executor_takes_the_same_fields_of_a_task(release, run):
    fields = run("from synkti._executor import _FIELDS; print(*_FIELDS)", **using(release)).split()
    # An unknown keyword is a TypeError. The two clusters are refused only after that, and before anything starts.
    with pytest.raises(synkti.UsageError, match="does not apply"):
        synkti.Executor(local=True, cluster="other", **dict.fromkeys(fields))


def test_a_checkpoint_loads_and_the_next_one_replaces_it(release, run, tmp_path):
    script = """
        import dataclasses
        from synkti import checkpoint
        @dataclasses.dataclass
        class State:
            steps: list
        state, folder = checkpoint.load(State([])), checkpoint.load_folder()
        assert type(state) is State
        weights = (folder / "weights").read_text() if folder else ""
        print(state.steps, weights)
        checkpoint.save(State([*state.steps, len(state.steps)]))
        with checkpoint.save_folder() as folder:
            (folder / "weights").write_text(weights + "w")
    """
    (tmp_path / "saved").mkdir()

    def execution():
        return {
            "SYNKTI_TASK_ID": "fit",
            "SYNKTI_CHECKPOINT_DIR": str(tmp_path / "saved"),
            "SYNKTI_CHECKPOINT_MARKER": f"{tempfile.mkdtemp(dir=tmp_path)}/marker",
        }

    first = run(script, **execution(), **using(release))
    assert [first, run(**execution()), run(**execution())] == ["[]", "[0] w", "[0, 1] ww"]
