"""Runs the API server of vLLM with a scripted engine core, so that it needs no GPU and no model.

    python server.py [options of `vllm serve`, without the model]

Validation, chat template, detokenizer, stop strings, parsers, and all endpoints are vLLM's own. Only the process that
schedules requests and samples tokens is replaced. It recites: the first user message is a JSON list with the raw text
of each turn of the assistant. Like a model with temperature 0, it continues a prompt that ends inside such a turn. It
ignores grammars. SIGUSR1 makes it hang, or work again. TOKEN_SECONDS is the time for a token.

VOCABULARY names a function of vocabularies.py, and MARKERS lists texts that are one token. `PUT /parsers` repeats vLLM's
own set-up with other parsers, which is much faster than a restart.
"""

import asyncio
import json
import os
import re
import signal
import sys
import tempfile
from types import SimpleNamespace

os.environ.update(VLLM_TARGET_DEVICE="cpu", VLLM_NO_USAGE_STATS="1", VLLM_CPU_KVCACHE_SPACE="1")

import vocabularies
from vllm.entrypoints.launchers.api_server import entry
from vllm.reasoning import ReasoningParserManager
from vllm.tool_parsers import ToolParserManager
from vllm.v1.engine import EngineCoreOutput, EngineCoreOutputs, FinishReason
from vllm.v1.engine.core_client import EngineCoreClient
from vllm.v1.metrics.stats import PrefillStats, SchedulerStats

MARKERS = os.environ.get("MARKERS", "<think> </think> <tool_call> </tool_call>").split()

folder = tempfile.TemporaryDirectory(prefix="synkti-vllm-")
vocabulary = getattr(vocabularies, os.environ.get("VOCABULARY", "chatml"))(folder.name, MARKERS)
encode = vocabulary.encode


def rest_of_turn(prompt: list[int]) -> list[int]:
    """Returns the tokens that follow the prompt. A wrong continuation gets a text that no test expects."""
    header, text = encode(vocabulary.header), vocabulary.decode(prompt)
    starts = [i + len(header) for i in range(len(prompt)) if prompt[i : i + len(header)] == header]
    found = re.search(r'(?<!: )\["', text)
    if found is None or not starts:
        return [*encode("There is no script."), vocabulary.end]
    script = json.JSONDecoder().raw_decode(text, found.start())[0]
    # A turn of gpt-oss contains the header again.
    index = min(len(starts), len(script)) - 1
    turn, said = [*encode(script[index]), vocabulary.end], prompt[starts[index] :]
    if turn[: len(said)] != said or len(said) == len(turn):
        return [*encode("The prompt left the script."), vocabulary.end]
    return turn[len(said) :]


class ScriptedCore:
    """Stands in for the client of the engine core process."""

    engine_ranks_managed = [0]

    def __init__(self, **_: object) -> None:
        self.resources = SimpleNamespace(engine_dead=False)
        self.running: dict[str, SimpleNamespace] = {}
        self.has_work = asyncio.Event()
        self.hangs = False
        signal.signal(signal.SIGUSR1, lambda *_: setattr(self, "hangs", not self.hangs))

    async def add_request_async(self, request) -> None:
        tokens = rest_of_turn(request.prompt_token_ids)
        self.running[request.request_id] = SimpleNamespace(request=request, tokens=tokens, sent=0)
        self.has_work.set()

    async def abort_requests_async(self, request_ids: list[str]) -> None:
        for request_id in request_ids:
            self.running.pop(request_id, None)

    async def get_output_async(self) -> EngineCoreOutputs:
        await self.has_work.wait()
        await asyncio.sleep(float(os.environ.get("TOKEN_SECONDS", "0.002")))
        while self.hangs:
            await asyncio.sleep(0.1)
        if not self.running:
            self.has_work.clear()
        outputs = [self.step(one) for one in list(self.running.values())]
        return EngineCoreOutputs(outputs=outputs, scheduler_stats=SchedulerStats(num_running_reqs=len(self.running)))

    def step(self, one: SimpleNamespace) -> EngineCoreOutput:
        params, token = one.request.sampling_params, one.tokens[one.sent]
        output = EngineCoreOutput(one.request.request_id, [token])
        if one.sent == 0:
            output.prefill_stats = PrefillStats()
        one.sent += 1
        if token == vocabulary.end:
            output.finish_reason = FinishReason.STOP
        elif token in (params.stop_token_ids or ()):
            output.finish_reason, output.stop_reason = FinishReason.STOP, token
        elif one.sent >= params.max_tokens:
            output.finish_reason = FinishReason.LENGTH
        if output.finished:
            del self.running[output.request_id]
        return output

    async def get_supported_tasks_async(self) -> tuple[str, ...]:
        return ("generate",)

    async def reset_mm_cache_async(self) -> None:
        pass

    async def add_lora_async(self, _request) -> bool:
        return True

    def shutdown(self, timeout: float | None = None) -> None:
        pass


def build_app_with_parsers(args, *more, build_app=entry.build_app, **options):
    app = build_app(args, *more, **options)

    @app.get("/parsers")
    async def list_parsers() -> dict:
        return {"tool": ToolParserManager.list_registered(), "reasoning": ReasoningParserManager.list_registered()}

    @app.put("/parsers")
    async def set_parsers(tool: str | None = None, reasoning: str = "") -> None:
        args.tool_call_parser, args.enable_auto_tool_choice = tool, tool is not None
        args.reasoning_parser = args.structured_outputs_config.reasoning_parser = reasoning
        await entry.init_app_state(app.state.engine_client, app.state, args, ("generate",))

    return app


EngineCoreClient.make_async_mp_client = ScriptedCore
entry.build_app = build_app_with_parsers

with folder:
    options = ["--served-model-name=m", "--host=127.0.0.1", "--dtype=float32", "--enforce-eager"]
    sys.argv[1:1] = [f"--model={folder.name}", *options, *vocabulary.flags]
    entry.main()
