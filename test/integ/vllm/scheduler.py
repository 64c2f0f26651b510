"""Runs vLLM with its own HTTP server, engine process, scheduler, and metrics, but without a model.

    python scheduler.py [options of `vllm serve`, without the model]

Only the executor is replaced. Each step takes STEP_SECONDS, and samples a token that depends only on its position.
The KV cache has room for CACHE_TOKENS tokens.
"""

import os
import sys
import tempfile
import time
from concurrent.futures import Future

os.environ.update(VLLM_TARGET_DEVICE="cpu", VLLM_NO_USAGE_STATS="1", VLLM_CPU_KVCACHE_SPACE="1")

import torch
from vllm.v1.executor.abstract import Executor
from vllm.v1.kv_cache_interface import FullAttentionSpec
from vllm.v1.kv_cache_layout import KVCacheLayout
from vllm.v1.outputs import ModelRunnerOutput

CACHE = FullAttentionSpec(block_size=16, num_kv_heads=1, head_size=64, dtype=torch.float32)


class SleepingExecutor(Executor):
    def _init_executor(self) -> None:
        self.prompt_left: dict[str, int] = {}
        self.prompt_length: dict[str, int] = {}

    def collective_rpc(self, method, *_, **__) -> list:
        answers = {
            "get_kv_cache_spec": {"layer": CACHE},
            "get_supported_kv_cache_layouts": [layout.name for layout in KVCacheLayout],
            "determine_available_memory": CACHE.page_size_bytes * int(os.environ.get("CACHE_TOKENS", "8192")) // 16,
            "get_supported_tasks": ("generate",),
        }
        return [answers.get(method)]

    def compile_or_warm_up_model(self) -> None:
        pass

    def check_health(self) -> None:
        pass

    def execute_model(self, scheduled, non_block: bool = False) -> Future:
        time.sleep(float(os.environ.get("STEP_SECONDS", "0.05")))
        for new in scheduled.scheduled_new_reqs:
            self.prompt_length[new.req_id] = len(new.prompt_token_ids)
            self.prompt_left[new.req_id] = len(new.prompt_token_ids) - new.num_computed_tokens
        for name, count in scheduled.num_scheduled_tokens.items():
            self.prompt_left[name] -= count
        names = list(scheduled.num_scheduled_tokens)
        positions = {name: self.prompt_length[name] - self.prompt_left[name] for name in names}
        tokens = [[1000 + positions[name] % 50] if self.prompt_left[name] <= 0 else [] for name in names]
        future = Future()
        future.set_result(ModelRunnerOutput(names, {name: index for index, name in enumerate(names)}, tokens))
        return future


if __name__ == "__main__":
    from transformers import AutoTokenizer, Qwen3Config
    from vllm.entrypoints.launchers.api_server.entry import main

    with tempfile.TemporaryDirectory(prefix="synkti-vllm-") as folder:
        tokenizer = AutoTokenizer.from_pretrained("HuggingFaceTB/SmolLM2-135M-Instruct")
        tokenizer.save_pretrained(folder)
        sizes = {"vocab_size": len(tokenizer), "max_position_embeddings": 32768}
        Qwen3Config(architectures=["Qwen3ForCausalLM"], **sizes).save_pretrained(folder)
        options = ["--served-model-name=m", "--host=127.0.0.1", "--dtype=float32", "--enforce-eager"]
        sys.argv[1:1] = [f"--model={folder}", "--distributed-executor-backend=scheduler.SleepingExecutor", *options]
        main()
