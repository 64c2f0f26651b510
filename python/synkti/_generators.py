"""Reads and sets the states of random generators. It imports no library that the program has not imported."""

from __future__ import annotations

import copy
import importlib
import random
import sys
from typing import Any, NamedTuple


class GlobalGenerators:
    """Put this into the value for `load` and `save` to restore the global generators of Python, NumPy, PyTorch, and CUDA."""

    def __repr__(self) -> str:
        return "synkti.checkpoint.generators"

    def __reduce__(self) -> str:
        return "GLOBAL"


GLOBAL = GlobalGenerators()

_CLASSES = (
    ("random", "Random"),
    ("numpy.random", "Generator"),
    ("numpy.random", "RandomState"),
    ("numpy.random", "BitGenerator"),
    ("torch", "Generator"),
)


def classes() -> tuple[type, ...]:
    """Returns the classes of generators that the program can have used."""
    return (GlobalGenerators, *(getattr(sys.modules[one], name) for one, name in _CLASSES if one in sys.modules))


def of_loader(loader: Any) -> list[Any]:
    """Returns what a data loader's batches depend on: the generators in it, its samplers, and its dataset."""
    owners = [loader]
    for owner in owners:
        held = (getattr(owner, name, None) for name in ("sampler", "batch_sampler", "dataset"))
        owners += [one for one in held if hasattr(one, "__dict__") and not any(one is other for other in owners)]
    found = [one for owner in owners for one in getattr(owner, "__dict__", {}).values() if isinstance(one, classes())]
    samplers = [_Order(one) for one in owners[1:] if _is_own_sampler(one, owners)]
    return [*(one for one in found if not isinstance(one, random.SystemRandom)), *samplers]


def _is_own_sampler(value: Any, owners: list[Any]) -> bool:
    is_sampler = any(getattr(one, name, None) is value for one in owners for name in ("sampler", "batch_sampler"))
    return is_sampler and not type(value).__module__.startswith("torch")


class _Order(NamedTuple):
    """A sampler can keep its order in its attributes, such as a list that it shuffles, or a count of its epochs."""

    sampler: Any


def state_of(generator: Any) -> Any:
    """Returns a generator's state."""
    if generator is GLOBAL:
        return {name: state_of(one) for name, one in _global_ones().items()}
    if isinstance(generator, _Order):
        kinds = ("int", "list", "ndarray", "Tensor")
        attributes = vars(generator.sampler).items()
        return {
            name: copy.deepcopy(one) for name, one in attributes if type(one).__name__ in kinds and "data" not in name
        }
    if isinstance(generator, random.Random):
        return generator.getstate()
    if hasattr(generator, "manual_seed"):
        return bytes(generator.get_state().tolist())
    # Unlike the attribute `state`, this also has what `spawn` depends on.
    return getattr(generator, "bit_generator", generator).__reduce__()[2]


def restore(generator: Any, state: Any) -> None:
    if generator is GLOBAL:
        for name in {"numpy.random", "torch"}.intersection(state):
            importlib.import_module(name)
        # CUDA applies an earlier seed when it starts, which would replace the restored state.
        if "cuda:0" in state and sys.modules["torch"].cuda.is_available():
            sys.modules["torch"].cuda.init()
        for name, one in _global_ones().items():
            if name in state:
                restore(one, state[name])
    elif isinstance(generator, _Order):
        vars(generator.sampler).update(copy.deepcopy(state))
    elif isinstance(generator, random.Random):
        generator.setstate(state)
    elif hasattr(generator, "manual_seed"):
        torch = sys.modules["torch"]
        generator.set_state(torch.frombuffer(bytearray(state), dtype=torch.uint8))
    else:
        getattr(generator, "bit_generator", generator).__setstate__(state)


def _global_ones() -> dict[str, Any]:
    # The functions of these modules are methods of their global generator.
    found: dict[str, Any] = {
        name: sys.modules[name].shuffle.__self__ for name in ("random", "numpy.random") if name in sys.modules
    }
    torch = sys.modules.get("torch")
    if torch is not None:
        found["torch"] = torch.default_generator
        # The list is empty until the program has used CUDA.
        found.update({f"cuda:{index}": one for index, one in enumerate(torch.cuda.default_generators)})
    return found
