/** When a task counts as idle. */
import { describe, expect, it } from 'vitest';
import {
  type Activity,
  type ActivitySample,
  idlenessOf,
  type Stage,
  withSample,
} from '../../../../tasks/worker/running/activity.ts';
import { monoMs, wallMs } from '../../../../time.ts';

const MINUTE = 60_000;

class Program {
  stage: Stage = 'program';
  nowMs = 0;
  #cpuMs = 0;
  #activity: Activity | undefined;

  /** Takes a sample every ten seconds, and returns the warning after the last one. */
  pass(minutes: number, { cpuShare = 0, ...sample }: Partial<ActivitySample> & { cpuShare?: number } = {}) {
    for (let left = Math.round(minutes * 6); left > 0; left--) {
      this.nowMs += 10_000;
      this.#cpuMs += cpuShare * 10_000;
      const whole = { hasWritten: false, cpuMs: this.#cpuMs, gpuPercents: [], ...sample };
      const at = { nowMs: monoMs(this.nowMs), wallMs: wallMs(this.nowMs) };
      this.#activity = withSample(this.#activity, this.stage, whole, at);
    }
    return this.#activity && idlenessOf(this.#activity);
  }
}

describe('a quiet task', () => {
  it('gets its warning 30 minutes after its last activity, until the next one', () => {
    const program = new Program();
    program.pass(5, { hasWritten: true });
    expect(program.pass(30 - 1 / 6)).toBeNull();
    expect(program.pass(1 / 6)).toEqual({ kind: 'quiet', sinceMs: 5 * MINUTE });
    expect(program.pass(1 / 6, { hasWritten: true })).toBeNull();
  });

  it.each([
    ['polls with 1% of a vCPU', { cpuShare: 0.01 }, 'quiet'],
    ['computes with 3% of a vCPU', { cpuShare: 0.03 }, undefined],
    ['has processes that the node cannot see', { cpuMs: null }, undefined],
    ['uses only its GPU', { gpuPercents: [1] }, undefined],
    ['has a GPU without figures', { gpuPercents: [null] }, undefined],
    ['uses nothing, and has a GPU', { gpuPercents: [0] }, 'quiet'],
  ])('that %s', (_, sample, kind) => {
    expect(new Program().pass(90, sample)?.kind).toBe(kind);
  });

  it('is not idle while the agent pauses it, and not active because of the CPU time of an image', () => {
    const program = new Program();
    program.pass(20);
    expect(program.pass(15, { isPaused: true, cpuShare: 0.5 })).toBeNull();
    expect(program.pass(9)).toBeNull();
    expect(program.pass(2)?.kind).toBe('quiet');
  });

  it('is not idle while the machine sleeps', () => {
    const program = new Program();
    program.pass(20);
    program.nowMs += 600 * MINUTE;
    expect(program.pass(9)).toBeNull();
    expect(program.pass(2)?.kind).toBe('quiet');
  });

  it('starts afresh after its setup', () => {
    const program = new Program();
    program.stage = 'setup';
    expect(program.pass(31)?.kind).toBe('setup');
    program.stage = 'program';
    expect(program.pass(29)).toBeNull();
  });
});

describe('the GPUs of a busy task', () => {
  it('count one by one', () => {
    const program = new Program();
    program.pass(10, { cpuShare: 1, gpuPercents: [90, 90, 0, null] });
    expect(program.pass(21, { cpuShare: 1, gpuPercents: [90, 0, 0, null] })).toMatchObject({ idleGpus: 1, gpus: 4 });
    expect(program.pass(10, { cpuShare: 1, gpuPercents: [90, 0, 0, null] })).toEqual({
      kind: 'gpu',
      sinceMs: 10 * MINUTE,
      idleGpus: 2,
      gpus: 4,
    });
    expect(program.pass(1 / 6, { cpuShare: 1, gpuPercents: [90, 5, 5, null] })).toBeNull();
  });

  it('are not idle while the driver reports nothing', () => {
    const program = new Program();
    program.pass(20, { cpuShare: 1, gpuPercents: [0] });
    expect(program.pass(60, { cpuShare: 1, gpuPercents: [null] })).toBeNull();
    expect(program.pass(11, { cpuShare: 1, gpuPercents: [0] })?.kind).toBe('gpu');
  });
});

describe('a busy task', () => {
  const BUSY = { cpuShare: 1, gpuPercents: [100] };

  /** Returns a program that has printed this often, with these minutes before each time. */
  function printed(times: number, gapMinutes: number, stage: Stage = 'program'): Program {
    const program = Object.assign(new Program(), { stage });
    for (let left = times; left > 0; left--) {
      program.pass(gapMinutes - 1 / 6, BUSY);
      program.pass(1 / 6, { ...BUSY, hasWritten: true });
    }
    return program;
  }

  it.each([
    [6, 1, 30],
    [5, 4, 40],
  ])('that has printed %i times, every %i minutes, gets a warning after %i more', (times, gap, minutes) => {
    const program = printed(times, gap);
    expect(program.pass(minutes - 1 / 6, BUSY)).toBeNull();
    expect(program.pass(1 / 6, BUSY)).toEqual({ kind: 'silent', sinceMs: times * gap * MINUTE });
    expect(program.pass(1 / 6, { ...BUSY, hasWritten: true })).toBeNull();
    // The long gap is now part of its rhythm.
    expect(program.pass(5 * minutes, BUSY)).toBeNull();
  });

  it.each([
    ['has printed only as it started', printed(24, 1 / 6)],
    ['has printed only four times', printed(4, 2)],
    ['is a setup that compiles', printed(20, 1, 'setup')],
  ])('that %s gets no warning', (_, program) => {
    expect(program.pass(600, BUSY)).toBeNull();
  });

  it('does not count a pause', () => {
    const program = printed(10, 1);
    program.pass(11, { ...BUSY, isPaused: true });
    expect(program.pass(29, BUSY)).toBeNull();
    expect(program.pass(1, BUSY)?.kind).toBe('silent');
  });

  it('gets only one warning if it goes quiet soon after its last output', () => {
    const program = printed(10, 1);
    program.pass(2, BUSY);
    expect(program.pass(29, { gpuPercents: [0] })).toBeNull();
    expect(program.pass(2, { gpuPercents: [0] })?.kind).toBe('quiet');
  });
});
