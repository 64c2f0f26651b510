/** Stops random process trees in virtual time. Their processes react to signals as those of Linux do. */

import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type LiveProcess, type StopEffect, type StopEvent, StopState } from '../../stop/state.ts';
import { isStopOver, stepStop, wasInterrupted } from '../../stop/stop.ts';

const NEVER = Number.POSITIVE_INFINITY;
const KINDS = ['shell', 'trap', 'launcher', 'saver', 'plain', 'stubborn', 'runner'] as const;
type Kind = (typeof KINDS)[number];

interface Fake extends LiveProcess {
  readonly kind: Kind;
  /** How long its handler needs. */
  readonly saveMs: number;
  isPaused: boolean;
  hasPendingStop: boolean;
  exitMs: number;
  readonly signals: string[];
}

const nodes = fc.array(
  fc.record({ kind: fc.constantFrom(...KINDS), parent: fc.nat(), saveMs: fc.integer({ min: 0, max: 900 }) }),
  { minLength: 1, maxLength: 12 },
);
type Nodes = readonly { kind: Kind; parent: number; saveMs: number }[];

class Machine {
  nowMs = 0;
  killedMs = NEVER;
  /** The processes that SIGKILL ended. */
  killed: Fake[] = [];
  readonly all: Fake[];
  readonly state: StopState;
  readonly #queue: Exclude<StopEffect, { type: 'kill' }>[] = [];
  #responseMs = NEVER;
  dump = { ms: 0, isComplete: false };
  delayMs = 0;

  constructor(tree: Nodes, kind: 'task' | 'service' = 'task') {
    this.all = tree.map((node, index) => ({
      ...node,
      pid: index + 1,
      parent: index === 0 ? 0 : (node.parent % index) + 1,
      group: 1,
      startedTicks: 0,
      name: node.kind,
      isShell: node.kind === 'shell' || node.kind === 'trap',
      isLauncher: node.kind === 'launcher',
      hasTrap: node.kind === 'trap',
      isRunner: node.kind === 'runner',
      hasOtherUse: node.kind === 'runner',
      handles: /saver|runner/.test(node.kind)
        ? ['SIGUSR1', 'SIGTERM']
        : /shell|plain/.test(node.kind)
          ? []
          : ['SIGTERM'],
      isPaused: false,
      hasPendingStop: false,
      exitMs: NEVER,
      signals: [],
    }));
    this.state = new StopState({ root: 1, kind, endsWithRoot: false, stopSignal: { number: 15, name: 'SIGTERM' } });
  }

  get living(): Fake[] {
    return this.all.filter(({ exitMs }) => exitMs > this.nowMs);
  }

  step(event: StopEvent): void {
    const { nowMs, living } = this;
    const seen = {
      nowMs,
      list: () => living,
      isRunning: (one: LiveProcess) => living.includes(one as Fake),
      isActive: (pid: number) => living.some((one) => one.pid === pid && !one.isPaused),
      discardsStopSignal: () => false,
    };
    for (const effect of stepStop(this.state, event, seen)) {
      if (effect.type !== 'kill') this.#queue.push(effect);
      else {
        expect(this.killedMs).toBe(NEVER);
        [this.killedMs, this.killed] = [nowMs, living];
        for (const one of living) one.exitMs = nowMs;
      }
    }
    const [next] = this.#queue;
    if (next !== undefined && this.#responseMs === NEVER) {
      this.#responseMs = nowMs + (next.type === 'dump' ? this.dump.ms : this.delayMs);
    }
  }

