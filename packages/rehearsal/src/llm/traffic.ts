import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Traffic } from '@synkti/client/checks';
import { seededRng } from '@synkti/core/rng';
import { MACHINE_MARK, RUN_MARKER } from '@synkti/emulator';
import type { RunningTraffic } from '../service/traffic.ts';
import { SLOW_MS } from '../timings.ts';
import { type RunningAnswer, streamAnswer } from './client.ts';
import type { AnswerFact, AnswerFacts } from './facts.ts';
import { type LlmSettings, TOKEN_RATE } from './settings.ts';

export interface LlmTraffic extends RunningTraffic {
  facts(): AnswerFacts;
  /** Closes the answers in progress. */
  cancel(): void;
}

interface LlmTrafficOptions extends LlmSettings {
  readonly url: string;
  readonly seed: string;
  /** Called with each answer that was continued or interrupted. */
  readonly onIncident: (answer: AnswerFact) => void;
}

/** Questions for a real model. */
const TOPICS = ['the history of Paris', 'the Moon', 'a good book', 'the life of bees'];

/** Streams answers one after the other on each of several connections. */
export function startAnswers(options: LlmTrafficOptions): LlmTraffic {
  const { streams, shortestMs, longestMs } = options;
  const rng = seededRng(`${options.seed}:answers`);
  const facts: AnswerFact[] = [];
  const open = new Set<RunningAnswer>();
  let started = 0;
  let isStopping = false;
  const stream = async (isFirst: boolean): Promise<void> => {
    while (!isStopping) {
      // The first answers start in the middle, so that the answers do not end at the same time.
      const lengthMs = (shortestMs + rng.next() * (longestMs - shortestMs)) * (isFirst ? rng.next() : 1);
      isFirst = false;
      const tokens = Math.max(1, Math.round((lengthMs / 1_000) * TOKEN_RATE));
      const isGenerated = options.llama === null;
      const question = isGenerated ? `question ${started}` : `Describe ${TOPICS[started % TOPICS.length]}.`;
      started++;
      const answer = streamAnswer(options.url, question, tokens, isGenerated);
      open.add(answer);
      const fact = await answer.done;
      open.delete(answer);
      facts.push(fact);
      if (fact.result !== 'complete') options.onIncident(fact);
    }
  };
  const all = Array.from({ length: streams }, () => stream(true));
  const cancel = (): void => {
    isStopping = true;
    for (const answer of open) answer.cancel();
  };
  const stop = async (): Promise<Traffic> => {
    isStopping = true;
    const giveUp = setTimeout(cancel, 2 * longestMs + 60_000);
    await Promise.all(all);
    clearTimeout(giveUp);
    return trafficOf(facts);
  };
  let stopping: Promise<Traffic> | null = null;
  return {
    counts: () => ({ sent: started, failed: facts.filter(({ result }) => result === 'interrupted').length }),
    recentP99Ms: () => null,
    stop: () => {
      stopping ??= stop();
      return stopping;
    },
    cancel,
    facts: () => ({
      relay: options.relay,
      tokensPerSecond: options.llama === null ? TOKEN_RATE : null,
      answers: facts,
    }),
  };
}

function trafficOf(facts: readonly AnswerFact[]): Traffic {
  const broken = facts.filter(({ result }) => result === 'interrupted');
  const silences = facts.map(({ silenceMs }) => silenceMs).sort((a, b) => a - b);
  const percentile = (share: number): number => silences[Math.ceil(share * silences.length) - 1] ?? 0;
  return {
    sent: facts.length,
    failed: broken.length,
    interrupted: broken.length,
    slow: silences.filter((ms) => ms > SLOW_MS).length,
    slowMs: SLOW_MS,
    p50Ms: percentile(0.5),
    p99Ms: percentile(0.99),
    maxMs: percentile(1),
    // An answer can be longer than an outage, so only the time of its break counts.
    failures: broken.map(({ latestTextMs, endedMs, problem }) => ({
      startedMs: latestTextMs,
      endedMs,
      reason: `interrupted: ${problem}`,
    })),
  };
}

/** Runs the answer relay as on its own nodes, which the rehearsal does not interrupt. */
export async function startRelay(program: string, enginesUrl: string, runDir: string) {
  // If the rehearsal is killed, the emulator's watchdog ends all processes with this variable.
  const mark = `${readFileSync(join(runDir, RUN_MARKER), 'utf8').trim()}/relay`;
  const child: ChildProcess = spawn(process.execPath, [program], {
    env: { ...process.env, ENGINES_URL: enginesUrl, HOST: '127.0.0.1', PORT: '0', [MACHINE_MARK]: mark },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  const port = await new Promise<number>((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code) => reject(new Error(`The relay exited with code ${code}.`)));
    if (child.stdout === null) return;
    createInterface(child.stdout).on('line', (line) => {
      if (line.includes('"listening"')) resolve(JSON.parse(line).port);
    });
  });
  return {
    url: `http://127.0.0.1:${port}`,
    stop: async (): Promise<void> => {
      child.kill('SIGKILL');
      await exited;
    },
  };
}
