/** The view of a rehearsed cluster from the memory of the emulator. */

import { TAG } from '@synkti/core/cloud/tags';
import { specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import type { AwsEmulator } from '@synkti/emulator';
import { Reach } from '@synkti/emulator/test/internals';
import { describe, expect, it } from 'vitest';
import { createLook, isHealed, isNoticed, isReady, servingSlots, targetOf } from '../src/answers.ts';

type Instance = ReturnType<AwsEmulator['instances']>[number];
interface Change extends Partial<Omit<Instance, 'state'>> {
  readonly state?: Instance['state'];
  readonly generation?: number;
}

const idOf = (slot: number, generation = 1): string => `i-0000000000000${slot}${generation}00`;

function instance(slot: number, { generation = 1, ...change }: Change = {}): Instance {
  const tags = {
    [TAG.cluster]: 'web',
    [TAG.clusterUid]: 'e1',
    [TAG.slot]: String(slot),
    [TAG.generation]: String(generation),
    [TAG.attempt]: '0',
    [TAG.state]: 'serving',
  };
  return {
    instanceId: idOf(slot, generation),
    state: 'running',
    zone: 'us-east-1a',
    subnetId: 'subnet-a',
    instanceType: 'm7g.large',
    lifecycle: 'spot',
    privateIp: '10.0.0.1',
    insideIp: '127.0.0.9',
    launchTimeMs: 0 as Instance['launchTimeMs'],
    tags,
    interruption: null,
    rebalanceNoticeMs: null,
    localPorts: {},
    cut: false,
    pid: 7,
    ...change,
  };
}

const notice = { action: 'terminate', atMs: 9_000, announce: 'both' } as Instance['interruption'];

/** A cloud with these instances. All of them are healthy targets. */
function cloudOf(instances: readonly Instance[], hung: readonly string[] = []) {
  const reach = new Reach();
  const texts = { spec: JSON.stringify(specOf()) as string | null };
  const targets = instances.map((one) => ({
    id: one.instanceId,
    port: 80,
    state: 'healthy',
    reason: null,
    inFlight: 0,
  }));
  const cloud = {
    region: 'us-east-1',
    network: reach,
    instances: () => instances,
    elb: { targetGroups: () => [{ arn: TARGET_GROUP, name: 'web', targets }] },
    parameter: (name: string) => (name === '/synkti/web/spec' ? texts.spec : null),
  } as unknown as AwsEmulator;
  return { look: createLook(cloud, 'web', new Set(hung)), reach, texts };
}

describe('the view of a rehearsal', () => {
  it('exists from the creation of the spec to its deletion, and survives an invalid spec', () => {
    const { look, texts } = cloudOf([instance(0), instance(1), instance(2)]);
    const { spec } = texts;
    texts.spec = null;
    expect(look()).toBeNull();
    texts.spec = spec;
    expect(isReady(look())).toBe(true);
    expect(isHealed(look())).toBe(true);
    texts.spec = 'no JSON';
    expect(servingSlots(look())).toBe(3);
    texts.spec = null;
    expect(isHealed(look())).toBe(false);
  });

  it('shows a failed machine as lost before EC2 detects it, and ignores other clusters', () => {
    const tags = { ...instance(1).tags, [TAG.cluster]: 'other' };
    const { look } = cloudOf([instance(0), instance(1, { tags }), instance(2, { cut: true })]);
    expect(look()?.slots.map(({ state }) => state)).toEqual(['serving', 'empty', 'empty']);
    expect(targetOf(look(), 2)).toBeNull();
    expect(targetOf(look(), 0)?.node.instanceId).toBe(idOf(0));
  });

  it('is not healed while a node has a notice, or a replaced node still runs', () => {
    const noticed = instance(0, { interruption: notice });
    const rest = [instance(1), instance(2)];
    const { look } = cloudOf([noticed, ...rest]);
    expect(
      look()
        ?.nodes.filter(isNoticed)
        .map(({ node }) => node.hidden?.deadlineMs),
    ).toEqual([9_000]);
    expect(targetOf(look(), 0)).toBeNull();
    expect(isHealed(look())).toBe(false);
    const replacement = instance(0, { generation: 2 });
    expect(isHealed(cloudOf([noticed, replacement, ...rest]).look())).toBe(false);
    expect(isHealed(cloudOf([{ ...noticed, state: 'terminated' }, replacement, ...rest]).look())).toBe(true);
    expect(isNoticed({ ...look()?.nodes[0], condition: 'ending' } as never)).toBe(false);
  });

  it('ignores a replaced node whose agent hangs, because only the reconciler terminates it', () => {
    const nodes = [instance(0), instance(0, { generation: 2 }), instance(1), instance(2)];
    expect(isHealed(cloudOf(nodes).look())).toBe(false);
    expect(isHealed(cloudOf(nodes, [idOf(0)]).look())).toBe(true);
    // Without a replacement, the node still holds its slot.
    expect(isHealed(cloudOf(nodes.slice(1), [idOf(1)]).look())).toBe(true);
  });

  it('marks nodes that reach less than half of their peers', () => {
    const { look, reach } = cloudOf([instance(0), instance(1), instance(2)]);
    const disconnected = () =>
      look()?.nodes.flatMap(({ node }) => (node.hidden?.isDisconnected ? node.instanceId : []));
    expect(disconnected()).toEqual([]);
    reach.partition([[idOf(1)], [idOf(0), idOf(2)]]);
    expect(disconnected()).toEqual([idOf(1)]);
    reach.heal();
    expect(disconnected()).toEqual([]);
  });
});