  /** Runs until the stop is over, or nothing happens any more before this time. */
  run(untilMs = NEVER): void {
    for (let steps = 0; !isStopOver(this.state); steps++) {
      if (steps > 20_000) throw new Error('The stop does not end.');
      const rootEndMs = this.state.hasRootEnded ? NEVER : (this.all[0]?.exitMs ?? 0);
      const nextMs = Math.min(rootEndMs, this.#responseMs, this.state.wakeMs);
      if (nextMs >= untilMs) break;
      this.nowMs = Math.max(this.nowMs, nextMs);
      const effect = nextMs === this.#responseMs ? this.#queue.shift() : undefined;
      if (effect !== undefined) this.#responseMs = NEVER;
      this.step(effect ? this.#respond(effect) : { type: nextMs === rootEndMs ? 'root-ended' : 'tick' });
    }
    if (untilMs !== NEVER) this.nowMs = untilMs;
  }

  #respond(effect: Exclude<StopEffect, { type: 'kill' }>): StopEvent {
    if (effect.type === 'dump') return { type: 'dumped', isComplete: this.dump.isComplete };
    if (effect.type === 'read-exit') return { type: 'exit-read', pid: effect.pid, status: { code: 0, signal: null } };
    const sent = effect.deliveries.map(({ pid, signal }) => this.#deliver(pid, String(signal)));
    return { type: 'signaled', purpose: effect.purpose, isDelivered: sent.includes(true) };
  }

  #deliver(pid: number, signal: string): boolean {
    const one = this.living.find((process) => process.pid === pid);
    if (one === undefined) return false;
    one.signals.push(signal);
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') one.isPaused = signal === 'SIGSTOP';
    if (signal === 'SIGTERM') one.hasPendingStop = true;
    // A paused process acts on its signals only when it continues.
    if (one.hasPendingStop && !one.isPaused && one.kind !== 'stubborn') {
      one.exitMs = Math.min(one.exitMs, this.nowMs + (one.handles.length === 0 ? 0 : one.saveMs));
    }
    return true;
  }
}

const check = (property: Parameters<typeof fc.assert>[0]): void =>
  void fc.assert(property, { numRuns: runs(150, 3_000) });
const kinds = fc.constantFrom('task', 'service');
const delays = fc.constantFrom(0, 1, 120);

describe('a stop of a random process tree', () => {
  it('ends all processes by its earliest deadline', () => {
    const times = fc.integer({ min: 1, max: 5_000 });
    check(
      fc.property(nodes, kinds, delays, times, times, fc.boolean(), (tree, kind, delayMs, first, second, notifies) => {
        const machine = Object.assign(new Machine(tree, kind), { delayMs });
        if (notifies) machine.step({ type: 'notify' });
        machine.step({ type: 'stop', timeoutMs: first });
        machine.step({ type: 'stop', timeoutMs: second });
        machine.run();
        expect(isStopOver(machine.state)).toBe(true);
        expect(machine.killedMs).toBeLessThanOrEqual(Math.min(first, second));
        expect(machine.living).toEqual([]);
      }),
    );
  });

  it('lets the programs with a handler save, and does not wait for its timeout', () => {
    const friendly = nodes.filter((tree) => tree.every(({ kind }) => kind !== 'stubborn'));
    check(
      fc.property(friendly, kinds, delays, fc.boolean(), (tree, kind, delayMs, notifies) => {
        const machine = Object.assign(new Machine(tree, kind), { delayMs });
        if (notifies) machine.step({ type: 'notify' });
        machine.run(300);
        machine.step({ type: 'stop', timeoutMs: 100_000 });
        machine.run();
        expect(machine.state.isTimedOut).toBe(false);
        for (const { kind, signals, isPaused } of machine.all) {
          expect(signals.filter((signal) => signal === 'SIGTERM').length).toBeLessThanOrEqual(1);
          // SIGUSR1 would end any other process, or mean something else to it.
          if (kind !== 'saver') expect(signals).not.toContain('SIGUSR1');
          if (signals.includes('SIGTERM')) expect(isPaused).toBe(false);
        }
        expect(machine.killed.filter(({ kind }) => kind === 'saver')).toEqual([]);
      }),
    );
  });

  it('sends no signal before or after a complete dump', () => {
    check(
      fc.property(nodes, fc.nat(4_000), (tree, ms) => {
        const machine = Object.assign(new Machine(tree), { dump: { ms, isComplete: true } });
        machine.step({ type: 'stop', timeoutMs: 5_000, dumps: true });
        machine.step({ type: 'notify' });
        machine.step({ type: 'stop', timeoutMs: 6_000 });
        machine.run();
        expect([machine.killedMs, wasInterrupted(machine.state)]).toEqual([ms, true]);
        expect(machine.all.flatMap(({ signals }) => signals)).toEqual([]);
      }),
    );
  });

  it('sends the signals of an ordinary stop after a failed dump', () => {
    check(
      fc.property(nodes, (tree) => {
        const [dumped, ordinary] = [true, false].map((dumps) => {
          const machine = Object.assign(new Machine(tree), { dump: { ms: 700, isComplete: false } });
          machine.step({ type: 'stop', timeoutMs: 12_000, dumps });
          machine.run();
          return machine.all.map(({ signals }) => signals);
        });
        expect(dumped).toEqual(ordinary);
      }),
    );
  });
});

const SCRIPT: Nodes = [
  { kind: 'shell', parent: 0, saveMs: 0 },
  { kind: 'saver', parent: 0, saveMs: 400 },
];

it('kills the processes at the deadline if their dump takes longer', () => {
  const machine = Object.assign(new Machine(SCRIPT), { dump: { ms: 9_000, isComplete: true } });
  machine.step({ type: 'stop', timeoutMs: 2_000, dumps: true });
  machine.run();
  expect([machine.killedMs, machine.state.outcome.killed?.cause]).toEqual([2_000, 'timeout']);
});

it('does not dump a shell that a notification has paused', () => {
  const machine = Object.assign(new Machine(SCRIPT), { dump: { ms: 0, isComplete: true } });
  machine.step({ type: 'notify' });
  machine.step({ type: 'stop', timeoutMs: 2_000, dumps: true });
  machine.run();
  expect(machine.all.map(({ signals }) => signals)).toEqual([['SIGSTOP'], ['SIGUSR1', 'SIGTERM']]);
});

it('ends a paused shell once its notified program has exited', () => {
  const machine = new Machine(SCRIPT);
  machine.step({ type: 'notify' });
  Object.assign(machine.all[1] ?? {}, { exitMs: 1_000 });
  machine.run();
  expect([machine.killedMs, wasInterrupted(machine.state)]).toEqual([1_000, true]);
});
