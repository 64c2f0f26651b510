"""Talks to the one Node.js process that serves this program: see packages/cli/src/python/main.ts."""

from __future__ import annotations

import atexit
import contextlib
import datetime
import itertools
import json
import logging
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterable, Mapping
from concurrent.futures import Future
from typing import Any

from ._command import node_command
from ._errors import SynktiError, UsageError

_said: set[str] = set()


def say(text: str) -> None:
    """Tells the user something once. Without a configuration of `logging`, that goes to stderr."""
    if text.strip() and text not in _said:
        _said.add(text)
        logging.getLogger("synkti").warning("synkti: %s", text.strip().replace("\n", "\n  "))


class Target:
    """The cluster that requests go to.

    It is fixed at its creation, so a later change of the environment does not move its tasks to another one.
    """

    def __init__(self, **access: str | bool | None) -> None:
        self._json = {
            "access": {name: value for name, value in access.items() if value not in (None, False)},
            "variables": {name: value for name, value in os.environ.items() if _CLUSTER_VARIABLES.fullmatch(name)},
            "python": sys.executable,
        }

    def ask(self, method: str, **params: Any) -> Any:
        """Calls a method in Node.js for this cluster, and returns its value. It starts Node.js if necessary."""
        return bridge().ask({"method": method, "target": self._json, "params": params})


# Matches the environment variables that select a cluster. Access keys are left out, because they can be renewed, and
# because a pickled task must not contain them.
_CLUSTER_VARIABLES = re.compile("SYNKTI_CLUSTER|AWS_(PROFILE|REGION|DEFAULT_REGION|ENDPOINT_URL)")


def field_name(keyword: str) -> str:
    """Converts a keyword in snake case to the name of its task field, in camel case."""
    return re.sub("_(.?)", lambda match: match[1].upper(), keyword)


def task_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Converts keywords to the fields of a task. Paths become absolute, because Node.js does not follow `os.chdir`."""
    fields = {field_name(name): value for name, value in options.items() if value is not None}
    if isinstance(fields.get("secrets"), (str, list, tuple, set)) and fields["secrets"]:
        raise UsageError('secrets must be a dict. To pass a stored secret, use secrets={"API_TOKEN": None}.')
    if "data" in fields:
        entries = [fields["data"]] if isinstance(fields["data"], (str, os.PathLike)) else fields["data"]
        fields["data"] = [one if re.match("[a-z][a-z0-9]+:", str(one)) else os.path.abspath(one) for one in entries]
    if isinstance(fields.get("each"), Mapping):
        # A boolean is spelled as it is in a command.
        each = json.loads(json.dumps(fields["each"], default=_to_json_value))
        fields["each"] = {
            name: [str(one) if isinstance(one, bool) else one for one in values] if isinstance(values, list) else values
            for name, values in each.items()
        }
    if "project" in fields:
        fields["project"] = os.path.abspath(fields["project"])
    if "resultsFrom" in fields:
        tasks = fields["resultsFrom"] if isinstance(fields["resultsFrom"], (list, tuple)) else [fields["resultsFrom"]]
        fields["resultsFrom"] = [getattr(one, "id", one) for one in tasks]
    return fields


def _to_json_value(value: Any) -> Any:
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, datetime.timedelta):
        return f"{round(value.total_seconds())}s"
    if isinstance(value, datetime.datetime):
        return value.astimezone().isoformat(timespec="seconds")
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Iterable) and not isinstance(value, (bytes, set)):
        return list(value)
    raise TypeError(f"A task option cannot be of type {type(value).__name__}: {value!r}")


class Bridge:
    """The Node.js child process, with which requests and replies are exchanged as lines of JSON."""

    def __init__(self) -> None:
        command = node_command("python-bridge.mjs")
        # In a session of its own, the process gets no Ctrl-C, and so can still cancel tasks afterwards.
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=os.path.dirname(command[-1]),
            start_new_session=True,
        )
        assert self.process.stdin and self.process.stdout
        self.requests = self.process.stdin
        self.has_ended = False
        self._lock = threading.Lock()
        self._ids = itertools.count()
        self._waiting: dict[int, tuple[int, Future[Any]]] = {}
        self._environment: dict[str, str] | None = None
        threading.Thread(target=self._read, name="synkti-bridge", daemon=True).start()

    def ask(self, request: dict[str, Any]) -> Any:
        """Sends a request, and waits for its value. Raises UsageError or SynktiError, and aborts it on Ctrl-C."""
        number = next(self._ids)
        reply: Future[Any] = Future()
        self._waiting[number] = (threading.get_ident(), reply)
        try:
            self.tell({**request, "id": number})
            message = _ENDED_REPLY if self.has_ended else reply.result()
        except KeyboardInterrupt:
            self.tell({"id": number, "method": "abort"})
            raise
        finally:
            self._waiting.pop(number, None)
        if "error" in message:
            raise (UsageError if message["isUsage"] else SynktiError)(message["error"])
        return message["value"]

    def tell(self, request: dict[str, Any]) -> None:
        """Sends a request without waiting for a reply. It adds the environment if that has changed."""
        with self._lock:
            environment = dict(os.environ)
            if environment != self._environment:
                request = {**request, "environment": environment}
            line = json.dumps(request, default=_to_json_value, allow_nan=False)
            self._environment = environment
            # The reader reports the end of the process.
            with contextlib.suppress(OSError, ValueError):
                self.requests.write(f"{line}\t\n".encode())
                self.requests.flush()

    def abort(self, thread: threading.Thread) -> None:
        """Ends the upload or the download that another thread waits for."""
        for number, (ident, _) in list(self._waiting.items()):
            if ident == thread.ident:
                self.tell({"id": number, "method": "abort"})

    def _read(self) -> None:
        assert self.process.stdout
        try:
            for line in self.process.stdout:
                message = json.loads(line)
                if "note" in message:
                    say(message["note"])
                elif waiting := self._waiting.pop(message["id"], None):
                    waiting[1].set_result(message)
        finally:
            self.has_ended = True
            self.process.stdout.close()
            for _, reply in list(self._waiting.values()):
                reply.set_result(_ENDED_REPLY)


_ENDED_REPLY = {
    "error": "Synkti's Node.js process exited. Check that you have Node.js 26 or later.",
    "isUsage": False,
}
_current: Bridge | None = None
_starting = threading.Lock()


def bridge() -> Bridge:
    """Returns this program's bridge, and starts it if it is not running."""
    global _current
    with _starting:
        if _current is None or _current.has_ended:
            _current = Bridge()
        return _current


@atexit.register
def _close() -> None:
    """Closes the pipe to Node.js, and waits until that process has exited."""
    if _current is not None:
        with contextlib.suppress(OSError):
            _current.requests.close()
        _current.process.wait()


def _detach_after_fork() -> None:
    """Drops the bridge in a forked child, which must neither write to the parent's Node.js nor keep it alive."""
    global _current, _starting
    if _current is not None and not _current.requests.closed:
        with open(os.devnull, "wb") as nowhere:
            os.dup2(nowhere.fileno(), _current.requests.fileno(), inheritable=False)
        # Its streams have locks that threads of the parent hold, so the object must never be finalized.
        _inherited.append(_current)
    _current, _starting = None, threading.Lock()


_inherited: list[Bridge] = []
os.register_at_fork(after_in_child=_detach_after_fork)
