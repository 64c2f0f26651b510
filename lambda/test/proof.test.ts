/** The wait of a deployment, with the times of AWS in virtual time. CloudFormation runs its stages one after another. */

import type { NodeView } from '@synkti/core/cloud/calls';
import type { AnyCall, AnyOutcome } from '@synkti/core/cloud/fallback-calls';
import { releaseText } from '@synkti/core/release/record';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import { workloadsDigest } from '@synkti/core/spec/revision';
import type { Spec } from '@synkti/core/spec/spec';
import { ok } from '@synkti/core/test/fallback/play';
import { node } from '@synkti/core/test/fallback/scene';
import { at, EPOCH_MS, failure, specOf } from '@synkti/core/test/fixtures';
import { provenOf, recordOf, trialOf } from '@synkti/core/test/release-fixtures';
import { describe, expect, it } from 'vitest';
import type { HandlerParts } from '../host.ts';
import { createLifecycleHandler } from '../lifecycle.ts';

const MINUTE = 60_000;
const SPEC = specOf({ version: 5, policy: DEFAULT_POLICY, gossip: { ...specOf().gossip, preset: 'lan' } });
const FORMER = provenOf({ ...SPEC, launch: { ...SPEC.launch, templateVersion: 2 } });
const OLD = [0, 1, 2].map((slot) => node(slot, 1, { templateVersion: 2, launchTimeMs: EPOCH_MS - 60 * MINUTE }));
const tried = (generation: number, change: Partial<NodeView> = {}): NodeView =>
  node(0, generation, { templateVersion: 3, trial: workloadsDigest(SPEC), phase: null, ...change });
const UNBOOTED = { state: 'terminated', endReason: 'Client.InstanceInitiatedShutdown' } as const;

const DENIED = { ok: false, error: { kind: 'configuration', code: 'UnauthorizedOperation', message: '' } } as const;

interface World {
  readonly type?: 'Create' | 'Update';
  readonly spec?: Spec;
  readonly nodes?: (nowMs: number) => readonly NodeView[];
  readonly record?: (nowMs: number) => Parameters<typeof recordOf>[0] | null;
  readonly status?: (nowMs: number) => AnyOutcome;
  /** By default, the function may not read consoles. */
  readonly consoleOf?: (instanceId: string, isLatest: boolean, nowMs: number) => AnyOutcome;
  /** The attributes of the slots. */
  readonly slots?: object;
}

interface Response {
  readonly Status: string;
  readonly Reason: string;
  readonly Data?: { readonly Result: string };
}

/** Sends requests to the function, and checks that it keeps the limits of Lambda and CloudFormation. */
function functionIn({
  spec = SPEC,
  nodes = () => [...OLD, tried(2)],
  record = () => ({ proven: FORMER }),
  status,
  consoleOf = () => DENIED,
}: World) {
  let nowMs = 0;
  const answer = (call: AnyCall): AnyOutcome => {
    const stored = record(nowMs);
    if (call.op === 'readStackStatus') return status?.(nowMs) ?? ok('UPDATE_IN_PROGRESS');
    if (call.op === 'readConsole') return consoleOf(call.instanceId, call.isLatest, nowMs);
    if (call.op === 'readSpecParameter') return ok({ text: JSON.stringify(spec), version: 5, changedMs: EPOCH_MS });
    if (call.op === 'readRelease') return ok(stored && { text: releaseText(recordOf(stored)) });
    return call.op === 'findNodes' ? ok(nodes(nowMs)) : failure('configuration');
  };
  const parts: HandlerParts = {
    settings: { cluster: 'web', specParameter: '/synkti/web/spec', drainDocument: null, region: 'r', lease: null },
    telemetry: { log: () => {}, count: () => {} },
    callAws: async (call) => answer(call),
    clock: () => at(nowMs),
    pause: async (ms) => {
      nowMs += ms;
    },
  };
  return async (RequestType: string, ResourceProperties: object): Promise<Response & { readonly minutes: number }> => {
    const endMs = nowMs + 15 * MINUTE;
    let body = '';
    const ids = { StackId: 's'.repeat(250), RequestId: 'r'.repeat(36), LogicalResourceId: 'l'.repeat(255) };
    await createLifecycleHandler(parts, async (_url, text) => {
      body = text;
    })(
      {
        RequestType,
        ResourceType: `Custom::Synkti${'Previous' in ResourceProperties ? 'Proof' : 'Slots'}`,
        ResponseURL: 'u',
        ...ids,
        ResourceProperties,
      },
      { getRemainingTimeInMillis: () => endMs - nowMs },
    );
    expect(nowMs).toBeLessThan(endMs - 30_000);
    expect(Buffer.byteLength(body)).toBeLessThanOrEqual(4_096);
    return { ...JSON.parse(body), minutes: Math.round(nowMs / MINUTE) };
  };
}

