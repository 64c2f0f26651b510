"""Downloads a small pretrained model once, and writes it in the GGUF format for llama.cpp. Prints the path.

Needs: python3 -m pip install gguf huggingface_hub
"""

import json
import os
from pathlib import Path

import gguf
import numpy as np
from huggingface_hub import snapshot_download

FILES = ["config.json", "vocab.json", "merges.txt", "model.safetensors"]
# The model has no template of its own.
TEMPLATE = (
    "{% for message in messages %}{{ message.role }}: {{ message.content }}\n{% endfor %}"
    "{% if add_generation_prompt %}assistant:{% endif %}"
)


def tensors(path):
    file = np.memmap(path, mode="r")
    start_of_data = 8 + int(file[:8].view("<u8")[0])
    infos = json.loads(file[8:start_of_data].tobytes())
    data = file[start_of_data:]
    for name, info in infos.items():
        # These are masks, not weights.
        if name != "__metadata__" and not name.endswith((".attn.bias", ".attn.masked_bias")):
            start, end = info["data_offsets"]
            yield name, data[start:end].view("<f4").reshape(info["shape"])


def convert(source, target):
    config = json.loads((source / "config.json").read_text("utf-8"))
    vocabulary = json.loads((source / "vocab.json").read_text("utf-8"))
    layers = config["n_layer"]
    writer = gguf.GGUFWriter(target, "gpt2")
    writer.add_block_count(layers)
    writer.add_context_length(config["n_ctx"])
    writer.add_embedding_length(config["n_embd"])
    writer.add_feed_forward_length(4 * config["n_embd"])
    writer.add_head_count(config["n_head"])
    writer.add_layer_norm_eps(config["layer_norm_epsilon"])
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("gpt-2")
    writer.add_token_list(sorted(vocabulary, key=vocabulary.get))
    end = vocabulary["<|endoftext|>"]
    types = [gguf.TokenType.NORMAL] * len(vocabulary)
    types[end] = gguf.TokenType.CONTROL
    writer.add_token_types(types)
    writer.add_token_merges((source / "merges.txt").read_text("utf-8").splitlines()[1:])
    writer.add_eos_token_id(end)
    writer.add_chat_template(TEMPLATE)
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.GPT2, layers)
    for name, tensor in tensors(source / "model.safetensors"):
        is_transposed = name.endswith(("c_attn.weight", "c_proj.weight", "c_fc.weight"))
        new_name = names.get_name(name, try_suffixes=(".weight", ".bias"))
        writer.add_tensor(new_name, np.ascontiguousarray(tensor.T if is_transposed else tensor))
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
model = cache / "synkti" / "distilgpt2.gguf"
if not model.exists():
    model.parent.mkdir(parents=True, exist_ok=True)
    part = model.with_suffix(".part")
    convert(Path(snapshot_download("distilbert/distilgpt2", allow_patterns=FILES)), part)
    part.rename(model)
print(model)
