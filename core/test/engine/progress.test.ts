import { describe, expect, it } from 'vitest';
import { judgeEngine, NO_PROGRESS, readEngineSample, stepLimitMs } from '../../engine/progress.ts';

const LIMIT_MS = 120_000;
const CHECK_MS = 5_000;
const HOUR_MS = 3_600_000;

/** A model of vLLM, whose metrics change only at the end of a step. */
interface Engine {
  /** The requests of clients, which never end. */
  readonly requests: number;
  readonly stepMs: number;
  readonly hangsAtMs?: number;
  /** What the steps for those requests change in the metrics. */
  readonly shows?: 'tokens' | 'cache' | 'nothing';
  /** A full engine queues probes, and a server with an unknown key refuses them. */
  readonly probes?: 'answered' | 'queued' | 'refused';
  readonly isAsleep?: boolean;
}

/** Returns when the engine first counts as hung within an hour, and how many probes it got. */
function watch({ requests, stepMs, hangsAtMs = HOUR_MS, shows = 'tokens', probes = 'answered', isAsleep }: Engine) {
  let [progress, steps, tokens, open, queued, sent, rejections] = [NO_PROGRESS, 0, 0, 0, 0, 0, 0];
  let hungAtMs: number | null = null;
  for (let nowMs = CHECK_MS; nowMs < HOUR_MS; nowMs += CHECK_MS) {
    if (nowMs < hangsAtMs && nowMs % stepMs === 0 && !isAsleep) {
      if (requests > 0) steps++;
      if (probes === 'answered') [tokens, open] = [tokens + open, 0];
      queued = open;
    }
    const page = `vllm:num_requests_running{engine="0"} ${requests}.0
vllm:num_requests_waiting{engine="0"} ${queued}.0
vllm:engine_sleep_state{engine="0",sleep_state="awake"} ${isAsleep ? 0 : 1}.0
vllm:kv_cache_usage_perc{engine="0"} ${shows === 'cache' ? steps / 1e9 : 0}
vllm:generation_tokens_total{engine="0"} ${tokens + (shows === 'tokens' ? steps : 0)}.0
vllm:admission_rejections_total{reason="full"} ${rejections++}.0`;
    const sample = readEngineSample(page);
    if (sample === null) throw new Error('The page has no sample.');
    const verdict = judgeEngine(progress, sample, open > 0, LIMIT_MS, nowMs);
    progress = verdict.progress;
    if (verdict.needsProbe) sent++;
    if (verdict.needsProbe && probes !== 'refused') open++;
    if (verdict.isHung) hungAtMs ??= nowMs;
    else expect(hungAtMs, 'The verdict stands while nothing changes.').toBeNull();
  }
  return { hungAtMs, sent };
}

describe('an engine that works is never hung', () => {
  it.each<[string, Engine]>([
    ['idle', { requests: 0, stepMs: 5_000 }],
    ['idle, with an unknown key', { requests: 0, stepMs: 5_000, probes: 'refused' }],
    ['with a queue that never ends', { requests: 500, stepMs: 5_000, probes: 'queued' }],
    ['with a long prompt', { requests: 1, stepMs: 5_000, shows: 'cache', probes: 'queued' }],
    ['with a long prompt that fills no cache', { requests: 1, stepMs: 5_000, shows: 'nothing', probes: 'queued' }],
    ['with slow steps that fill no cache', { requests: 1, stepMs: 115_000, shows: 'nothing', probes: 'queued' }],
    ['asleep', { requests: 3, stepMs: 5_000, isAsleep: true }],
  ])('%s', (_, engine) => expect(watch(engine).hungAtMs).toBeNull());

  it('and gets no probe while it generates', () => expect(watch({ requests: 1, stepMs: 5_000 }).sent).toBe(0));

  it('and gets few while it is idle', () => {
    expect(watch({ requests: 0, stepMs: 5_000 }).sent).toBeLessThanOrEqual(HOUR_MS / 20_000);
  });
});

describe('an engine that stops is hung after the limit', () => {
  it.each<[string, Engine]>([
    ['with requests', { requests: 4, stepMs: 5_000 }],
    ['with requests and an unknown key', { requests: 4, stepMs: 5_000, probes: 'refused' }],
    ['while its metrics say that it is idle', { requests: 0, stepMs: 5_000 }],
  ])('%s', (_, engine) => {
    const { hungAtMs, sent } = watch({ ...engine, hangsAtMs: 60_000 });
    expect(hungAtMs).toBeGreaterThanOrEqual(60_000 + LIMIT_MS - CHECK_MS);
    expect(hungAtMs).toBeLessThanOrEqual(60_000 + LIMIT_MS + 25_000);
    expect(sent).toBeLessThan(10);
  });
});

it('reads no sample from another server', () => {
  expect(readEngineSample('sglang:num_running_reqs 3\nhttp_requests_total 7\n')).toBeNull();
});

it('gives a step more time on CPUs, and the time that vLLM is told', () => {
  const told = { VLLM_EXECUTE_MODEL_TIMEOUT_SECONDS: '900' };
  const invalid = { VLLM_EXECUTE_MODEL_TIMEOUT_SECONDS: 'long' };
  const limits = [stepLimitMs({}, false), stepLimitMs({}, true), stepLimitMs(told, true), stepLimitMs(invalid, false)];
  expect(limits).toEqual([120_000, 600_000, 900_000, 120_000]);
});
