"""Runs the cells of a notebook for `synkti run`, prints their text as it comes, and saves their outputs in the notebook."""

from __future__ import annotations

import os
import re
import sys
import tempfile
from pathlib import Path
from typing import Any

import nbformat
from jupyter_client.kernelspec import find_kernel_specs
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError, DeadKernelError
from traitlets.config import Config

COLOR = re.compile(r"\x1b\[[\d;]*m")


class PrintingClient(NotebookClient):  # type: ignore[misc]
    def process_message(self, msg: dict[str, Any], cell: Any, cell_index: int) -> Any:
        content = msg["content"]
        if msg["msg_type"] == "stream":
            print(content["text"], end="", flush=True)
        elif msg["msg_type"] == "execute_result":
            print(content["data"].get("text/plain", ""), flush=True)
        elif msg["msg_type"] == "error":
            print(COLOR.sub("", "\n".join(content["traceback"])), flush=True)
        return super().process_message(msg, cell, cell_index)


def kernel_of(notebook: Any) -> str:
    """Returns the kernel for a notebook's language.

    The name that it stores stands for an environment of the user's machine. If the task lacks that kernel, the process
    exits.
    """
    spec = notebook.metadata.get("kernelspec", {})
    language = str(spec.get("language", "python")).lower()
    name: str = "python3" if language.startswith("python") else "ir" if language == "r" else spec.get("name", language)
    if name not in find_kernel_specs():
        sys.exit(f"The notebook needs the kernel {name}, which the task does not have. Install it with its packages.")
    return name


def execute(path: Path, sockets: str) -> None:
    """Runs all cells, and saves the notebook even after a failure.

    It is saved in place, or in the output folder if it lies outside that. If a cell fails, the process exits.
    """
    notebook = nbformat.read(path, as_version=4)
    # After a failure, the old outputs of the later cells would pass for new ones.
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.update(outputs=[], execution_count=None)
    # The tasks of a node would race for free ports, and could listen to each other's kernels.
    config = Config({"KernelManager": {"transport": "ipc", "ip": f"{sockets}/kernel"}})
    resources = {"metadata": {"path": str(path.parent)}}
    client = PrintingClient(notebook, kernel_name=kernel_of(notebook), config=config, resources=resources)
    client.record_timing, client.startup_timeout = False, 600
    try:
        client.execute()
    except CellExecutionError:
        sys.exit(1)
    except DeadKernelError:
        sys.exit("The kernel of the notebook has died. The usual cause is a lack of memory.")
    finally:
        output = Path(os.environ.get("SYNKTI_OUTPUT_DIR", path.parent)).resolve()
        nbformat.write(notebook, path if output in path.parents else output / path.name)


if __name__ == "__main__":
    # The path of a socket has at most about 100 bytes, which a task's TMPDIR can exceed.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        # A kernel that the user has registered would run with the packages of their machine.
        os.environ["JUPYTER_PREFER_ENV_PATH"] = "1"
        execute(Path(sys.argv[1]).resolve(), folder)
