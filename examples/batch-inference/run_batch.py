"""Answers one shard of a JSONL file in OpenAI's batch format, with an inference server of its own.

    python3 run_batch.py requests.jsonl --shards 8 -- vllm serve Qwen/Qwen3-4B

Submit it as an array with the indexes 0 to 7, a checkpoint directory, and an output directory: docs/batch-inference.md
has the command. It needs only Python's standard library.

The whole state is one file in the checkpoint directory, with a line for each finished request. A request counts as
finished only if its line is complete, so every copy of that file is a valid checkpoint, whenever it was taken.
"""

import argparse
import codecs
import hashlib
import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections import deque
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from pathlib import Path

# A request that fails this often, with no other request running, gets an error as its result.
TRIES_ALONE = 2
# After this many starts without an answer, the server is the likelier cause than its requests, so the task fails.
MAX_FRUITLESS_STARTS = 10


def digest(value) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:24]


def shard_of(request: dict, shards: int) -> int:
    return int(digest(request["custom_id"]), 16) % shards


def result_id(request: dict) -> str:
    """The ID depends on the whole request, so that one that you edit between two runs is answered again."""
    return f"batch_req_{digest(request)}"


def read_requests(path: Path):
    """Yields each request. A line without an ID of its own could get no result, so it ends the program."""
    seen = set()
    with path.open("rb") as file:
        start = file.peek(2)[:2]
        if start in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE) or b"\0" in start:
            sys.exit(f"{path} is in UTF-16. Save it as UTF-8, for example with: iconv -f UTF-16 -t UTF-8")
        for number, line in enumerate(file, 1):
            if not line.strip():
                continue
            try:
                request = json.loads(line)
            except ValueError as error:
                sys.exit(f"Line {number} of {path} is not JSON: {error}")
            custom_id = request.get("custom_id") if isinstance(request, dict) else None
            if not isinstance(custom_id, str) or custom_id in seen:
                sys.exit(f"Line {number} of {path} needs a custom_id, a string that no other line has.")
            seen.add(custom_id)
            yield request


def problem_of(request: dict):
    """Returns why the request cannot be sent, or None."""
    url, body = request.get("url"), request.get("body")
    is_path = isinstance(url, str) and url.startswith("/") and all("!" <= letter <= "~" for letter in url)
    if request.get("method") != "POST" or not is_path or not isinstance(body, dict):
        return "A request needs the method POST, a url such as /v1/chat/completions, and an object as its body."
    return "A request in a batch cannot have stream." if body.get("stream") else None


def is_answer(result: dict) -> bool:
    return (result["response"] or {}).get("status_code") == 200


class Results:
    """The file with the finished requests."""

    def __init__(self, requests: list) -> None:
        self.requests = requests
        self.file = open(Path(os.environ["SYNKTI_CHECKPOINT_DIR"], "results.jsonl"), "a+b")
        self.offsets = {}
        self.marked_at = time.monotonic()
        self.file.seek(0)
        end = 0
        for line in self.file:
            if not line.endswith(b"\n"):
                break
            self.offsets[json.loads(line)["id"]] = end
            end += len(line)
        # A crash can leave half a line.
        self.file.truncate(end)

    def has(self, request: dict) -> bool:
        return result_id(request) in self.offsets

    def add(self, request: dict, outcome: dict) -> None:
        """Stores an outcome: the status and the body of a response, or the code and the message of an error."""
        name = result_id(request)
        response, error = ({"request_id": name, **outcome}, None) if "status_code" in outcome else (None, outcome)
        result = {"id": name, "custom_id": request["custom_id"], "response": response, "error": error}
        self.offsets[name] = self.file.seek(0, os.SEEK_END)
        self.file.write(json.dumps(result).encode() + b"\n")
        self.file.flush()
        if time.monotonic() - self.marked_at >= 1:
            self.mark()

    def mark(self) -> None:
        marker = Path(os.environ["SYNKTI_CHECKPOINT_MARKER"])
        draft = Path(f"{marker}.new")
        draft.write_text(json.dumps({"progress": min(1, len(self.offsets) / max(1, len(self.requests)))}))
        draft.replace(marker)
        self.marked_at = time.monotonic()

    def fail_if_model_is_unknown(self) -> None:
        """If the server knows the model of no request, its command is the likely mistake. So these results are not kept."""
        self.file.seek(0)
        responses = (one for one in (json.loads(line)["response"] for line in self.file) if one is not None)
        body = None
        for response in responses:
            body = json.dumps(response["body"])
            if response["status_code"] != 404 or "model" not in body:
                return
        if body is not None:
            self.file.truncate(0)
            self.offsets.clear()
            self.mark()
            sys.exit(f"The server knows the model of no request: {body[:300]} Add --served-model-name to its command.")

    def publish(self) -> dict:
        """Writes one line for each request to the output, in the order of the input. Returns their numbers."""
        errors = 0
        with open(Path(os.environ["SYNKTI_OUTPUT_DIR"], "output.jsonl"), "wb") as output:
            for request in self.requests:
                self.file.seek(self.offsets[result_id(request)])
                line = self.file.readline()
                errors += not is_answer(json.loads(line))
                output.write(line)
        return {"answers": len(self.requests) - errors, "errors": errors}


