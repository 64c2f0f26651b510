/** The token counts of an answer that no single engine has counted. */
import type { JsonObject } from '../text/json.ts';
import type { DecodedAnswer } from './engine-decoder.ts';

/**
 * Returns undefined while it waits for a lookup.
 * @param hasStopToken whether the last token ended the answer, and has no text
 * @param countsReasoning whether the engines are known to report `reasoning_tokens`
 */
export function usageOf(
  answer: DecodedAnswer,
  answerIds: readonly number[],
  hasStopToken: boolean,
  countsReasoning: boolean,
): JsonObject | undefined {
  const [prompt, completion] = [answer.promptIds.length, answerIds.length];
  const usage = { prompt_tokens: prompt, completion_tokens: completion, total_tokens: prompt + completion };
  if (answer.request.api !== 'chat') return usage;
  const count = reasoningTokens(answer, hasStopToken ? answerIds.slice(0, -1) : answerIds, countsReasoning);
  if (count === undefined) return undefined;
  return count === null ? usage : { ...usage, completion_tokens_details: { reasoning_tokens: count } };
}

/** vLLM counts the tokens between the markers, and only if it has a parser for reasoning. Null: there is no count. */
function reasoningTokens(
  { transcript, lookups, promptIds }: DecodedAnswer,
  ids: readonly number[],
  countsReasoning: boolean,
): number | null | undefined {
  if (transcript.reasoning === '') {
    if (countsReasoning) return 0;
    const rendering = lookups.rendering(promptIds.length);
    return rendering && (rendering.hasReasoningParser ? 0 : null);
  }
  const markers = lookups.markers();
  if (markers === undefined) return undefined;
  const hasCalls = transcript.calls.size > 0;
  const end = markers === null ? -1 : ids.indexOf(markers.end);
  const isMarked = markers !== null && (end >= 0 || (transcript.content === '' && !hasCalls));
  const marked = isMarked ? ids.slice(0, end < 0 ? ids.length : end).filter((id) => id !== markers.start).length : null;
  if (marked !== null && !hasCalls) return marked;
  // A call can end the reasoning before its marker. The model can have divided the text into slightly different tokens.
  const tokens = lookups.tokensOf('reasoning', transcript.reasoning);
  if (!tokens) return tokens === null ? marked : undefined;
  return marked !== null && marked <= 1.02 * tokens.length + 2 ? marked : tokens.length;
}
