"""Two tasks on one node. The modest one holds its memory until the greedy one, which starts to grow then, has ended."""
import contextlib
import pathlib
import sys
import time

name, mebibytes = sys.argv[1], int(sys.argv[2])


def wait_until(condition):
    while not condition():
        time.sleep(1)


def resident_mebibytes(other):
    """Returns 0 if the other task does not run."""
    pages = 0
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"memory.py\0{other}" in (process / "cmdline").read_text():
                pages += int((process / "statm").read_text().split()[1])
    return pages // 256


if name == "greedy":
    wait_until(lambda: resident_mebibytes("modest") >= 400)
held = []
for _ in range(mebibytes // 8):
    held.append(b"x" * 8 * 2**20)
    time.sleep(0.5 if name == "greedy" else 0)
if name == "modest":
    wait_until(lambda: resident_mebibytes("greedy") > 0)
    wait_until(lambda: resident_mebibytes("greedy") == 0)