class Server:
    """The inference server, on a free port of this node."""

    def __init__(self, command: list, timeout: float, start_timeout: float) -> None:
        self.command, self.timeout, self.start_timeout = command, timeout, start_timeout
        self.process = None
        self.port = 0
        self.fruitless_starts = 0

    def start(self) -> None:
        """Starts the server, unless it is healthy."""
        if self.process is not None and self.is_healthy():
            return
        self.stop()
        self.fruitless_starts += 1
        if self.fruitless_starts > MAX_FRUITLESS_STARTS:
            sys.exit(f"The server failed {MAX_FRUITLESS_STARTS} times without an answer. Its output above says why.")
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        address = ["--host", "127.0.0.1", "--port", str(self.port)]
        # vLLM has several processes. In a group of their own, they can be killed together.
        self.process = subprocess.Popen([*self.command, *address], start_new_session=True)
        deadline = time.monotonic() + self.start_timeout
        while not self.is_healthy():
            if self.process.poll() is not None:
                sys.exit(f"The server exited with code {self.process.returncode} during its start.")
            if time.monotonic() > deadline:
                sys.exit(f"The server did not start in {self.start_timeout:g} s. Raise --start-timeout.")
            time.sleep(0.2)

    def stop(self) -> None:
        if self.process is None:
            return
        try:
            os.killpg(self.process.pid, signal.SIGKILL)
        except (ProcessLookupError, PermissionError):
            pass
        self.process.wait()
        self.process = None

    def is_healthy(self) -> bool:
        return self.send("GET", "/health", None, 10).get("status_code") == 200

    def ask(self, request: dict) -> dict:
        return self.send("POST", request["url"], json.dumps(request["body"]), self.timeout)

    def send(self, method: str, path: str, body, timeout: float) -> dict:
        """Returns the outcome of an HTTP request."""
        headers = {"Content-Type": "application/json", "Authorization": f"Bearer {os.getenv('VLLM_API_KEY', 'none')}"}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            return {"code": "server_failed", "message": f"The server did not answer: {error!r}"}
        finally:
            connection.close()
        try:
            return {"status_code": response.status, "body": json.loads(text)}
        except ValueError:
            return {"status_code": response.status, "body": text}


def is_final(outcome: dict) -> bool:
    """An answer or a refusal is final. Any other outcome can be the fault of the server, or of another request."""
    status = outcome.get("status_code", 500)
    return status < 500 and status != 429


def answer_together(pending: deque, server: Server, results: Results, pool, concurrency: int) -> list:
    """Answers requests until one fails. Returns those that failed, and stops a server that may be hung."""
    running, failed = {}, []
    server.start()
    while running or (pending and not failed):
        while pending and not failed and len(running) < concurrency:
            request = pending.popleft()
            running[pool.submit(server.ask, request)] = request
        for future in wait(running, return_when=FIRST_COMPLETED).done:
            request, outcome = running.pop(future), future.result()
            if is_final(outcome):
                results.add(request, outcome)
                server.fruitless_starts = 0
            else:
                failed.append((request, outcome))
    # vLLM passes its health check while its engine hangs.
    if any("status_code" not in outcome for _, outcome in failed):
        server.stop()
    return failed


def answer_all(pending: deque, server: Server, results: Results, pool, concurrency: int) -> None:
    """One request can crash the server for all, so each failed request runs alone before it gets an error."""
    while pending:
        for request, _ in answer_together(pending, server, results, pool, concurrency):
            for _ in range(TRIES_ALONE):
                failed = answer_together(deque([request]), server, results, pool, 1)
                if not failed:
                    break
            else:
                _, outcome = failed[0]
                results.add(request, outcome)


def interrupt(number: int, _frame) -> None:
    """Ends the program at an interruption notice. The next execution repeats the requests that are running."""
    for name in signal.SIGUSR1, signal.SIGTERM:
        signal.signal(name, signal.SIG_IGN)
    sys.exit(128 + number)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("requests", type=Path, help="the JSONL file")
    parser.add_argument("--shards", type=int, required=True, help="the number of tasks in the array")
    parser.add_argument("--concurrency", type=int, default=64, help="requests at the same time (64)")
    parser.add_argument("--timeout", type=float, default=1800, help="seconds for one request (1800)")
    parser.add_argument("--start-timeout", type=float, default=1800, help="seconds for the server's start (1800)")
    split = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    options, command = parser.parse_args(sys.argv[1:split]), sys.argv[split + 1 :]
    shard = int(os.getenv("SYNKTI_ARRAY_INDEX", "0"))
    if not command:
        parser.error("Add -- and the command of the server, such as: -- vllm serve Qwen/Qwen3-4B")
    if not shard < options.shards:
        parser.error(f"The task has the index {shard}, but the indexes of {options.shards} shards start at 0.")
    if options.concurrency < 1:
        parser.error("--concurrency must be at least 1.")
    if "SYNKTI_CHECKPOINT_DIR" not in os.environ or "SYNKTI_OUTPUT_DIR" not in os.environ:
        parser.error("Submit the task with --checkpoint and --output.")

    # A request keeps its shard if you add or remove other lines, so the checkpoint of an unfinished task stays valid.
    requests = [one for one in read_requests(options.requests) if shard_of(one, options.shards) == shard]
    results = Results(requests)
    pending = deque()
    for request in requests:
        if results.has(request):
            continue
        if problem_of(request) is None:
            pending.append(request)
        else:
            results.add(request, {"code": "invalid_request", "message": problem_of(request)})
    print(f"{len(requests) - len(pending)} of {len(requests)} requests have a result.", flush=True)

    server = Server(command, options.timeout, options.start_timeout)
    with ThreadPoolExecutor(options.concurrency) as pool:
        try:
            for name in signal.SIGUSR1, signal.SIGTERM:
                signal.signal(name, interrupt)
            answer_all(pending, server, results, pool, options.concurrency)
        finally:
            # The marker comes first, because the server's end can take seconds.
            try:
                results.mark()
            finally:
                server.stop()
    results.fail_if_model_is_unknown()
    print(json.dumps(results.publish()))


if __name__ == "__main__":
    main()
