"""Trains a model that is sharded over its ranks, and resumes with PyTorch's distributed checkpoint. See docs/training.md.

    synkti run --with torch --with numpy torchrun --standalone --nproc-per-node 2 sharded.py
"""

import contextlib
import os

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from synkti import checkpoint
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.fsdp import fully_shard

STEPS = 2000
device = "cuda" if torch.cuda.is_available() else "cpu"
dist.init_process_group("nccl" if device == "cuda" else "gloo")
mesh = dist.device_mesh.init_device_mesh(device, (int(os.environ["WORLD_SIZE"]),))
rank = dist.get_rank()

torch.manual_seed(0)
model = torch.nn.Sequential(torch.nn.Linear(8, 64), torch.nn.Tanh(), torch.nn.Linear(64, 8))
fully_shard(model, mesh=mesh)
optimizer = torch.optim.Adam(model.parameters())


def state_of(step):
    weights, moments = get_state_dict(model, optimizer)
    return {"step": step, "weights": weights, "moments": moments}


def save(step):
    # Rank 0 owns the folder, and all ranks write their shards into it.
    with checkpoint.save_folder() if rank == 0 else contextlib.nullcontext() as folder:
        shared = [folder]
        dist.broadcast_object_list(shared)
        dcp.save(state_of(step), checkpoint_id=shared[0])


first, folder = 0, checkpoint.load_folder()
if folder is not None:
    state = state_of(0)
    dcp.load(state, checkpoint_id=folder)
    set_state_dict(model, optimizer, model_state_dict=state["weights"], optim_state_dict=state["moments"])
    first = state["step"]

for step in range(first, STEPS):
    # The data depends only on the step and the rank, so no generator has to be saved.
    inputs = torch.randn(32, 8, generator=torch.Generator().manual_seed(step * 1000 + rank)).to(device)
    (model(inputs) - inputs).square().mean().backward()
    optimizer.step()
    optimizer.zero_grad()
    if checkpoint.due() or step + 1 == STEPS:
        save(step + 1)

total = sum(one.full_tensor().sum().item() for one in model.parameters())
if rank == 0:
    print(f"The sum of the weights is {total}")
dist.destroy_process_group()
