"""The GPU task of `synkti verify-aws --end-to-end`. It computes before and after a pause, with data that stays on the GPU."""

import os
import subprocess
import time
from pathlib import Path

import torch  # type: ignore[import-not-found]

SIZE = 4096
PAUSE_SECONDS = 20

ones = torch.ones(SIZE, SIZE, device="cuda")


def compute(seconds: float) -> int:
    """Keeps the GPU busy, so that the node's samples see it. Each element of the product is SIZE."""
    end = time.monotonic() + seconds
    while True:
        element = int((ones @ ones).min().item())
        if time.monotonic() > end:
            return element


print("computing on", torch.cuda.get_device_name(), flush=True)
before = compute(40)
# Synkti pauses a task with the same signals, for example during an outage of S3.
subprocess.run(["sh", "-c", f"kill -STOP {os.getpid()}; sleep {PAUSE_SECONDS}; kill -CONT {os.getpid()}"], check=True)
Path("result.txt").write_text(f"{before} {compute(40)}")
