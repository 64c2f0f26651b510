"""The job of `synkti verify-aws --end-to-end`. It does half of its work, waits for its node to go, and finishes on the next one.

With the argument `interruption`, it saves only when Synkti asks it to. With `crash`, it saves at once.
"""

import os
import signal
import sys
import time
from pathlib import Path

import xxhash  # type: ignore[import-not-found]

STATE = Path("state/half")


def work(digest: str) -> str:
    for _ in range(100_000):
        digest = xxhash.xxh64(digest.encode()).hexdigest()
    return digest


def save(digest: str) -> None:
    STATE.parent.mkdir(exist_ok=True)
    STATE.write_text(digest)
    Path(os.environ["SYNKTI_CHECKPOINT_MARKER"]).write_text("{}")


if STATE.exists():
    Path("result.txt").write_text(work(STATE.read_text()))
elif os.environ["SYNKTI_FENCING_TOKEN"] != "1":
    sys.exit("This is not the first execution, but it has no checkpoint.")
else:
    half = work("synkti")
    signal.signal(signal.SIGUSR1, lambda *_: save(half))
    if sys.argv[1] == "crash":
        save(half)
    print("halfway", flush=True)
    time.sleep(3600)
    sys.exit("The node has not gone within an hour.")
