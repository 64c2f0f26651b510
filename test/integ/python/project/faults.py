"""Holds a call on its first two nodes, so that the journey can take them away while it runs."""

import os
import time
from pathlib import Path

OPTIONS = {"max_workers": 2, "packages": ["scikit-learn", "dask"], "env": {"MARKS": None}}


def meet(program, nodes=3):
    if "SYNKTI_INSTANCE_ID" in os.environ:
        marks = Path(os.environ["MARKS"])
        (marks / f"{program}.{os.environ['SYNKTI_INSTANCE_ID']}").touch()
        if len(list(marks.glob(f"{program}.*"))) < nodes:
            time.sleep(3600)
