"""Reads the Responses and Messages APIs with the official clients for Python, and cuts each stream after every event.

    python clients.py ENGINE_URL RELAY_URL

Prints JSON with a list for each client: "same" or "interrupted" for each cut, or else what the client got.
"""

import json
import sys

import anthropic
import openai

CALL = '<tool_call>\n{"name": "weather", "arguments": {"city": "Rome"}}\n</tool_call>'
PROMPT = json.dumps([f"<think>Is 1 < 2?</think>I will look.{CALL}"])
SCHEMA = {"type": "object", "properties": {"city": {"type": "string"}}}


def responses(url: str, headers: dict[str, str]) -> tuple[object, int]:
    client = openai.OpenAI(base_url=f"{url}/v1", api_key="key", max_retries=0, default_headers=headers)
    tools = [{"type": "function", "name": "weather", "parameters": SCHEMA}]
    events = list(client.responses.create(model="m", input=PROMPT, tools=tools, stream=True))
    return ("".join(getattr(event, "delta", "") for event in events), events[0].type, events[-1].type), len(events)


def messages(url: str, headers: dict[str, str]) -> tuple[object, int]:
    client = anthropic.Anthropic(base_url=url, auth_token="key", max_retries=0, default_headers=headers)
    request = {"messages": [{"role": "user", "content": PROMPT}], "tools": [{"name": "weather", "input_schema": SCHEMA}]}
    with client.messages.stream(model="m", max_tokens=200, **request) as stream:
        count = sum(event.type.startswith(("message_", "content_block_")) for event in stream)
        message = stream.get_final_message()
    blocks = [block.model_dump(include={"text", "thinking", "name", "input"}) for block in message.content]
    return (blocks, message.stop_reason), count


def outcome(read, whole: object, plan: dict[str, object]) -> str:
    try:
        answer, _ = read(relay_url, {"x-cut": json.dumps(plan)})
    except (openai.APIError, anthropic.APIError) as error:
        return "interrupted" if "'code': 'interrupted'" in str(error.body) else repr(error)
    return "same" if answer == whole else repr(answer)


engine_url, relay_url = sys.argv[1:]
results = {}
for read in responses, messages:
    whole, count = read(engine_url, {})
    for how in "reset", "close":
        name = f"{read.__name__} {how}"
        plans = [{"id": f"{name} {events}", "after": [events], "how": how} for events in range(count + 1)]
        results[name] = [outcome(read, whole, plan) for plan in plans]
print(json.dumps(results))