/** Returns the response of the stage that fails, or of the last of four. */
async function deploy(world: World) {
  const ask = functionIn(world);
  const common = { Bucket: 'synkti-web', Shortage: 'No node is missing.', Nodes: '3', ...world.slots };
  for (let stage = 1, Previous = 'pending'; ; stage++) {
    const response = await ask(world.type ?? 'Update', { ...common, Previous, IsLast: String(stage === 4) });
    if (stage === 4 || response.Data === undefined) return response;
    Previous = response.Data.Result;
  }
}

describe('a deployment', () => {
  it('succeeds when the version has proved itself, also after the time of several invocations', async () => {
    const spec = { ...SPEC, policy: { ...SPEC.policy, bootTimeoutMs: 45 * MINUTE } };
    const record = (nowMs: number) => ({ proven: nowMs < 40 * MINUTE ? FORMER : provenOf(spec) });
    expect(await deploy({ spec, record })).toMatchObject({
      Status: 'SUCCESS',
      Data: { Result: 'This version has stayed healthy on i-0-1. No node is missing.' },
      minutes: 40,
    });
  });

  it('fails with the reason and the last lines of the log', async () => {
    const trial = trialOf(SPEC, { log: ['starting', '\u001b[31mno configuration'] });
    const { Status, Reason, minutes } = await deploy({
      record: (nowMs) => ({ proven: FORMER, trial: nowMs < 3 * MINUTE ? null : trial }),
    });
    expect([Status, minutes]).toEqual(['FAILED', 3]);
    expect(Reason.split('\n')).toEqual([
      'No node stayed healthy with the new version. On i-0-2: The workload api exited 3 times in a row.',
      'The last lines of its log:',
      'starting',
      '?[31mno configuration',
    ]);
  });

  it('fails in the stage that sees the failure, because a later one could miss it', async () => {
    const ask = functionIn({ record: () => ({ proven: FORMER, trial: trialOf(SPEC) }) });
    const stage = { Bucket: 'synkti-web', Shortage: '', Nodes: '3', Previous: 'pending', IsLast: 'false' };
    expect((await ask('Update', stage)).Status).toBe('FAILED');
  });

  it('keeps the end of a log that does not fit into the response', async () => {
    const log = [...Array.from({ length: 19 }, () => '界"'.repeat(250)), 'the end'];
    const { Reason } = await deploy({ record: () => ({ trial: trialOf(SPEC, { log, reason: '界'.repeat(500) }) }) });
    expect(Reason).toMatch(/\nthe end$/);
  });

  it('ignores the failure of an earlier deployment of the same version', async () => {
    const trial = trialOf(SPEC, { specVersion: 3 });
    const record = (nowMs: number) => (nowMs < 4 * MINUTE ? { proven: FORMER, trial } : { proven: provenOf(SPEC) });
    expect(await deploy({ record })).toMatchObject({ Status: 'SUCCESS', minutes: 4 });
  });

  it('fails if the first nodes end before an agent runs', async () => {
    const nodes = (nowMs: number) => [tried(1, UNBOOTED), tried(2, nowMs < 4 * MINUTE ? {} : UNBOOTED), tried(3)];
    const { Status, Reason, minutes } = await deploy({ type: 'Create', nodes, record: () => null });
    expect([Status, minutes]).toEqual(['FAILED', 4]);
    expect(Reason).toMatch(/2 nodes ended during the boot .* The boot script failed\./);
  });

  it.each([
    ['before its agent', null, 'machine.bootCommands'],
    ['in a download', { atMs: EPOCH_MS, writtenMiB: 9 }, 'downloading images and files'],
  ])('names the last step of a node that ran out of time %s', async (_, progress, step) => {
    const ended = { ...UNBOOTED, endReason: 'Client.UserInitiatedShutdown', progress };
    const { Reason } = await deploy({
      type: 'Create',
      nodes: () => [tried(1, ended), tried(2, ended)],
      record: () => null,
    });
    expect(Reason).toContain(step);
  });

  it('fails if the agent of the new node reports nothing', async () => {
    const { Status, Reason, minutes } = await deploy({});
    expect([Status, minutes]).toEqual(['FAILED', 30]);
    expect(Reason).toContain('The agent of i-0-2 has reported nothing.');
  });

  it('waits while a download advances, and fails with the last stage', async () => {
    const nodes = (nowMs: number) => [tried(2, { progress: { atMs: EPOCH_MS + nowMs, writtenMiB: nowMs } })];
    const { Status, Reason, minutes } = await deploy({ nodes });
    expect([Status, minutes]).toEqual(['FAILED', 56]);
    expect(Reason).toContain('The deployment cannot wait longer.');
  });

  it('fails without capacity for a new node, and prints a command that needs no more quota', async () => {
    const reclaimed = tried(2, { state: 'terminated', endReason: 'Server.SpotInstanceTermination' });
    const { Status, Reason, minutes } = await deploy({ nodes: () => [...OLD, reclaimed] });
    expect([Status, minutes]).toEqual(['FAILED', 10]);
    expect(Reason).toContain('No node could be launched to try it');
    expect(Reason).toMatch(/\n {2}npx cdk deploy -c synkti:replaceInPlace=true$/);
  });

  it('fails too if the cluster has lost all nodes, or is paused', async () => {
    const slots = { Nodes: '0', Shortage: '3 of 3 nodes could not be launched (VcpuLimitExceeded).' };
    expect(await deploy({ nodes: () => [], slots })).toMatchObject({ Status: 'FAILED', minutes: 10 });
    const spec = { ...SPEC, policy: { ...SPEC.policy, paused: true } };
    const Reason = expect.stringContaining('was paused');
    expect(await deploy({ spec, nodes: () => OLD })).toMatchObject({ Status: 'FAILED', Reason, minutes: 10 });
  });

  it('succeeds without capacity if no other version has worked, and says so', async () => {
    const { Status, Data, minutes } = await deploy({ nodes: () => OLD, record: () => null });
    expect([Status, minutes]).toEqual(['SUCCESS', 10]);
    expect(Data?.Result).toMatch(/^No node has stayed healthy with this version yet, because none could start/);
  });

  it('fails if the version has failed in one zone, and no node starts in another', async () => {
    const firstFailure = { instanceId: 'i-0-2', zone: 'us-east-1a' };
    const record = () => ({ proven: FORMER, trial: { ...trialOf(SPEC), hasFailed: false, firstFailure } });
    expect(await deploy({ nodes: () => OLD, record })).toMatchObject({ Status: 'FAILED', minutes: 10 });
  });

  it('waits while the agents replace lost nodes before they try the version', async () => {
    const booting = node(1, 2, { templateVersion: 2, phase: null });
    const nodes = (nowMs: number) => [...OLD, nowMs < 20 * MINUTE ? booting : tried(2)];
    const record = (nowMs: number) => ({ proven: FORMER, trial: nowMs < 24 * MINUTE ? null : trialOf(SPEC) });
    expect(await deploy({ nodes, record })).toMatchObject({ Status: 'FAILED', minutes: 24 });
  });

  it('succeeds at once if the first launches found no quota, and says so', async () => {
    const slots = { Nodes: '0', Shortage: '3 of 3 nodes could not be launched (VcpuLimitExceeded).' };
    const { Status, Data, minutes } = await deploy({ type: 'Create', nodes: () => [], record: () => null, slots });
    expect([Status, minutes]).toEqual(['SUCCESS', 0]);
    expect(Data?.Result).toMatch(/^No node has stayed healthy.*\(VcpuLimitExceeded\)\.$/);
  });

  it('waits for first nodes that EC2 does not list yet', async () => {
    const nodes = (nowMs: number) => (nowMs < 3 * MINUTE ? [] : [tried(1)]);
    const record = (nowMs: number) => (nowMs < 8 * MINUTE ? null : { trial: trialOf(SPEC) });
    expect(await deploy({ type: 'Create', nodes, record })).toMatchObject({ Status: 'FAILED', minutes: 8 });
  });

  it('succeeds at once for a cluster without nodes', async () => {
    const world = { spec: { ...SPEC, desired: 0 }, nodes: () => [], slots: { Nodes: '0' } };
    expect(await deploy(world)).toMatchObject({ Status: 'SUCCESS', minutes: 0 });
  });
});

