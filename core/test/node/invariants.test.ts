import { describe, expect, it } from 'vitest';
import { checkInvariants } from '../../node/invariants.ts';
import type { NodeState } from '../../node/state.ts';
import { servingHost } from './host.ts';

describe('a step', () => {
  it('fails if the phase contradicts the drain', () => {
    const host = servingHost();
    host.state.phase = 'leaving';
    expect(() => host.step()).toThrow('Broken invariant: A node has a drain exactly from the phase leaving on.');
  });

  it('fails if a draining node keeps a standby node', () => {
    const host = servingHost();
    host.interrupt(120_000);
    host.state.standby = 'keep';
    expect(() => host.step()).toThrow('Broken invariant: A draining node keeps no standby node.');
  });

  it('fails if it changes the standby node or the spec after it has published the gossip record', () => {
    const checkWith = (change: (state: NodeState) => Partial<NodeState>) => () => {
      const { state } = servingHost();
      checkInvariants(Object.assign(state, change(state)));
    };
    const broken = 'Broken invariant: The gossip record is up to date at the end of a step.';
    expect(checkWith(() => ({ standby: 'keep' }))).toThrow(broken);
    expect(checkWith(({ spec }) => ({ spec: { ...spec, version: spec.version + 1 } }))).toThrow(broken);
    // A node can announce a version that it has not read itself.
    expect(checkWith(({ meta }) => ({ meta: { ...meta, specVersion: meta.specVersion + 1 } }))).not.toThrow();
  });
});
