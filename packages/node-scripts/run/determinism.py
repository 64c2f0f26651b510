"""Makes the kernels of PyTorch deterministic once a program imports it. Only a rehearsal with `--gpus` runs this file.

PyTorch has no variable for that mode. packages/rehearsal/src/command/determinism.ts sets those of other libraries.
"""

from __future__ import annotations

import importlib.util
import sys
from typing import Any


def make_deterministic(torch: Any) -> None:
    torch.use_deterministic_algorithms(True)
    torch.backends.cudnn.deterministic = True
    # Many programs turn this on. cuDNN would then choose among its deterministic kernels by their speed in that run.
    cudnn: Any = type(torch.backends.cudnn)
    cudnn.benchmark = property(lambda _: False, lambda *_: None)


class Finder:
    def find_spec(self, name: str, path: Any = None, target: Any = None) -> Any:
        if name != "torch":
            return None
        # Libraries also look for PyTorch without importing it, so this finder must stay until an import has happened.
        sys.meta_path.remove(self)
        try:
            spec: Any = importlib.util.find_spec(name)
        finally:
            sys.meta_path.insert(0, self)
        if spec is not None and spec.loader is not None:
            execute = spec.loader.exec_module

            def execute_and_set(module: Any) -> None:
                execute(module)
                make_deterministic(module)

            spec.loader.exec_module = execute_and_set
        return spec


sys.meta_path.insert(0, Finder())