describe('a rollback', () => {
  const record = () => ({ trial: trialOf(SPEC) });
  const status = () => ok('UPDATE_ROLLBACK_IN_PROGRESS');

  it('succeeds at once, even if the former version fails, too', async () => {
    expect(await deploy({ record, status })).toMatchObject({ Status: 'SUCCESS', minutes: 0 });
  });

  it('succeeds if the slots cannot be filled', async () => {
    const slots = (world: World) => functionIn({ ...world, nodes: () => [] })('Update', { ClusterUid: 'e1' });
    expect((await slots({})).Status).toBe('FAILED');
    expect(await slots({ status })).toMatchObject({ Status: 'SUCCESS', Data: { Nodes: '0' } });
  });

  it('is assumed if the status of the stack is unknown, and the output names the failure', async () => {
    const { Status, Data } = await deploy({ record, status: () => failure('configuration', 'AccessDenied') });
    expect(Status).toBe('SUCCESS');
    expect(Data?.Result).toMatch(/^This version has FAILED.*AccessDenied.*exited 3 times/);
  });

  it('ends the wait of an update that a user cancels', async () => {
    const canceled = (nowMs: number) => (nowMs < 2 * MINUTE ? ok('UPDATE_IN_PROGRESS') : status());
    expect(await deploy({ status: canceled })).toMatchObject({ Status: 'SUCCESS', minutes: 2 });
  });
});

