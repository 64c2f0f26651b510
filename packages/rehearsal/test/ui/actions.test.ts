import { idOf, view } from '@synkti/client/test/scene';
import type { OpsNode } from '@synkti/client/view';
import { rehearsedNode as node } from '@synkti/live-page/test/made-up';
import { describe, expect, it } from 'vitest';
import type { Action } from '../../src/scenario/plan.ts';
import { PageActions, Refusal } from '../../src/ui/actions.ts';

function ground(nodes: readonly OpsNode[], closed: string | null = null) {
  const played: Action[] = [];
  const hung: string[] = [];
  let ended = false;
  const acts = new PageActions({
    look: () => view(nodes, {}, { desired: nodes.length }),
    zones: ['us-east-1a', 'us-east-1b'],
    play: (act) => void played.push(act),
    hang: ({ node }) => hung.push(node.instanceId) > 0,
    end: () => {
      ended = true;
    },
    closed: () => closed,
  });
  return { acts, played, hung, ended: () => ended };
}
const nodes = (n: number): OpsNode[] => Array.from({ length: n }, (_, slot) => node(slot));

describe('actions from the page', () => {
  it('are the same as in a script', () => {
    const { acts, played, hung } = ground(nodes(4));
    acts.perform({ act: 'interrupt', node: idOf(1) });
    acts.perform({ act: 'kill', node: idOf(2) });
    acts.perform({ act: 'hang', node: idOf(3) });
    acts.perform({ act: 'reclaim-zone', zone: 'us-east-1b' });
    expect([...acts.reclaimed]).toEqual(['us-east-1b']);
    acts.perform({ act: 'give-back', zone: 'us-east-1b' });
    expect(played).toEqual([
      { type: 'interrupt', slots: [1], announced: true },
      { type: 'kill', slots: [2] },
      { type: 'reclaim-zone', zone: 'us-east-1b', announced: true },
      { type: 'capacity', zone: 'us-east-1b', nodes: null, announced: true },
    ]);
    expect(hung).toEqual([idOf(3)]);
    expect(acts.reclaimed.size).toBe(0);
  });

  it('disconnect nodes one at a time, and keep the others connected', () => {
    const [first, , ...others] = nodes(4);
    if (first === undefined) throw new Error('There are four.');
    const ending = node(4, { isDisconnected: true }, { state: 'shutting-down' });
    const { acts, played } = ground([first, node(1, { isDisconnected: true }), ...others, ending]);
    acts.perform({ act: 'cut-off', node: idOf(3) });
    acts.perform({ act: 'heal' });
    expect(played).toEqual([{ type: 'partition', groups: [[3], [1], [0, 2]] }, { type: 'heal' }]);
  });

  it('end the rehearsal', () => {
    const { acts, ended } = ground(nodes(1));
    acts.perform({ act: 'end' });
    expect(ended()).toBe(true);
  });

  it.each<[string, unknown, RegExp]>([
    ['nothing', null, /Unknown action/],
    ['a list', [], /Unknown action/],
    ['another act', { act: 'rm' }, /Unknown action/],
    ['an inherited name', { act: 'constructor' }, /Unknown action/],
    ['no node', { act: 'kill' }, /node does not exist/],
    ['an unknown node', { act: 'kill', node: 'i-x' }, /node does not exist/],
    ['a number', { act: 'kill', node: 3 }, /node does not exist/],
    ['a zone of another Region', { act: 'reclaim-zone', zone: 'eu-west-1a' }, /zone does not exist/],
    ['a terminating node', { act: 'kill', node: idOf(6) }, /already terminating/],
    ['a node without a slot', { act: 'kill', node: 'i-no-slot' }, /no slot/],
    ['an interruption of an on-demand node', { act: 'interrupt', node: idOf(5) }, /on-demand/],
    ['a second hang', { act: 'hang', node: idOf(2) }, /is not running/],
  ])('rejects %s', (_what, body, why) => {
    const { acts, played, hung } = ground([
      ...nodes(6).map((one, slot) => (slot === 2 ? node(2, { agentHangs: true }) : one)),
      node(6, { deadlineMs: 5 }),
      node(7, {}, { instanceId: 'i-no-slot', slotLaunch: null }),
    ]);
    expect(() => acts.perform(body)).toThrow(Refusal);
    expect(() => acts.perform(body)).toThrow(why);
    expect(played).toEqual([]);
    expect(hung).toEqual([]);
  });

  it('wait until the cluster has started', () => {
    const { acts, played } = ground(nodes(2), 'The cluster is still starting.');
    expect(() => acts.perform({ act: 'kill', node: idOf(0) })).toThrow('still starting');
    expect(played).toEqual([]);
  });
});
