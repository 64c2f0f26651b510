/** The answers of a rehearsal with a language model, their checks, and their report. Pure. */
import { type Finding, seconds } from '@synkti/client/checks';

export interface AnswerFact {
  readonly startedMs: number;
  readonly endedMs: number;
  readonly tokens: number;
  /** `wrong`: the answer is complete, but has another text than without interruptions. */
  readonly result: 'complete' | 'continued' | 'interrupted' | 'wrong';
  /** Longest time without text after the first text. */
  readonly silenceMs: number;
  /** Time of the latest text. */
  readonly latestTextMs: number;
  readonly problem: string | null;
  /** Text of a real model around the first continuation. */
  readonly excerpt: string | null;
}

export interface AnswerFacts {
  readonly relay: boolean;
  /** Null: a real model generates as many as it can. */
  readonly tokensPerSecond: number | null;
  readonly answers: readonly AnswerFact[];
}

export const ANSWER_CHECK_TEXT = {
  'answers-complete': 'No answer is interrupted',
  'answers-correct': 'A continued answer has the same text as without an interruption',
  'answers-flow': 'No answer is silent for longer than 3 s',
} as const;

const SILENCE_LIMIT_MS = 3_000;

const count = ({ answers }: AnswerFacts, ...results: readonly AnswerFact['result'][]): number =>
  answers.filter(({ result }) => results.includes(result)).length;

/** Without a relay, the check for failed requests decides which interruptions a node failure explains. */
export function answerFindings(
  facts: AnswerFacts,
  startedMs: number,
): Readonly<Record<keyof typeof ANSWER_CHECK_TEXT, Finding>> {
  const { answers, relay, tokensPerSecond } = facts;
  const at = ({ latestTextMs }: AnswerFact): string => `at ${seconds(latestTextMs - startedMs)}`;
  const reasons = (wanted: (answer: AnswerFact) => boolean, text: (answer: AnswerFact) => string): string[] =>
    answers.filter(wanted).map((answer) => `${at(answer)}: ${text(answer)}`);
  const continued = count(facts, 'continued', 'wrong');
  const longestMs = longestSilence(facts);
  return {
    'answers-complete': relay
      ? {
          figure: `${count(facts, 'interrupted')} of ${answers.length} interrupted, ${continued} continued`,
          because: reasons(
            ({ result }) => result === 'interrupted',
            ({ problem }) => problem ?? 'no reason',
          ),
        }
      : null,
    'answers-correct':
      // The correct text of a real model is unknown.
      continued === 0 || tokensPerSecond === null
        ? null
        : {
            figure: `${count(facts, 'continued')} of ${continued}`,
            because: reasons(
              ({ result }) => result === 'wrong',
              ({ tokens }) => `wrong text in ${tokens} tokens`,
            ),
          },
    // The speed of this machine determines the silences of a real model.
    'answers-flow':
      relay && tokensPerSecond !== null
        ? {
            figure: `at most ${seconds(longestMs)}`,
            because: reasons(
              ({ silenceMs }) => silenceMs > SILENCE_LIMIT_MS,
              ({ silenceMs }) => `silent for ${seconds(silenceMs)}`,
            ),
          }
        : null,
  };
}

/** Describes an interrupted answer in one line. */
export function describeAnswer({ result, tokens, silenceMs, problem, excerpt }: AnswerFact): string {
  const silence = `the longest silence was ${seconds(silenceMs)}`;
  if (excerpt !== null) return `an answer continued on another engine at the bar: "${excerpt}"`;
  if (result === 'continued') return `an answer of ${tokens} tokens continued on another engine; ${silence}`;
  return result === 'wrong'
    ? `an answer of ${tokens} tokens has the wrong text; ${silence}`
    : `an answer was interrupted: ${problem}`;
}

const longestSilence = ({ answers }: AnswerFacts): number => Math.max(0, ...answers.map(({ silenceMs }) => silenceMs));

export function answersText(facts: AnswerFacts): string {
  const { answers, relay, tokensPerSecond } = facts;
  return [
    `Answers: ${answers.length} ${relay ? 'with' : 'without'} a relay` +
      (tokensPerSecond === null ? '' : `, ${tokensPerSecond} tokens per second each`),
    `  ${count(facts, 'complete')} complete, ${count(facts, 'continued')} continued, ${count(facts, 'interrupted')} interrupted, ` +
      `${count(facts, 'wrong')} wrong; longest silence ${seconds(longestSilence(facts))}`,
  ].join('\n');
}
