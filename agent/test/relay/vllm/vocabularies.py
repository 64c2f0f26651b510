"""Builds the tokenizers of server.py. Those of gpt-oss and Mistral come from data in the packages that vLLM needs."""

import functools
import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from importlib.resources import files
from pathlib import Path

from transformers import AutoTokenizer, GenerationConfig, GptOssConfig, PreTrainedTokenizerFast, Qwen3Config

TEMPLATE = (
    "{% for message in messages %}<|im_start|>{{ message.role }}\n{{ message.content or '' }}<|im_end|>\n{% endfor %}"
    "{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"
)


@dataclass
class Vocabulary:
    encode: Callable[[str], list[int]]
    decode: Callable[[list[int]], str]
    header: str
    """This text precedes each turn of the assistant."""
    end: int
    flags: list[str] = field(default_factory=list)


def save_config(folder: str, size: int, end: int, config: type = Qwen3Config) -> None:
    name = config.__name__.replace("Config", "ForCausalLM")
    config(architectures=[name], eos_token_id=end, vocab_size=size, max_position_embeddings=32768).save_pretrained(folder)


def saved(folder: str, tokenizer, header: str, config: type = Qwen3Config) -> Vocabulary:
    tokenizer.save_pretrained(folder)
    save_config(folder, len(tokenizer), tokenizer.eos_token_id, config)
    encode = functools.partial(tokenizer.encode, add_special_tokens=False)
    return Vocabulary(encode, tokenizer.decode, header, tokenizer.eos_token_id)


def chatml(folder: str, markers: list[str]) -> Vocabulary:
    tokenizer = AutoTokenizer.from_pretrained("HuggingFaceTB/SmolLM2-135M-Instruct", chat_template=TEMPLATE)
    tokenizer.add_tokens(markers)
    return saved(folder, tokenizer, "<|im_start|>assistant\n")


def harmony(folder: str, _markers: list[str]) -> Vocabulary:
    from openai_harmony import load_harmony_encoding
    from tokenizers import Tokenizer, decoders, models, pre_tokenizers
    from transformers.convert_slow_tokenizer import bytes_to_unicode

    encoding, letters = load_harmony_encoding("HarmonyGptOss"), bytes_to_unicode()
    first_special = 199_998
    names = ["".join(letters[byte] for byte in encoding._inner.decode_bytes([one])) for one in range(first_special + 21)]
    # Without the merges, a word is one token if the vocabulary has it, and otherwise one for each byte.
    inner = Tokenizer(models.BPE({name: one for one, name in enumerate(names)}, [], ignore_merges=True))
    inner.pre_tokenizer, inner.decoder = pre_tokenizers.ByteLevel(add_prefix_space=False), decoders.ByteLevel()
    inner.add_special_tokens(names[first_special:])
    tokenizer = PreTrainedTokenizerFast(tokenizer_object=inner, eos_token="<|return|>", chat_template=TEMPLATE)
    GenerationConfig(eos_token_id=[names.index("<|return|>"), names.index("<|call|>")]).save_pretrained(folder)
    return saved(folder, tokenizer, "<|end|><|start|>assistant", GptOssConfig)


def tekken(folder: str, _markers: list[str]) -> Vocabulary:
    from mistral_common.guidance.grammar_factory import GrammarFactory
    from mistral_common.tokens.tokenizers.tekken import Tekkenizer

    # vLLM 0.32 omits this argument, which the installed mistral_common requires.
    GrammarFactory.get_lark_from_jinja = functools.partialmethod(GrammarFactory.get_lark_from_jinja, force_tool_names=False)
    controls = [one["token_str"] for one in Tekkenizer.DEPRECATED_SPECIAL_TOKENS]
    controls += ["[ARGS]", "[CALL_ID]", "[THINK]", "[/THINK]"]
    data = json.loads(files("mistral_common").joinpath("data/tekken_240718.json").read_text())
    # Only the newer versions of the format get a grammar. A part of the vocabulary loads faster.
    data["config"].update(version="v13", num_vocab_tokens=5_000, default_vocab_size=6_000)
    data["vocab"] = data["vocab"][:5_000]
    data["special_tokens"] = [{"rank": rank, "token_str": name, "is_control": True} for rank, name in enumerate(controls)]
    path = Path(folder, "tekken.json")
    path.write_text(json.dumps(data))
    tokenizer = Tekkenizer.from_file(path)
    save_config(folder, tokenizer.n_words, tokenizer.eos_id)

    def encode(text: str) -> list[int]:
        tokens = []
        for part in re.split(r"(\[/?[A-Z_]+\])", text):
            tokens += [controls.index(part)] if part in controls else tokenizer.encode(part, bos=False, eos=False)
        return tokens

    return Vocabulary(encode, tokenizer.decode, "[/INST]", tokenizer.eos_id, ["--tokenizer-mode=mistral"])
