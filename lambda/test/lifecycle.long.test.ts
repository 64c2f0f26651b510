import type { NodeView } from '@synkti/core/cloud/calls';
import type { AnyCall } from '@synkti/core/cloud/fallback-calls';
import { specParameterName } from '@synkti/core/spec/spec';
import { afterEach, describe, expect, test } from 'vitest';
import { createLifecycleHandler } from '../lifecycle.ts';
import { answerOf, stack } from './requests.ts';
import { CONTEXT, startWorld, type World } from './world.ts';

let world: World;
afterEach(() => world.stop());

const ask = (request: object) => answerOf(world, request);

describe('lifecycle', () => {
  test('a deployment fills every slot once, and a repetition or an update launches only missing nodes', async () => {
    world = await startWorld();
    expect(await ask(stack('Create'))).toMatchObject({
      Status: 'SUCCESS',
      PhysicalResourceId: 'synkti/web/e1',
      RequestId: 'r1',
    });
    expect(world.slots()).toEqual(['0.1', '1.1', '2.1']);
    await ask(stack('Create'));
    expect(world.slots()).toEqual(['0.1', '1.1', '2.1']);
    await world.publish({ desired: 5 });
    const update = await ask(stack('Update', { PhysicalResourceId: 'synkti/web/e1' }));
    expect(update).toMatchObject({ Status: 'SUCCESS', PhysicalResourceId: 'synkti/web/e1' });
    expect(world.slots()).toEqual(['0.1', '1.1', '2.1', '3.1', '4.1']);
  });

  test('only the first deployment creates the role for Spot, before its launches, and ignores a refusal', async () => {
    world = await startWorld();
    expect(await ask(stack('Create'))).toMatchObject({ Status: 'SUCCESS' });
    await ask(stack('Update', { PhysicalResourceId: 'synkti/web/e1' }));
    const ops = world.calls.map(({ op }) => op).filter((op) => op === 'launch' || op === 'createSpotRole');
    expect(ops).toEqual(['createSpotRole', 'launch', 'launch', 'launch']);
  });

  test('a deployment succeeds without capacity, and counts it in the metric', async () => {
    world = await startWorld({ faults: { shortages: [{ code: 'InsufficientInstanceCapacity' }] } });
    const answer = await ask(stack('Create'));
    expect(answer.Status).toBe('SUCCESS');
    expect(answer.Reason).toMatch(/3 missing \(InsufficientInstanceCapacity\)/);
    expect(world.counted.get('InsufficientCapacity')).toBe(3);
  });

  test('a deployment fails with the reason of a configuration error', async () => {
    world = await startWorld();
    await world.publish({ launch: { ...world.spec.launch, templateVersion: 9 } });
    const answer = await ask(stack('Create'));
    expect(answer.Status).toBe('FAILED');
    expect(answer.Reason).toMatch(/Cannot launch the nodes: InvalidLaunchTemplateId/);
    expect(await ask(stack('Create', { ResourceProperties: {} }))).toMatchObject({ Status: 'FAILED' });
  });

  test('a deployment fails with the reason of EC2 when all new nodes terminate after their launch', async () => {
    world = await startWorld();
    const { callAws } = world.parts;
    const parts = {
      ...world.parts,
      callAws: async (call: AnyCall, timeoutMs: number) => {
        const outcome = await callAws(call, timeoutMs);
        // The nodes run at first. EC2 terminates them while the function waits for its second check.
        if (call.op !== 'findNodes' || !outcome.ok || parts.clock().nowMs === 0) return outcome;
        const ended = { state: 'terminated', endReason: 'Client.InternalError' };
        return { ...outcome, value: (outcome.value as readonly NodeView[]).map((node) => ({ ...node, ...ended })) };
      },
    };
    const bodies: string[] = [];
    await createLifecycleHandler(parts, async (_url, body) => void bodies.push(body))(stack('Create'), CONTEXT);
    expect(JSON.parse(bodies[0] ?? '')).toMatchObject({
      Status: 'FAILED',
      Reason: expect.stringContaining('Client.InternalError'),
    });
  });

  test('a deletion sets the desired number to zero and terminates every node, and succeeds again without a spec', async () => {
    world = await startWorld();
    await ask(stack('Create'));
    const foreign = await world.launch({ 'synkti:cluster': 'other', 'synkti:cluster-uid': 'e1' });
    const remove = stack('Delete', { PhysicalResourceId: 'synkti/web/e1' });
    expect(await ask(remove)).toMatchObject({ Status: 'SUCCESS', PhysicalResourceId: 'synkti/web/e1' });
    expect(world.live().map(({ instanceId }) => instanceId)).toEqual([foreign]);
    const wanted = await world.parts.callAws({ op: 'readSpecParameter', parameter: specParameterName('web') }, 60_000);
    expect(wanted).toMatchObject({ ok: true, value: { text: expect.stringContaining('"desired":0') } });
    expect(await ask(remove)).toMatchObject({ Status: 'SUCCESS' });
  });
});
