import { describe, expect, it } from 'vitest';
import type { Flags } from '../../src/flags.ts';
import { comparisonText, outcomeOf } from '../../src/report/compare.ts';
import { nextStepText } from '../../src/report/next-step.ts';
import { openingText } from '../../src/report/opening.ts';
import { ignoringNotices, readSettings } from '../../src/settings.ts';
import { CALM, goodEvents, silentEvents, timelineOf } from '../story.ts';

const PROGRAMS = { exampleService: '/s.mjs', exampleTask: '/t.mjs', exampleEngine: '/e.mjs', isolate: '/i.mjs' };
const read = (flags: Flags) => readSettings({ seed: '7', ...flags }, PROGRAMS);

describe('--compare', () => {
  it('keeps the interruptions of the scenario, and leaves out the recommendations', async () => {
    const settings = await read({ compare: true });
    const { acts } = settings.scenario;
    expect(acts.map(({ act }) => act.type)).toContain('rebalance');
    expect(ignoringNotices(settings).scenario.acts).toEqual(acts.filter(({ act }) => act.type === 'interrupt'));
  });

  it.each([
    [{ kill: ['1@1s'] }, 'needs an interruption with a notice'],
    [{ keep: true }, 'Cannot combine --compare and --keep'],
  ])('refuses %j', (flags, message) => expect(read({ compare: true, ...flags })).rejects.toThrow(message));

  it('shows both results', () => {
    const ignoring = outcomeOf(timelineOf(silentEvents(), { traffic: { ...CALM, failed: 41 } }));
    const text = comparisonText({ reacting: outcomeOf(timelineOf(goodEvents())), ignoring });
    expect(text).toMatch(
      /^Nodes lost +1 +1\nFailed requests +0 of 1000 +41 of 1000\nThe second cluster does not react/m,
    );
  });
});

it('says at the start what will happen, and how long it takes', async () => {
  const text = openingText(await read({ interrupt: ['0,1@5s'], kill: ['2@9s'] })).replaceAll('\n', ' ');
  expect(text).toContain('6 nodes, sends 50 requests per second, interrupts 2 nodes, and lets 1 node fail.');
  expect(text).toContain('It takes about 50 s. Times are shortened, and a notice lasts 20 s instead of 120 s.');
  expect(openingText(await read({ realTime: true })).replaceAll('\n', ' ')).toContain(
    'minutes. It uses the times of AWS.',
  );
});

it.each([
  [{ nodes: '3' }, true, '  synkti rehearse --nodes 3 --compare'],
  [{ compare: true }, true, '  synkti rehearse --workload "node server.js" --health /health'],
  [
    { partition: ['0|1@1s+1s'] },
    false,
    "  synkti rehearse --partition '0|1@1s+1s' --seed 7 --verbose --keep-logs rehearsal-logs",
  ],
  [{ env: ['KEY=secret'] }, true, '  the same command with --compare'],
])('suggests the next command after %j', async (flags, passed, command) => {
  expect(nextStepText(flags, await read(flags), passed, true).split('\n')[1]).toBe(command);
});

it('names the flag to leave out if it does not show the next command', async () => {
  const flags = { notice: '20s', env: ['A=b'] };
  const settings = await read(flags);
  const stack = { imagesNotRun: [] } as unknown as typeof settings.stack;
  const next = (given: Flags) => nextStepText(given, { ...settings, stack }, true, true).split('\n')[1];
  expect(next(flags)).toBe('  the same command with --real-time and without --notice');
  expect(next({ env: flags.env })).toBe('  the same command with --real-time');
});
