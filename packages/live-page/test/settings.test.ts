import type { Flags } from '@synkti/rehearsal';
import { readSettings } from '@synkti/rehearsal/test/internals';
import { describe, expect, it } from 'vitest';

const read = (change: Flags) =>
  readSettings(
    { seed: 'test', ...change },
    {
      exampleService: '/example/service.mjs',
      exampleTask: '/example/chain.mjs',
      exampleEngine: '/example/engine.mjs',
      isolate: '',
    },
  );

describe('--ui', () => {
  it('runs the script while the page is open', async () => {
    const [plain, shown] = [await read({}), await read({ ui: true })];
    expect([plain.ui, shown.ui]).toEqual([false, true]);
    expect(shown.scenario).toEqual(plain.scenario);
  });

  it('has no default script with --keep, but runs the faults from the flags', async () => {
    expect((await read({ ui: true, keep: true })).scenario.acts).toEqual([]);
    expect((await read({ keep: true })).scenario.acts.length).toBeGreaterThan(0);
    const asked = await read({ ui: true, keep: true, interrupt: ['1@2s'] });
    expect(asked.scenario.acts).toHaveLength(1);
  });
});
