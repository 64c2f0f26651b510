"""PyTorch is large, so only the checks of a release install it."""

import os
import re
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

import pytest

pytest.importorskip("torch")


ROOT = Path(__file__).parents[2]
# A save is due at the 13th call of `due`, and the program crashes at the 20th.
NODE = """
import itertools, os, synkti.checkpoint
def due(calls=itertools.count(1), real=synkti.checkpoint.due):
    call = next(calls)
    if call == 13:
        with open(os.path.dirname(os.environ["SYNKTI_CHECKPOINT_MARKER"]) + "/due", "r+") as file:
            file.write("1")
    if call == 20 and "CRASH" in os.environ:
        raise SystemExit("crashed")
    return real()
synkti.checkpoint.due = due
"""
TORCHRUN = [sys.executable, "-m", "torch.distributed.run", "--standalone", "--nproc-per-node", "2"]


@pytest.fixture
def execute(project, tmp_path):
    def execute(code, task, command=(sys.executable,), **variables):
        (project / "main.py").write_text(NODE + textwrap.dedent(code))
        (tmp_path / task).mkdir(exist_ok=True)
        marker = Path(tempfile.mkdtemp(dir=tmp_path), "marker")
        marker.with_name("due").write_text("0")
        variables |= {"SYNKTI_TASK_ID": task, "SYNKTI_CHECKPOINT_DIR": str(tmp_path / task)}
        variables |= {"SYNKTI_CHECKPOINT_MARKER": str(marker), "CUDA_VISIBLE_DEVICES": ""}
        return subprocess.run([*command, "main.py"], env=os.environ | variables, text=True, capture_output=True)

    return execute


def compare(execute, code, *command):
    plain = execute(code, "plain", *command)
    assert plain.returncode == 0 and plain.stdout != "", plain.stderr
    assert "crashed" in execute(code, "crashed", *command, CRASH="1").stderr
    assert os.listdir("../crashed") != []
    resumed = execute(code, "crashed", *command)
    assert sorted(resumed.stdout.split()) == sorted(plain.stdout.split()), resumed.stderr


def test_the_manuals_training_has_the_same_loss_after_a_crash(execute):
    compare(execute, re.search(r"```python\n(.*?)```", (ROOT / "docs/training.md").read_text(), re.DOTALL)[1])


def test_the_sharded_example_has_the_same_weights_after_a_crash(execute):
    compare(execute, (ROOT / "examples/training/sharded.py").read_text().replace("= 2000", "= 30"), TORCHRUN)


RANKS = """
    import torch, torch.distributed as dist
    from synkti.checkpoint import Batches, due, generators, load, save
    dist.init_process_group("gloo")
    torch.manual_seed(0)
    data, rank = torch.randn(64, 4), dist.get_rank()
    model = torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.BatchNorm1d(4), torch.nn.Dropout())
    model.rank = rank
    torch.manual_seed(rank)
    fast = torch.nn.parallel.DistributedDataParallel(model)
    optimizer = torch.optim.Adam(fast.parameters())
    batches = Batches(torch.utils.data.DataLoader(data, 4, sampler=torch.utils.data.DistributedSampler(data)))
    first, total, *state = load((0, 0, fast, optimizer, batches, generators))
    for epoch in range(first, 3):
        batches.sampler.set_epoch(epoch)
        for _, inputs in batches:
            optimizer.zero_grad()
            (loss := (fast(inputs) - model.rank).square().mean()).backward()
            optimizer.step()
            total += loss.item()
            if due():
                save((epoch, total, *state))
    os.write(1, f"{rank}:{total}:{sum(one.sum().item() for one in model.state_dict().values())}\\n".encode())
    dist.destroy_process_group()
"""


def test_two_ranks_have_the_same_weights_and_their_own_losses_after_a_crash(execute):
    compare(execute, RANKS, TORCHRUN)


def test_a_rank_does_not_get_the_generators_of_another(execute):
    code = RANKS.replace("if due():", "if due() and rank == 0:")
    assert "rank 1 has not called save" in execute(code, "fit", TORCHRUN, CRASH="1").stderr
    assert "Only another rank has saved" in execute(code, "fit", TORCHRUN).stderr
    assert execute(code.replace("batches, generators", "batches, None"), "fit", TORCHRUN).returncode == 0


def test_a_rehearsal_makes_the_kernels_deterministic(run):
    code = f"""
        import importlib.util, runpy
        hook = runpy.run_path("{ROOT}/packages/node-scripts/run/determinism.py")
        importlib.util.find_spec("torch")
        import torch
        torch.backends.cudnn.benchmark = True
        print(torch.are_deterministic_algorithms_enabled(), torch._C._get_cudnn_benchmark())
    """
    assert run(code) == "True False"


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
