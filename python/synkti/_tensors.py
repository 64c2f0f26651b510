"""All that a state has to know about PyTorch. Nothing here imports it, except to read a state that has tensors.

A state with tensors is a file of `torch.save`. It is a list of storages: the pickle of the value, a table of
the tensors that use each further storage, and then those, each once.
A load maps that file into memory, and copies each storage straight to its place.
"""

from __future__ import annotations

import contextlib
import io
import pickle
import sys
import weakref
from collections.abc import Container, Iterable
from pathlib import Path
from typing import Any, NamedTuple

# The attribute of a gradient with the version that the last step of an optimizer has used.
_USED = "_synkti_used"
_watched: weakref.WeakSet[Any] = weakref.WeakSet()


def _torch() -> Any:
    return sys.modules.get("torch")


def has_storages() -> bool:
    """True if the program has imported PyTorch 2.1 or later. Older releases can't map a file, and pickle each tensor."""
    return _torch() is not None and tuple(map(int, _torch().__version__.split(".")[:2])) >= (2, 1)


def is_tensor(value: Any) -> bool:
    return _torch() is not None and isinstance(value, _torch().Tensor)


def is_module(value: Any) -> bool:
    return _torch() is not None and isinstance(value, _torch().nn.Module)


def is_optimizer(value: Any) -> bool:
    return _torch() is not None and isinstance(value, _torch().optim.Optimizer)


def is_replica(value: Any) -> bool:
    """True for what the ranks of a data-parallel training have in common."""
    return is_module(value) or is_optimizer(value) or (is_tensor(value) and isinstance(value, _torch().nn.Parameter))


def is_sharded(value: Any) -> bool:
    return type(value).__module__.startswith("torch.distributed.")


def children_of(value: Any) -> Iterable[Any]:
    return value.children() if is_module(value) else ()


def describe(value: Any) -> dict[str, str]:
    """Returns what must be the same for a state to fit an object: its class, and the shapes and types of its tensors."""
    tensors = [*value.named_parameters(), *value.named_buffers()] if is_module(value) else []
    if is_optimizer(value):
        groups = enumerate(group["params"] for group in value.param_groups)
        tensors = [(f"parameter {at} of group {index}", one) for index, group in groups for at, one in enumerate(group)]
    shapes = {name: "lazy" if _is_lazy(one) else f"{str(one.dtype)[6:]}{list(one.shape)}" for name, one in tensors}
    modules = list(value.named_modules())[1:] if is_module(value) else []
    return {"the class": type(value).__name__, **{name: type(one).__name__ for name, one in modules}, **shapes}


def _is_lazy(tensor: Any) -> bool:
    return type(tensor).__name__ in ("UninitializedParameter", "UninitializedBuffer")


def state_beyond(value: Any, known: Container[int], is_wrapper: bool) -> tuple[Any, ...]:
    """Returns the object's `state_dict` in a tuple. That is empty if its attributes are all of its state.

    Args:
        known: The identities of the tensors that are saved as attributes.
    """
    methods = [getattr(type(value), name) for name in ("state_dict", "load_state_dict")]
    # PyTorch's own methods only copy attributes. That of an optimizer would also round them to the parameters' type.
    if all(getattr(one, "__module__", "").startswith("torch.") for one in methods):
        tensors = value.state_dict(keep_vars=True).values() if is_module(value) else None
        if not is_wrapper if tensors is None else all(id(one) in known for one in tensors):
            return ()
    return (value.state_dict(),)


def load_state_dict(value: Any, state: Any) -> None:
    # The `state_dict` of a model may leave out tensors, such as frozen ones. They are restored as its attributes.
    if is_module(value) and type(value).load_state_dict is _torch().nn.Module.load_state_dict:
        value.load_state_dict(state, strict=False)
    else:
        value.load_state_dict(state)


def watch_gradients(value: Any) -> None:
    """Notes which gradients an optimizer has used. A save keeps the others, which the program is still accumulating."""
    # Accelerate's wrapper has no hooks, but the optimizer in it has.
    if is_optimizer(value) and "_optimizer_step_post_hooks" in vars(value) and value not in _watched:
        _watched.add(value)
        value.register_step_post_hook(note_step)


def note_step(optimizer: Any, *_: Any) -> None:
    if getattr(getattr(_torch(), "compiler", None), "is_compiling", bool)():
        return
    for group in optimizer.param_groups:
        for gradient in [one.grad for one in group["params"]]:
            if gradient is not None:
                # One that has outlasted a step may never be zeroed, so it is always saved.
                setattr(gradient, _USED, -1 if hasattr(gradient, _USED) else gradient._version)


class Content(NamedTuple):
    data: Any
    is_parameter: bool
    requires_grad: bool
    gradient: Any


def content_of(tensor: Any) -> Content | None:
    if _is_lazy(tensor):
        return None
    gradient: Any = tensor.grad if tensor.is_leaf else None
    is_pending = gradient is not None and getattr(gradient, _USED, None) != gradient._version
    is_parameter = isinstance(tensor, _torch().nn.Parameter)
    return Content(tensor.detach(), is_parameter, tensor.requires_grad, gradient.detach() if is_pending else None)


def restore(live: Any, content: Content) -> Any:
    """Returns the tensor with this content. That is `live`, unless it is an ordinary tensor that the data does not fit."""
    torch, data = _torch(), content.data
    if live is not None and _is_lazy(live):
        live.materialize(data.shape, data.device, data.dtype)
    if live is not None and type(data) is not torch.Tensor and live.shape == data.shape:
        with torch.no_grad():
            live.copy_(data)
    elif live is None or not _is_same(live, data):
        if live is not None and (content.is_parameter or live.requires_grad):
            # Optimizers and compiled functions refer to it, so the object must stay.
            live.data = data
        else:
            live = torch.nn.Parameter(data, content.requires_grad) if content.is_parameter else data
    if live.is_leaf:
        live.requires_grad_(content.requires_grad)
        live.grad = content.gradient
        if live.grad is not None:
            setattr(live.grad, _USED, -1)
    return live


