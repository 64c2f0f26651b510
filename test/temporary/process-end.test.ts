/** The exit handlers of the process. A listener of the test prevents the exit. */

import { eventually } from '@synkti/emulator/test/eventually';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { exitHandlers, type Held } from '../../lib/temporary/process-end.ts';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
const mine = (): void => {};
let others: readonly NodeJS.SignalsListener[][] = [];
let before: readonly number[];
let deleteOnExit: ReturnType<typeof exitHandlers>;
const counts = (): readonly number[] => [...SIGNALS, 'beforeExit'].map((name) => process.listenerCount(name));

beforeEach(() => {
  others = SIGNALS.map((signal) => process.listeners(signal) as NodeJS.SignalsListener[]);
  for (const signal of SIGNALS) process.removeAllListeners(signal).on(signal, mine);
  before = counts();
  deleteOnExit = exitHandlers();
});

afterEach(() => {
  for (const [i, signal] of SIGNALS.entries()) {
    process.off(signal, mine);
    for (const other of others[i] ?? []) process.on(signal, other);
  }
});

interface Fake extends Held {
  readonly lines: string[];
  backs: number;
  finish: () => void;
}

function fake(fails = false): Fake {
  let finish = (): void => {};
  const finished = new Promise<void>((resolve, reject) => {
    finish = () => (fails ? reject(new Error('The stack is left.')) : resolve());
  });
  finished.catch(() => {});
  const lines: string[] = [];
  return {
    lines,
    backs: 0,
    finish,
    say: (line) => lines.push(line),
    deleteCluster(this: Fake) {
      this.backs += 1;
      return finished;
    },
  };
}

it('has no listeners while no cluster exists', () => {
  const [one, two] = [fake(), fake()];
  const letGo = deleteOnExit(one);
  const letGoToo = deleteOnExit(two);
  expect(counts()).toEqual(before.map((count) => count + 1));
  letGo();
  letGo();
  expect(counts()).toEqual(before.map((count) => count + 1));
  letGoToo();
  expect(counts()).toEqual(before);
});

it('deletes all clusters at the same time after a signal, then removes its listeners', async () => {
  const [one, two] = [fake(), fake()];
  deleteOnExit(one);
  deleteOnExit(two);
  process.emit('SIGTERM', 'SIGTERM');
  expect([one.backs, two.backs]).toEqual([1, 1]);
  expect(one.lines).toEqual([
    'SIGTERM: deleting the cluster; press Ctrl-C or send SIGTERM again to exit without waiting',
  ]);
  expect(counts()).not.toEqual(before);
  one.finish();
  two.finish();
  await eventually('the listeners are removed', () => counts().every((count, i) => count === before[i]));
});

it('exits immediately after a second signal', () => {
  const one = fake();
  deleteOnExit(one);
  process.emit('SIGINT', 'SIGINT');
  process.emit('SIGINT', 'SIGINT');
  expect(one.backs).toBe(1);
  expect(counts()).toEqual(before);
});

it('emits a process warning when a deletion fails', async () => {
  const warnings: string[] = [];
  const listen = (warning: Error): void => {
    if (warning.name === 'SynktiWarning') warnings.push(warning.message);
  };
  process.on('warning', listen);
  const one = fake(true);
  deleteOnExit(one);
  process.emit('SIGTERM', 'SIGTERM');
  one.finish();
  await eventually('the warning is emitted', () => warnings.length > 0);
  process.off('warning', listen);
  expect(warnings).toEqual(['The stack is left.']);
});

it('deletes all clusters on a normal exit', async () => {
  const one = fake();
  deleteOnExit(one);
  process.emit('beforeExit', 0);
  expect(one.backs).toBe(1);
  one.finish();
  await eventually('the listeners are removed', () => counts().every((count, i) => count === before[i]));
});
