import { classify } from '@synkti/aws/errors';
import { CONFIG_RETRY_MS } from '@synkti/lambda/lifecycle';
import { describe, expect, it } from 'vitest';
import type { LaunchRequest, NodeView } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import type { SlotLaunch } from '../../cloud/slot-generation.ts';
import { assess } from '../../fallback/outcome.ts';
import { type FillAction, fillSlots } from '../../launches/fill.ts';
import { type Context, monoMs } from '../../time.ts';
import { failure, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';

/** With one pool, each attempt is one request. pools.test.ts has the requests for several pools. */
const spec = specOf({ launch: { ...specOf().launch, pools: specOf().launch.pools.slice(0, 1) } });
const act = (slot: number, kind: FillAction['kind'] = 'required', generation = 2): FillAction => ({
  type: 'fill',
  kind,
  slotLaunch: slotLaunchOf(slot, generation),
});

/** Minimal models of S3 and EC2. */
class Aws {
  readonly hints = new Map<number, SlotLaunch>();
  readonly nodes: NodeView[] = [];
  readonly launches: LaunchRequest[] = [];
  readonly records: string[] = [];
  launch: (request: LaunchRequest) => AnyOutcome = (request) => {
    const instanceId = `i-${request.token}`;
    if (!this.nodes.some((node) => node.instanceId === instanceId)) {
      this.nodes.push(nodeViewOf(instanceId, request.slotLaunch, { state: 'pending' }));
    }
    return ok({ instanceIds: [instanceId], errors: [] });
  };

  readonly answer = (call: AnyCall): AnyOutcome => {
    switch (call.op) {
      case 'readSlotRecord': {
        const slotLaunch = this.hints.get(call.slot);
        return ok(slotLaunch === undefined ? null : { slotLaunch, etag: 'e' });
      }
      case 'writeSlotRecord':
        this.hints.set(call.slot, call.slotLaunch);
        return ok({ etag: 'e' });
      case 'launch':
        this.launches.push(call.request);
        return this.launch(call.request);
      case 'findNodes':
        return ok(this.nodes.filter(({ slotLaunch }) => call.slot === null || slotLaunch?.slot === call.slot));
      case 'putObject':
        this.records.push(`${call.key} ${JSON.parse(call.body).by} ${JSON.parse(call.body).instanceId}`);
        return ok(null);
      case 'readRelease':
        return ok(null);
      default:
        throw new Error(`unexpected call ${call.op}`);
    }
  };
}

const fill = (aws: Aws, acts: readonly FillAction[], untilMs = 100_000, configRetryMs = 0, its = spec) =>
  play(fillSlots(acts, its, { untilMs: monoMs(untilMs), configRetryMs }), aws.answer);

const noCapacity = failure('capacity', 'InsufficientInstanceCapacity');

describe('filling slots', () => {
  it('uses the same launch token as an agent, and checks the node once', () => {
    const aws = new Aws();
    const { result, ops } = fill(aws, [act(0), act(2)]);
    // After the release record: read the slot record, claim, launch, write the result, and check the node.
    expect(ops.slice(1).filter((_, i) => i % 2 === 0)).toEqual([
      'readSlotRecord',
      'writeSlotRecord',
      'launch',
      'writeSlotRecord',
      'findNodes',
    ]);
    expect(aws.launches.map(({ token }) => token)).toEqual(['synkti.web.e1.0.2.0', 'synkti.web.e1.2.2.0']);
    expect(result.map(({ instanceId }) => instanceId)).toEqual(['i-synkti.web.e1.0.2.0', 'i-synkti.web.e1.2.2.0']);
    expect(assess({ successes: 0, failures: [], filled: result })).toMatchObject({ launched: 2, retryError: null });
  });

  it('makes no call without empty slots', () => {
    expect(fill(new Aws(), []).ops).toEqual([]);
  });

  it('continues from the slot record, up to on-demand capacity', () => {
    const aws = new Aws();
    aws.hints.set(0, slotLaunchOf(0, 2, 1));
    const { launch } = aws;
    aws.launch = (request) => (request.capacityType === 'spot' ? noCapacity : launch(request));
    const { result } = fill(aws, [act(0)]);
    expect(aws.launches.map(({ slotLaunch }) => slotLaunch.attempt)).toEqual([1, 2]);
    expect(result[0]?.instanceId).toBe('i-synkti.web.e1.0.2.2');
  });

  it('does not count a terminated instance that its token returns', () => {
    const aws = new Aws();
    aws.nodes.push(nodeViewOf('i-synkti.web.e1.0.2.0', slotLaunchOf(0, 2), { state: 'terminated' }));
    expect(fill(aws, [act(0)]).result[0]?.instanceId).toBe('i-synkti.web.e1.0.3.0');
  });

  it('stops when its time is over, and leaves the slot record for the next caller', () => {
    const aws = new Aws();
    aws.launch = () => noCapacity;
    const { result, tookMs } = fill(aws, [act(0)], 20_000);
    expect(tookMs).toBeLessThan(21_000);
    expect(result[0]).toMatchObject({ instanceId: null, error: { kind: 'capacity' } });
    expect(aws.hints.get(0)?.attempt).toBeGreaterThan(2);
    expect(assess({ successes: 0, failures: [], filled: result })).toMatchObject({
      acted: false,
      unfilled: 1,
      retryError: null,
      errorCounts: { capacity: 1 },
    });
  });

  it('returns configuration errors after `configRetryMs`', () => {
    const aws = new Aws();
    aws.launch = () => failure('configuration', 'UnauthorizedOperation');
    const { result } = fill(aws, [act(0)]);
    expect(aws.launches).toHaveLength(1);
    expect(assess({ successes: 0, failures: [], filled: result }).retryError?.code).toBe('UnauthorizedOperation');
    const patient = new Aws();
    const { launch } = patient;
    patient.launch = (request) => (patient.launches.length < 3 ? failure('configuration') : launch(request));
    expect(fill(patient, [act(0)], 200_000, 90_000).result[0]?.instanceId).not.toBeNull();
  });

  const noProfile = { kind: 'configuration', code: 'InvalidParameterValue', message: 'Invalid IAM Instance Profile' };
  const noVersion = { name: 'InvalidLaunchTemplateId.VersionNotFound', $metadata: { httpStatusCode: 400 } };
  it.each([
    ['instance profile', ok({ instanceIds: [], errors: [noProfile, noProfile] })],
    ['version of the launch template', { ok: false, error: classify(noVersion) } as const],
  ])('waits 150 s for a new %s without a failed deployment or on-demand capacity', (_, notYet) => {
    const aws = new Aws();
    const { launch } = aws;
    const answer = (call: AnyCall, ctx: Context): AnyOutcome => {
      aws.launch = ctx.nowMs < 150_000 ? () => notYet : launch;
      return aws.answer(call);
    };
    const options = { untilMs: monoMs(300_000), configRetryMs: CONFIG_RETRY_MS };
    const { result } = play(fillSlots([act(0), act(1)], spec, options), answer);
    expect(result.every(({ instanceId }) => instanceId !== null)).toBe(true);
    expect(new Set(aws.launches.map(({ capacityType }) => capacityType))).toEqual(new Set(['spot']));
  });

  it('returns the configuration error in a response of EC2 when it must not wait', () => {
    const aws = new Aws();
    const error = { kind: 'configuration', code: 'AuthFailure.ServiceLinkedRoleCreationNotPermitted', message: 'no' };
    aws.launch = () => ok({ instanceIds: [], errors: [error] });
    const { result } = fill(aws, [act(0)]);
    expect(aws.launches).toHaveLength(1);
    expect(result[0]).toMatchObject({ instanceId: null, error });
  });

  it('requires another delivery of the event when throttling continues', () => {
    const aws = new Aws();
    aws.launch = () => failure('throttle');
    const filled = fill(aws, [act(0)], 5_000).result;
    expect(assess({ successes: 0, failures: [], filled }).retryError?.kind).toBe('throttle');
  });

  it('makes one attempt for a best-effort launch', () => {
    const aws = new Aws();
    aws.launch = () => noCapacity;
    const { result } = fill(aws, [act(0, 'best-effort')]);
    expect(aws.launches).toHaveLength(1);
    expect(assess({ successes: 0, failures: [], filled: result }).retryError).toBeNull();
  });

  it('makes one recorded attempt on spot for a return, and none on-demand', () => {
    const aws = new Aws();
    aws.launch = () => noCapacity;
    for (let i = 0; i < 4; i++) fill(aws, [act(0, 'return')]);
    expect(aws.launches.map(({ slotLaunch, capacityType }) => `${slotLaunch.attempt} ${capacityType}`)).toEqual([
      '0 spot',
      '1 spot',
      '3 spot',
      '4 spot',
    ]);
    expect(aws.hints.get(0)).toEqual(slotLaunchOf(0, 2, 5));
  });
});

describe('launch records', () => {
  const options = { untilMs: monoMs(100_000), configRetryMs: 0, launchedBy: 'reconciler' } as const;

  it('are written last, for launches by this caller', () => {
    const aws = new Aws();
    const { ops } = play(fillSlots([act(0), act(2)], spec, options), aws.answer);
    expect(ops.slice(-3)).toEqual(['findNodes', 'putObject', 'putObject']);
    expect(aws.records).toEqual(
      aws.launches.map(({ token, slotLaunch }) => `launches/${slotLaunch.slot}.2.json reconciler i-${token}`),
    );
  });

  it('are not written for nodes that another caller launched', () => {
    const aws = new Aws();
    aws.nodes.push(nodeViewOf('i-others', slotLaunchOf(0, 2)));
    aws.launch = () => failure('mismatch', 'IdempotentParameterMismatch');
    const { result } = play(fillSlots([act(0)], spec, options), aws.answer);
    expect(result[0]?.instanceId).toBe('i-others');
    expect(aws.records).toEqual([]);
  });

  it('are not written without a launch, and a failed write does not matter', () => {
    const aws = new Aws();
    aws.launch = () => noCapacity;
    play(fillSlots([act(0, 'best-effort')], spec, options), aws.answer);
    expect(aws.records).toEqual([]);
    const denied = new Aws();
    const answer = (call: AnyCall): AnyOutcome =>
      call.op === 'putObject' ? failure('configuration', 'AccessDenied') : denied.answer(call);
    const { result } = play(fillSlots([act(0)], spec, options), answer);
    expect(assess({ successes: 0, failures: [], filled: result }).retryError).toBeNull();
  });
});