def _is_same(live: Any, data: Any) -> bool:
    return memory_of(live) is not None and (memory_of(live), _layout(live)) == (memory_of(data), _layout(data))


def memory_of(tensor: Any) -> tuple[str, int, int] | None:
    """Identifies the storage of an ordinary tensor."""
    torch = _torch()
    is_plain = type(tensor) in (torch.Tensor, torch.nn.Parameter) and tensor.layout is torch.strided
    return _key(tensor.untyped_storage()) if is_plain and has_storages() and not tensor.is_nested else None


def _key(storage: Any) -> tuple[str, int, int]:
    return str(storage.device), storage.data_ptr(), storage.nbytes()


def _layout(tensor: Any) -> tuple[Any, ...]:
    return (
        str(tensor.dtype),
        tuple(tensor.shape),
        tensor.stride(),
        tensor.storage_offset(),
        tensor.is_conj(),
        tensor.is_neg(),
    )


def _bytes_of(storage: Any) -> Any:
    return _torch().empty(0, dtype=_torch().uint8, device=storage.device).set_(storage)


def _copy_of(data: Any) -> bytearray:
    copy = bytearray(len(data))
    _torch().frombuffer(copy, dtype=data.dtype).copy_(data)
    return copy


def _users(tensors: dict[str, Any]) -> dict[Any, dict[str, tuple[Any, ...]]]:
    """Returns the paths and layouts of the tensors that share each storage."""
    users: dict[Any, dict[str, tuple[Any, ...]]] = {}
    for path, tensor in tensors.items():
        if (memory := memory_of(tensor)) is not None:
            users.setdefault(memory, {})[path] = _layout(tensor)
    return users


class StorageWriter:
    """Collects the storages that pickle meets."""

    def __init__(self) -> None:
        self.classes = (_torch().UntypedStorage, _torch().storage.TypedStorage) if has_storages() else ()
        self.found: dict[tuple[str, int, int], tuple[int, Any]] = {}

    def add(self, storage: Any) -> tuple[int, Any]:
        """Returns the index of the storage, and the type of its elements."""
        untyped = getattr(storage, "_untyped_storage", storage)
        index, _ = self.found.setdefault(_key(untyped), (len(self.found), untyped))
        return index, getattr(storage, "dtype", _torch().uint8)

    def write(self, path: Path, pickled: memoryview, stored: dict[str, Any]) -> None:
        """Writes the file. `stored` has the tensors that a resume may restore in place, by their paths."""
        torch, users = _torch(), _users(stored)
        table = bytearray(pickle.dumps([(key[0], users.get(key, {})) for key in self.found]))
        pieces = [torch.frombuffer(one, dtype=torch.uint8).untyped_storage() for one in (pickled, table)]
        # With a path, the file would have its own name in it, and a rehearsal compares the bytes of two runs.
        with _fast_saves(), path.open("wb") as file:
            torch.save([*pieces, *(storage for _, storage in self.found.values())], file)
            # The archive rounds each size up. By the exact one, a rehearsal tells other numbers from another spelling.
            file.write(b" " * (len(pickled) % 64))


def _fast_saves() -> Any:
    """The node checks each upload and download with its own hashes, and PyTorch never checks this sum."""
    with contextlib.suppress(ImportError):
        from torch.utils.serialization import config

        return config.patch({"save.compute_crc32": False, "save.use_pinned_memory_for_d2h": True})
    return contextlib.nullcontext()


class StorageReader:
    def __init__(self, path: Path) -> None:
        import torch

        storages = torch.load(str(path), map_location="cpu", mmap=True, weights_only=False)
        pickled, table, *rest = (_bytes_of(getattr(one, "_untyped_storage", one)) for one in storages)
        self.stream = io.BytesIO(_copy_of(pickled))
        self._table = [(*row, data) for row, data in zip(pickle.loads(_copy_of(table)), rest)]
        self._placed: list[Any] = []

    def place(self, tensors: dict[str, Any], devices: dict[str, str], is_other_rank: bool) -> None:
        """Copies each storage into that of the program's tensors if they use it as the saved ones did, or else to a new one.

        Args:
            devices: For each device that had a part in the saving process, the device that has it in this one.
        """
        torch, users = _torch(), _users(tensors)
        for saved_device, saved_users, data in self._table:
            device = devices.get(saved_device, saved_device)
            if saved_device not in devices and device.startswith("cuda"):
                device = "cpu" if not torch.cuda.is_available() else "cuda" if is_other_rank else device
            home = tensors.get(next(iter(saved_users), ""))
            memory = None if home is None else memory_of(home)
            if memory and memory[::2] == (device, len(data)) and saved_users.items() <= users[memory].items():
                # Another saved storage may have belonged to the remaining tensors, so each home is used once.
                others = users[memory].keys() - saved_users.keys()
                if not any(others & one.keys() for _, one, _ in (self._table if others else ())):
                    self._placed.append(_bytes_of(home.untyped_storage()).copy_(data))  # type: ignore[union-attr]
                    continue
            self._placed.append(data.to(device, copy=True))

    def copy_again(self) -> None:
        for placed, (_, _, data) in zip(self._placed, self._table):
            placed.copy_(data)

    def get(self, index: int, dtype: Any) -> Any:
        return _torch().storage.TypedStorage(
            wrap_storage=self._placed[index].untyped_storage(), dtype=dtype, _internal=True
        )