describe('a deployment whose nodes cannot start', () => {
  const LINE = 'synkti: This node cannot boot: dnf failed\r\n';
  const first = { type: 'Create', nodes: () => [tried(1, UNBOOTED), tried(2, UNBOOTED)], record: () => null } as const;

  it('waits for a console that EC2 posts late, and offers only as buffered output', async () => {
    const consoleOf = (id: string, isLatest: boolean, nowMs: number) =>
      isLatest ? failure('unknown') : ok(id === 'i-0-2' && nowMs > MINUTE ? LINE : '');
    const { Reason, minutes } = await deploy({ ...first, consoleOf });
    expect(Reason).toMatch(/The node i-0-2 reported: "This node cannot boot: dnf failed"\. .*--instance-id i-0-2$/);
    expect(minutes).toBe(1);
  });

  it.each([
    ['empty', ok('Powering off.'), 2],
    ['denied', DENIED, 0],
  ])('keeps its message if the consoles are %s', async (_, answer, minutes) => {
    const Reason = expect.stringMatching(/2 nodes ended during the boot .* For the console: aws ec2/);
    expect(await deploy({ ...first, consoleOf: () => answer })).toMatchObject({ Status: 'FAILED', Reason, minutes });
  });

  it('quotes no boot command, and no control character', async () => {
    const line = 'synkti: This node cannot boot: \u001b machine.bootCommands failed with exit code 7: login hunter2\n';
    const { Reason } = await deploy({ ...first, consoleOf: () => ok(`${line}synkti: hunter2\n`) });
    expect(Reason).toContain('"This node cannot boot: ? machine.bootCommands failed with exit code 7"');
    expect(Reason).not.toContain('hunter2');
  });

  it('quotes a node that still runs', async () => {
    const consoleOf = (_: string, isLatest: boolean) => ok(isLatest ? 'synkti: The agent cannot start: denied\n' : '');
    const { Reason } = await deploy({ ...first, nodes: () => [tried(1)], consoleOf });
    expect(Reason).toContain('i-0-1 reported: "The agent cannot start: denied"');
  });

  it.each([
    [null, true],
    ['i-0-9', false],
  ])('adds the console to the verdict of the agents about the node %s: %s', async (instanceId, isQuoted) => {
    const record = () => ({ proven: FORMER, trial: trialOf(SPEC, { instanceId }) });
    const { Reason } = await deploy({ nodes: () => [...OLD, tried(2, UNBOOTED)], record, consoleOf: () => ok(LINE) });
    expect(Reason).toContain('exited 3 times');
    expect(Reason.includes('dnf failed')).toBe(isQuoted);
  });
});
