import { expect, it } from 'vitest';
import type { Outcome } from '../../cloud/calls.ts';
import { Host, type OpenCall } from './host.ts';

const accept = ({ call }: OpenCall): Outcome | null => (call.op === 'tagNode' ? { ok: true, value: null } : null);

/** Reports new figures in each interval between tags, 32 times, and returns the values of the tag. */
function written(figures: (count: number) => string): readonly unknown[] {
  const host = new Host();
  host.serve();
  host.pass(5_000, accept);
  for (let count = 1; count <= 32; count++) {
    host.step({ type: 'workload', name: 'api', status: { health: 'healthy', inFlight: 0, answers: figures(count) } });
    host.pass(host.state.timings.tagIntervalMs + 100, accept);
  }
  host.step({ type: 'workload', name: 'api', status: { health: 'healthy', inFlight: 0 } });
  host.pass(1_000, accept);
  return host.tagValues('synkti:answers');
}

it('writes the figures of an answer relay into a tag in every 15th interval, because each change can cost money', () => {
  expect(written((count) => `${count} 0 0 0 0`)).toEqual(['1 0 0 0 0', '16 0 0 0 0', '31 0 0 0 0', '']);
});

it.each([' 0 0 unlisted', ' 40 30'])('writes the news "%s" of affinity in the fifth interval', (news) => {
  const values = written((count) => `${count} 0 0 0 0${count > 1 ? news : ''}`);
  expect(values).toEqual(['1 0 0 0 0', `6 0 0 0 0${news}`, `21 0 0 0 0${news}`, '']);
});

it('writes them in every fifth interval while responses are interrupted', () => {
  expect(written((count) => `99 ${count} 0 0 0`)).toHaveLength(8);
});
