import type { LiveProcess } from '@synkti/core/stop/state';
import { expect, it } from 'vitest';
import { signalNumber } from '../../drivers/process-group.ts';
import { ProgramSignals } from '../../drivers/program-signals.ts';

const live = (pid: number, name: string, handles: LiveProcess['handles']): LiveProcess => ({
  pid,
  parent: pid - 1,
  group: 1,
  startedTicks: 0,
  name,
  isShell: false,
  isLauncher: false,
  handles,
});

it('sends the signal to the init process if it cannot reach the program', async () => {
  let tree = [live(1, 'tini', []), live(2, 'server', ['SIGTERM'])];
  const delivered: string[] = [];
  const signals = new ProgramSignals(
    {
      root: 1,
      stopSignal: 15,
      list: () => tree,
      isRunning: (member) => tree.includes(member),
      kill() {},
      async send(pid, signal) {
        if (pid !== 1) return false;
        delivered.push(String(signal));
        if (signal === 'SIGTERM') tree = [];
        return true;
      },
    },
    'service',
  );
  signals.stop(60_000);
  await signals.afterRootEnded();
  expect(delivered).toEqual(['SIGSTOP', 'SIGCONT', 'SIGTERM']);
  expect(signals.outcome).toEqual({});
});

it('reads all forms of a STOPSIGNAL', () => {
  expect(['SIGQUIT', 'quit', '3', 'SIGRTMIN+3', 'RTMAX-1', ''].map(signalNumber)).toEqual([3, 3, 3, 37, 63, 15]);
});
