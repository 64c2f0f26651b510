import { checksOf, resultOf } from '@synkti/client/checks';
import { describe, expect, it } from 'vitest';
import {
  ANSWER_CHECK_TEXT,
  type AnswerFact,
  answerFindings,
  answersText,
  describeAnswer,
} from '../../src/llm/facts.ts';
import { readLlm } from '../../src/llm/settings.ts';
import { llmPlan } from '../../src/scenario/default-plans.ts';

const FLAGS = { llm: true };

describe('flags for a language model', () => {
  it('have defaults', () => {
    expect(readLlm({}, {})).toBeNull();
    expect(readLlm(FLAGS, {})).toEqual({ streams: 20, shortestMs: 5_000, longestMs: 40_000, relay: true, llama: null });
    const flags = { ...FLAGS, llm: '7', answerLength: '10s', noRelay: true };
    expect(readLlm(flags, {})).toEqual({
      streams: 7,
      shortestMs: 10_000,
      longestMs: 10_000,
      relay: false,
      llama: null,
    });
  });

  it.each([
    [{ noRelay: true }, '--no-relay needs --llm'],
    [{ answerLength: '5s' }, '--answer-length needs --llm'],
    [{ model: 'a.gguf' }, '--model needs --llm'],
    [{ ...FLAGS, model: 'missing.gguf' }, 'Cannot read --model missing.gguf'],
    [{ ...FLAGS, model: 'package.json' }, '--model package.json is not a model in the GGUF format'],
    [{ ...FLAGS, llm: '0' }, '--llm must be a whole number from 1 to 2000'],
    [{ ...FLAGS, answerLength: '9s-5s' }, 'Invalid --answer-length "9s-5s"'],
    [{ ...FLAGS, answerLength: '5s-x' }, 'Invalid --answer-length "5s-x"'],
  ])('reject %j', (flags, message) => expect(() => readLlm(flags, {})).toThrow(message));

  it('reject another workload', () => {
    expect(() => readLlm(FLAGS, { '--workload': 'node a.js' })).toThrow('Cannot combine --llm and --workload');
  });

  it('interrupt half of the nodes and crash another one', () => {
    expect(llmPlan(6, true).map(({ act }) => act)).toEqual([
      { type: 'interrupt', slots: [0, 1, 2], announced: true },
      { type: 'kill', slots: [5] },
    ]);
    expect(llmPlan(1, true)).toEqual([]);
  });
});

const answer = (result: AnswerFact['result'], silenceMs = 100): AnswerFact => ({
  startedMs: 0,
  endedMs: 9_000,
  tokens: 180,
  result,
  silenceMs,
  latestTextMs: 5_000,
  problem: result === 'interrupted' ? 'the stream ended early' : null,
  excerpt: null,
});

const states = (relay: boolean, ...answers: AnswerFact[]): string[] =>
  checksOf(ANSWER_CHECK_TEXT, answerFindings({ relay, tokensPerSecond: 20, answers }, 0)).map(
    (check) => resultOf(check).state,
  );

describe('checks of answers', () => {
  it('pass when all answers are complete', () => {
    expect(states(true, answer('complete'), answer('continued', 2_000))).toEqual(['pass', 'pass', 'pass']);
  });

  it('fail when an answer is interrupted, wrong, or silent', () => {
    expect(states(true, answer('interrupted'))).toEqual(['fail', 'skip', 'pass']);
    expect(states(true, answer('wrong'))).toEqual(['pass', 'fail', 'pass']);
    expect(states(true, answer('complete', 3_001))).toEqual(['pass', 'skip', 'fail']);
  });

  it('leave interrupted answers to the check of failed requests when there is no relay', () => {
    expect(states(false, answer('interrupted', 5_000))).toEqual(['skip', 'skip', 'skip']);
  });

  it('show where the text of a real model continued', () => {
    const continued = { ...answer('continued', 1_800), excerpt: 'in the mid|dle' };
    expect(describeAnswer(continued)).toBe('an answer continued on another engine at the bar: "in the mid|dle"');
    const findings = answerFindings({ relay: true, tokensPerSecond: null, answers: [continued] }, 0);
    expect(findings).toMatchObject({ 'answers-correct': null, 'answers-flow': null });
  });

  it('print the number of answers by result', () => {
    const answers = [answer('complete'), answer('continued', 1_800), answer('interrupted')];
    expect(answersText({ relay: true, tokensPerSecond: 20, answers })).toContain(
      '1 complete, 1 continued, 1 interrupted, 0 wrong; longest silence 1.8 s',
    );
  });
});
