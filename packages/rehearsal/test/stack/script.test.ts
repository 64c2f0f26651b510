import { describe, expect, it } from 'vitest';
import type { Flags } from '../../src/flags.ts';
import { locationOf } from '../../src/pools.ts';
import { describeAction } from '../../src/scenario/plan.ts';
import { readScript } from '../../src/scenario/script.ts';

const read = (flags: Flags) => readScript(flags, { ...locationOf([]), nodes: 6, announced: true });

describe('stack script', () => {
  it('suspends an agent and interrupts its node two seconds later', () => {
    expect(read({ killAgent: ['2@10s'] })).toEqual([
      { atMs: 10_000, act: { type: 'kill-agent', slots: [2] } },
      { atMs: 12_000, act: { type: 'interrupt', slots: [2], announced: true } },
    ]);
    expect(read({ killAllAgents: ['@5s'] }).map(({ act }) => act.type)).toEqual(['kill-agent', 'interrupt']);
  });

  it('sorts races, updates, changes of the size, and the deletion by time', () => {
    const acts = read({ race: ['1@5s'], update: ['@20s'], scale: ['9@10s', '4@30s'], delete: ['@40s'] });
    expect(acts.map(({ atMs, act }) => [atMs, act.type])).toEqual([
      [5_000, 'race'],
      [10_000, 'scale'],
      [20_000, 'update'],
      [30_000, 'scale'],
      [40_000, 'delete'],
    ]);
    for (const { act } of acts) expect(describeAction(act)).not.toBe('');
  });

  it('includes slots that --scale adds', () => {
    expect(() => read({ race: ['8@5s'] })).toThrow('Use numbers from 0 to 5');
    expect(read({ race: ['8@15s'], scale: ['9@10s'] })).toHaveLength(2);
  });

  it.each([
    [{ killAgent: ['2'] }, 'Invalid --kill-agent "2"'],
    [{ killAllAgents: ['10s'] }, 'Invalid --kill-all-agents "10s". Use this form: --kill-all-agents @10s'],
    [{ update: ['@soon'] }, '--update'],
    [{ scale: ['0@10s'] }, 'Invalid --scale "0@10s". Use 1 to 64 nodes'],
    [{ scale: ['many@10s'] }, '--scale "many@10s"'],
    [{ delete: ['@1s', '@2s'] }, 'Cannot use --delete more than once'],
  ])('rejects %j', (flags, problem) => {
    expect(() => read(flags)).toThrow(problem);
  });

  it('reads shortages with a start and an end', () => {
    const acts = read({ noCapacity: ['spot@10s+20s', 'b'] });
    expect(acts).toEqual([
      { atMs: 10_000, act: { type: 'shortage', pool: { capacityType: 'spot' }, name: 'spot', nodes: 0 } },
      { atMs: 30_000, act: { type: 'shortage', pool: { capacityType: 'spot' }, name: 'spot', nodes: null } },
    ]);
    expect(() => read({ noCapacity: ['spot@10s'] })).toThrow('Use this form: --no-capacity spot@10s+20s');
    expect(() => read({ noCapacity: ['gold@10s+2s'] })).toThrow('Invalid --no-capacity "gold"');
  });
});
