"""PyTorch is large, so only the checks of a release install it."""

import json
import re
import tempfile
from pathlib import Path

import pytest

pytest.importorskip("torch")


def test_the_manuals_training_has_the_same_loss_after_a_crash(start, run, tmp_path):
    page = (Path(__file__).parents[2] / "docs/checkpoints.md").read_text()
    code = re.search(r"```python\n(import synkti, torch\n.*?)```", page, re.DOTALL)[1]
    step = "        optimizer.step()\n"
    code = code.replace(step, f"{step}        assert f'{{epoch}}.{{done}}' not in sys.argv\n")

    def task(name):
        (tmp_path / name).mkdir(exist_ok=True)
        marker = f"{tempfile.mkdtemp(dir=tmp_path)}/marker"
        files = {"CHECKPOINT_DIR": name, "CHECKPOINT_MARKER": marker, "RESULT_FILE": f"{name}.json"}
        return {"SYNKTI_TASK_ID": name, **{f"SYNKTI_{key}": str(tmp_path / file) for key, file in files.items()}}

    run(f"import sys\n{code}", **task("plain"))
    # The crash comes in the middle of an epoch, and the next run fails if it repeats a saved batch.
    assert "AssertionError" in start(None, "6.5", **task("crashed")).communicate()[1]
    run(None, "6.3", **task("crashed"))
    plain, crashed = (json.loads((tmp_path / f"{name}.json").read_text())["loss"] for name in ("plain", "crashed"))
    assert plain == crashed > 0


TENSORS = """
    import sys, torch
    from synkti._calls.fingerprint import fingerprint
    torch.manual_seed(int(sys.argv[1]))
    x = torch.randn(3, 4)
    for value in [x, x.T, x[0, 0], x[:1, 1], x.bfloat16(), x > 0, x.to_sparse(), (x * 1j).conj(), torch.nn.Linear(2, 2)]:
        print(fingerprint(value))
"""


def test_the_fingerprint_of_a_tensor_depends_only_on_its_values(run):
    first, again, other = (run(TENSORS, seed).split() for seed in "112")
    assert first == again and len(set(first + other)) == 18
