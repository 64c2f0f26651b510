import { closeSync, openSync, readSync } from 'node:fs';
import { resolve } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { durationMs } from '@synkti/core/text/values';
import { type Flags, firstGiven, optionOf, readFlag } from '../flags.ts';
import { findProgram } from '../service/workload.ts';

/** Validated settings for a rehearsal with a language model. */
export interface LlmSettings {
  /** Number of answers at the same time. */
  readonly streams: number;
  readonly shortestMs: number;
  readonly longestMs: number;
  /** False: clients connect directly to the load balancer of the engines. */
  readonly relay: boolean;
  /** Program and model of the engines. Null: an engine with generated text. */
  readonly llama: readonly [server: string, model: string] | null;
}

/** Tokens per second of each answer. */
export const TOKEN_RATE = 20;
/** The first bytes of a model file. */
const MAGIC = 'GGUF';

/** Returns null without `--llm`. @throws UserError */
export function readLlm(flags: Flags, others: Readonly<Record<string, unknown>>): LlmSettings | null {
  if (flags.llm === undefined) {
    const lonely = firstGiven(flags, ['noRelay', 'answerLength', 'model']);
    if (lonely !== undefined) throw new UserError(`${optionOf(lonely)} needs --llm.`);
    return null;
  }
  const other = Object.entries(others).find(([, value]) => value !== undefined && value !== null);
  if (other !== undefined) throw new UserError(`Cannot combine --llm and ${other[0]}. Remove one of them.`);
  const text = readFlag(flags, 'answerLength');
  const [shortestMs = null, longestMs = shortestMs, ...more] = text.split('-').map(durationMs);
  if (shortestMs === null || longestMs === null || more.length > 0 || shortestMs < 1_000 || longestMs < shortestMs) {
    throw new UserError(`Invalid --answer-length "${text}". Use one or two durations of at least 1s, such as 5s-40s.`);
  }
  return {
    streams: readFlag(flags, 'llm'),
    shortestMs,
    longestMs,
    relay: flags.noRelay !== true,
    llama: flags.model === undefined ? null : readModel(flags.model),
  };
}

/** @throws UserError */
function readModel(path: string): readonly [server: string, model: string] {
  let start = '';
  try {
    const file = openSync(path, 'r');
    const bytes = Buffer.alloc(MAGIC.length);
    readSync(file, bytes);
    closeSync(file);
    start = bytes.toString('latin1');
  } catch (error) {
    throw new UserError(`Cannot read --model ${path}: ${messageOf(error)}.`);
  }
  if (start !== MAGIC) throw new UserError(`--model ${path} is not a model in the GGUF format.`);
  return [findProgram('llama-server', '--model'), resolve(path)];
}
