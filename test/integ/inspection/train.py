"""Logs a curve with TensorBoard's own writer, until the file `enough` exists. It saves its step when it is stopped."""

import signal
import sys
import time
from pathlib import Path

from tensorboard.summary import Writer

stops = []
signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
state = Path("ckpt/step")
writer = Writer("ckpt/runs")


def train_forever(step):
    while not stops and not Path("enough").exists():
        time.sleep(0.5)
        step += 1
        writer.add_scalar("loss", 1 / step, step)
        writer.flush()
        print(f"step {step} at {time.time() * 1000:.0f}", flush=True)
    return step


state.write_text(str(train_forever(int(state.read_text()) if state.exists() else 0)))
writer.close()
sys.exit(1 if stops else 0)
