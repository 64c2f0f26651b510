"""Times synkti.checkpoint beside torch.save and PyTorch's distributed checkpoint. It must run as a task:

    synkti run --local --active --checkpoint-interval none test/bench/training-state.py 100 1000 5000

Each argument is the size of a state in MB: a model with the state of Adam, on a GPU if there is one. The methods take
turns, and each overwrites its own earlier save. The result has the medians of their times in seconds.
"""

import json
import os
import shutil
import statistics
import sys
import tempfile
import time
import warnings

import torch
import torch.distributed.checkpoint as dcp
from synkti import checkpoint

DEVICE = "cuda" if torch.cuda.is_available() else "cpu"
REPEATS = 5
warnings.simplefilter("ignore")


def build(megabytes):
    width = 512 if megabytes < 500 else 2048
    layers = round(megabytes * 1e6 / (12 * width * width))
    model = torch.nn.Sequential(*(torch.nn.Linear(width, width, device=DEVICE) for _ in range(layers)))
    return model, torch.optim.Adam(model.parameters())


def learn(model, optimizer):
    model(torch.randn(2, model[0].in_features, device=DEVICE)).sum().backward()
    optimizer.step()
    optimizer.zero_grad()


def measure(times, name, function):
    """Also records how far the GPU's memory has risen above that of one whole state."""
    os.sync()
    if DEVICE == "cuda":
        torch.cuda.synchronize()
        torch.cuda.reset_peak_memory_stats()
    start = time.perf_counter()
    function()
    if DEVICE == "cuda":
        torch.cuda.synchronize()
    times.setdefault(name, []).append(time.perf_counter() - start)
    if DEVICE == "cuda":
        extra = torch.cuda.max_memory_allocated() - torch.cuda.memory_allocated()
        times.setdefault(f"{name}: extra MB on the GPU", []).append(extra / 1e6)


def compare(megabytes, folder):
    model, optimizer = checkpoint.load(build(megabytes), key=megabytes)
    path, times = f"{folder}/state.pt", {}

    def states():
        return {"model": model.state_dict(), "optimizer": optimizer.state_dict()}

    def torch_load():
        saved = torch.load(path)
        model.load_state_dict(saved["model"])
        optimizer.load_state_dict(saved["optimizer"])

    def our_save():
        checkpoint.save((model, optimizer), key=megabytes)

    for _ in range(REPEATS):
        learn(model, optimizer)
        measure(times, "torch.save", lambda: torch.save(states(), path))
        measure(times, "dcp.save", lambda: dcp.save(states(), checkpoint_id=f"{folder}/dcp"))
        measure(times, "synkti save", our_save)
        measure(times, "dcp.load", lambda: dcp.load(states(), checkpoint_id=f"{folder}/dcp"))
        # After an interruption, an optimizer starts without a state.
        optimizer.state.clear()
        measure(times, "torch.load", torch_load)
        optimizer.state.clear()
        measure(times, "synkti load", lambda: checkpoint.load((model, optimizer), key=megabytes))
    checkpoint.save(None, key=megabytes)
    return {name: round(statistics.median(values), 3) for name, values in times.items()}


for size in map(int, sys.argv[1:]):
    scratch = tempfile.mkdtemp()
    print(json.dumps({"MB": size, "device": DEVICE, **compare(size, scratch)}), flush=True)
    shutil.rmtree(scratch)
started = time.perf_counter()
for _ in range(100_000):
    checkpoint.due()
print(json.dumps({"microseconds of due": round((time.perf_counter() - started) * 10, 2)}))
