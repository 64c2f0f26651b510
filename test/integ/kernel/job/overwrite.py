"""Overwrites one file without a rest. Only a reflink can copy such a file at one moment."""
import itertools
import os

PAGE, PAGES = 4096, 8192
file = os.open(os.path.join(os.environ["SYNKTI_CHECKPOINT_DIR"], "state"), os.O_CREAT | os.O_WRONLY)
for turn in itertools.count(1):
    for page in range(PAGES):
        os.pwrite(file, turn.to_bytes(4, "little") * (PAGE // 4), page * PAGE)
