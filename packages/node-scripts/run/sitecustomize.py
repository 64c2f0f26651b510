"""Starts the observer of inputs in each Python of a task, and then runs the `sitecustomize` that this file hides.

Every Python that inherits PYTHONPATH runs this file, so even Python 2 must be able to parse it.
"""

import os
import sys

if sys.version_info >= (3, 8):  # noqa: UP036
    __import__("_synkti_inputs")
    if "REHEARSAL_DETERMINISTIC" in os.environ:
        __import__("_synkti_determinism")

here, ours, search = os.path.dirname(os.path.abspath(__file__)), sys.modules.pop(__name__), sys.path[:]
sys.path[:] = [entry for entry in search if os.path.abspath(entry) != here]
try:
    __import__(__name__)
except ImportError as error:
    if "sitecustomize" not in str(error):
        raise
finally:
    sys.modules.setdefault(__name__, ours)
    sys.path[:0] = [entry for entry in search if os.path.abspath(entry) == here]
