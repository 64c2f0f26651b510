"""Runs a notebook in a real kernel of Jupyter."""

import nbclient
from nbformat import v4

CELLS = [
    "import dataclasses, synkti, faults",
    "@dataclasses.dataclass\nclass Fit:\n    loss: float",
    "def fit(n):\n    if n == 150: faults.meet('cells')\n    return Fit(n**0.5)",
    "executor = synkti.Executor(**faults.OPTIONS)",
    "assert list(executor.map(fit, range(200))) == [fit(n) for n in range(200)]",
]
notebook = nbclient.execute(v4.new_notebook(cells=[v4.new_code_cell(cell) for cell in CELLS]))
assert "/200 [" in str(notebook.cells[-1].outputs), "The cell has no progress bar."
