import { request } from 'node:http';
import { createParser } from 'eventsource-parser';
import type { AnswerFact } from './facts.ts';
import { chatTokens, Generator, textOf } from './model.ts';

/** The comment of the relay when another engine continues an answer. */
const CONTINUED = /^\s*continued/;

export interface RunningAnswer {
  readonly done: Promise<AnswerFact>;
  cancel(): void;
}

/**
 * Streams one answer as an OpenAI client does.
 * @param isGenerated true for the generated text of rehearsals, whose correct text is known
 */
export function streamAnswer(url: string, question: string, tokens: number, isGenerated: boolean): RunningAnswer {
  const messages = [{ role: 'user', content: question }];
  const startedMs = Date.now();
  let text = '';
  let latestTextMs = startedMs;
  let silenceMs = 0;
  let continuedAt: number | null = null;
  let isDone = false;
  let problem: string | null = null;
  const parser = createParser({
    onEvent: ({ data }) => {
      if (data === '[DONE]') {
        isDone = true;
        return;
      }
      const { choices, error } = JSON.parse(data);
      if (error !== undefined) problem = error.message;
      const part = choices?.[0]?.delta?.content ?? '';
      if (part === '') return;
      const nowMs = Date.now();
      if (text !== '') silenceMs = Math.max(silenceMs, nowMs - latestTextMs);
      latestTextMs = nowMs;
      text += part;
    },
    onComment: (comment) => {
      if (CONTINUED.test(comment)) continuedAt ??= text.length;
    },
  });
  // Small models repeat their text without a penalty.
  const sampling = isGenerated ? {} : { temperature: 0, repetition_penalty: 1.2 };
  const body = JSON.stringify({ messages, max_tokens: tokens, ignore_eos: true, stream: true, ...sampling });
  const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
  const outgoing = request(`${url}/v1/chat/completions`, { method: 'POST', headers, agent: false });
  const done = new Promise<AnswerFact>((resolve) => {
    const end = (reason: string): void => {
      if (!isDone) problem ??= reason;
      const endedMs = Date.now();
      const result =
        problem !== null
          ? 'interrupted'
          : isGenerated && text !== expectedText(messages, tokens)
            ? 'wrong'
            : continuedAt === null
              ? 'complete'
              : 'continued';
      const excerpt = isGenerated || problem !== null || continuedAt === null ? null : excerptOf(text, continuedAt);
      resolve({ startedMs, endedMs, tokens, result, silenceMs, latestTextMs, problem, excerpt });
    };
    outgoing.once('error', (error) => end(error.message));
    outgoing.once('response', (incoming) => {
      if (incoming.statusCode !== 200) problem = `status ${incoming.statusCode}`;
      incoming.setEncoding('utf8');
      incoming.on('data', (chunk: string) => {
        if (incoming.statusCode === 200) parser.feed(chunk);
      });
      incoming.on('error', () => {});
      incoming.once('close', () => end('the stream ended early'));
    });
  });
  outgoing.end(body);
  return { done, cancel: () => void outgoing.destroy() };
}

const EXCERPT_LENGTH = 30;

/** Returns the text on both sides of a continuation, separated by a bar. */
const excerptOf = (text: string, at: number): string =>
  `${text.slice(Math.max(0, at - EXCERPT_LENGTH), at)}|${text.slice(at, at + EXCERPT_LENGTH)}`.replaceAll(/\s+/g, ' ');

function expectedText(
  messages: readonly { readonly role: string; readonly content: string }[],
  tokens: number,
): string {
  const generator = new Generator(chatTokens(messages, false), false);
  const ids = Array.from({ length: tokens }, () => generator.next());
  // The end of an answer can have an incomplete character, which engines do not send.
  const text = textOf(ids);
  return generator.isComplete ? text : text.replace(/\uFFFD+$/, '');
}
