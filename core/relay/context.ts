/**
 * Engines of one cluster can have different context lengths, because `--max-model-len=auto` depends on the GPU. vLLM
 * refuses a request whose prompt and `max_tokens` exceed its context, and its completions API has no value for "as many
 * tokens as fit". The relay learns from the refusals and tries again. An engine that lacks a LoRA adapter, as during the
 * update that adds it, counts as one without any context.
 */

/** How many refusals show that no engine has the context. If half of the engines have it, this is wrong in 1 of 256 cases. */
export const MAX_CONTEXT_REFUSALS = 8;

export const lacksModel = (status: number, error: string): boolean =>
  status === 404 && /\bmodel\b.{0,300} does not exist/.test(error);

/** Returns the context length that vLLM names in a refusal, 0 if the prompt has no room, or null for other errors. */
export function refusedContext(status: number, error: string): number | null {
  if (status !== 400) return lacksModel(status, error) ? 0 : null;
  const match = /(?:maximum context length is|maximum model length of|max_model_len[\w=]*?=) ?(\d+)/.exec(error);
  if (match !== null) return Number(match[1]);
  return error.includes('max_tokens must be at least 1, got 0') ? 0 : null;
}

/**
 * Returns `max_tokens` for a continuation. If the answer reaches this limit and not the client's, it continues again.
 * @param contextLength that of some engine, or null if only the client's limit is known
 * @param used the tokens of the prompt and of the answer
 * @param wanted the rest of the client's limit
 */
export function continuationLimit(contextLength: number | null, used: number, wanted: number): number {
  if (contextLength === null) return wanted;
  // Another engine can have a longer context. If it is not twice as long, its refusal names it.
  return Math.min(wanted, contextLength > used ? contextLength - used : used);
}
