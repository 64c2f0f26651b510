/**
 * AWS for the fault schedules: the emulator's model of EC2 and a minimal model of the other services, under virtual
 * time and with fault injection. Each call takes effect when it arrives. Its response may be late or lost.
 */

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { AwsBehavior } from '../../aws/behavior.js';
import { kindOfCode } from '../../aws/errors.js';
import {
  type CloudError,
  type LaunchRequest,
  lockKey,
  type NodeCall,
  type Outcome,
  type SlotRecord,
} from '../../core/cloud.js';
import { RELEASE_KEY, type ReleaseRecord, releaseIn } from '../../core/release/record.js';
import { failure } from '../../core/result.js';
import { chance } from '../../core/rng.js';
import { parseSize, SIZE_KEY, type SizeRecord } from '../../core/scaling/size.js';
import type { SlotLaunch } from '../../core/slots/slot-generation.js';
import { launchFromTags, TAG } from '../../core/slots/tags.js';
import type { Spec } from '../../core/spec/spec.js';
import type { Context, WallMs } from '../../core/time.js';
import { describe, describeStatus } from '../../tools/emulator/ec2/model/describe.js';
import { createFleet } from '../../tools/emulator/ec2/model/fleet.js';
import { terminate } from '../../tools/emulator/ec2/model/life.js';
import { createModel, DEFAULT_EC2 } from '../../tools/emulator/ec2/model/state.js';
import { createTags } from '../../tools/emulator/ec2/model/tags.js';
import { createTemplate, createTemplateVersion } from '../../tools/emulator/ec2/model/templates.js';
import type { Ec2Model, InstanceRecord } from '../../tools/emulator/ec2/model/types.js';
import { AwsError } from '../../tools/emulator/wire/error.js';
import { fleetRequestOf, launchAnswerOf, nodeViewOf } from './core-view.js';
import { findMissingPermission, type NodeRights } from './permissions.js';

interface CloudFaults {
  /** The probability that a call is throttled. */
  throttle: number;
  /** The probability that a response is lost although the call took effect. */
  lostReply: number;
  /** The probability that a call never arrives. */
  lostCall: number;
}

interface CloudOptions {
  readonly behavior: AwsBehavior;
  readonly describeLagMs: number;
  readonly launchDelayMs: number;
  readonly visibleMs?: number;
  /** The instance types, if they are not the two usual ones. Launches then skip the check of the nodes' permissions. */
  readonly types?: readonly string[];
}

const ZONES = ['us-east-1a', 'us-east-1b', 'us-east-1c'];
const TYPES = ['m7g.large', 'c7g.large'];

// The construct compiles with other options, so this import has no types.
const { nodeRights } = await import(pathToFileURL(join(import.meta.dirname, '../lib/launches.ts')).href);
/** The deployed permissions and launch template of the nodes, in an app with a tag. */
const RIGHTS: NodeRights = nodeRights(TYPES, { team: 'search' });
export const BUCKET = 'synkti-dst';
/** The ARN of a workload's target group. */
export const targetGroupArn = (workload: string): string => TARGET_GROUP.replace('/web/', `/${workload}/`);

/** The key of a target in `registered`. For the first target group, it is just the instance ID. */
export const targetKey = (instanceId: string, arn: string): string =>
  arn === TARGET_GROUP ? instanceId : `${instanceId} ${arn}`;

export const TARGET_GROUP = 'arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/web/0123456789abcdef';

export class ModelCloud {
  readonly ec2: Ec2Model;
  readonly templateId: string;
  readonly faults: CloudFaults = { throttle: 0, lostReply: 0, lostCall: 0 };
  /** The targets that receive requests from the load balancer, by the keys of {@link targetKey}. */
  readonly registered = new Set<string>();
  readonly calls = new Map<string, number>();
  /** The size records, in order. */
  readonly sizes: SizeRecord[] = [];
  /** The text of the SSM parameter with the spec. */
  spec = '';
  /** If false, no caller sees the claims and results of other callers. */
  claims = true;
  /** The function that fills a slot if EC2 denies launches to nodes. While it is null, EC2 allows all launches. */
  onNodeRequested: ((slot: number) => void) | null = null;
  /** The result of the load balancer's check of a registered instance. */
  passesCheck: (instanceId: string) => boolean = () => true;
  /** True for the instances on which the workload exits, whatever its version. */
  isDefective: (record: InstanceRecord) => boolean = () => false;
  readonly #denials = new Map<string, ReturnType<typeof findMissingPermission>>();
  readonly #objects = new Map<string, { readonly body: string; readonly etag: string; changedMs: WallMs }>();
  readonly #types: readonly string[];
  #addresses = 10;

  constructor(options: CloudOptions, ctx: Context) {
    this.#types = options.types ?? TYPES;
    this.ec2 = createModel(
      {
        ...DEFAULT_EC2,
        ...options,
        region: 'us-east-1',
        zones: ZONES.map((name, i) => ({ name, subnetId: `subnet-${i}` })),
        pools: ZONES.flatMap((zone) =>
          this.#types.map((instanceType, i) => ({
            instanceType,
            zone,
            spotPrice: 0.03 + i * 0.01,
            onDemandPrice: 0.1,
            capacity: null,
          })),
        ),
        shutdownMs: 3_000,
        nextAddress: () => {
          this.#addresses++;
          return `10.0.${this.#addresses >> 8}.${this.#addresses & 255}`;
        },
      },
      ctx,
    );
    const { data } = RIGHTS;
    const template = createTemplate(this.ec2, { name: 'synkti', description: null, data, tags: {} }, ctx);
    this.templateId = template.templateId;
  }

  pools(): Spec['launch']['pools'] {
    return ZONES.flatMap((zone, i) =>
      this.#types.map((instanceType) => ({ instanceType, zone, subnetId: `subnet-${i}` })),
    );
  }

  newTemplateVersion(ctx: Context): number {
    const template = this.ec2.templates.get(this.templateId);
    const data = template?.versions[0]?.data;
    if (template === undefined || data === undefined) throw new Error('The template is gone.');
    return createTemplateVersion(template, { description: null, data }, ctx).version;
  }

  /** Decides at random whether a call arrives, and whether its response does. */
  drawDelivery(ctx: Context): { readonly arrives: boolean; readonly answers: boolean } {
    const arrives = !chance(ctx.rng, this.faults.lostCall);
    return { arrives, answers: arrives && !chance(ctx.rng, this.faults.lostReply) };
  }

  /** @param by the ID of the calling instance, or the name of a function */
  carryOut(call: NodeCall, by: string, ctx: Context): Outcome {
    this.calls.set(call.op, (this.calls.get(call.op) ?? 0) + 1);
    if (chance(ctx.rng, this.faults.throttle)) return cloudFailure('throttle', 'RequestLimitExceeded', 'Slow down');
    try {
      return this.#execute(call, by, ctx);
    } catch (error) {
      if (!(error instanceof AwsError)) throw error;
      return cloudFailure(kindOfCode(error.code) ?? 'configuration', error.code, error.message);
    }
  }

  #execute(call: NodeCall, by: string, ctx: Context): Outcome {
    switch (call.op) {
      case 'launch': {
        const launchDenial = by.startsWith('i-') ? this.#launchDenial(call.request) : null;
        const caller = { role: 'node', session: by, ...(launchDenial && { launchDenial }) };
        const response = createFleet(this.ec2, fleetRequestOf(call.request), ctx, caller);
        return {
          ok: true,
          value: launchAnswerOf(call.request, response, (code) => kindOfCode(code) ?? 'configuration'),
        };
      }
      case 'findNodes': {
        const Filters = [{ Name: `tag:${TAG.cluster}`, Values: [call.cluster] }];
        if (call.slot !== null) Filters.push({ Name: `tag:${TAG.slot}`, Values: [String(call.slot)] });
        const found = describe(this.ec2, { Filters }, ctx);
        return { ok: true, value: found.items.map((item) => nodeViewOf(item, ctx.wallMs)) };
      }
      case 'describeNode': {
        const query = { InstanceIds: [call.instanceId] };
        const [item] = describe(this.ec2, query, ctx).items;
        const [status] = describeStatus(this.ec2, { ...query, IncludeAllInstances: true }, ctx).items;
        return {
          ok: true,
          value: item === undefined ? null : nodeViewOf(item, ctx.wallMs, status?.status !== 'impaired'),
        };
      }
      case 'registerTarget':
        this.registered.add(targetKey(call.instanceId, call.targetGroupArn));
        return { ok: true, value: null };
      case 'deregisterTarget':
        this.registered.delete(targetKey(call.instanceId, call.targetGroupArn));
        return { ok: true, value: null };
      case 'readSlotRecord': {
        const object = this.#objects.get(`slots/${call.slot}.json`);
        if (object === undefined) return { ok: true, value: null };
        const { slotLaunch, ...state } = JSON.parse(object.body) as Omit<SlotRecord, 'etag'>;
        // In 0.1.0, the name of `slotLaunch` was `position`.
        const value = { slotLaunch, position: slotLaunch, ...(this.claims ? state : {}), etag: object.etag };
        return { ok: true, value };
      }
      case 'writeSlotRecord': {
        const { slotLaunch = (call as { position?: SlotLaunch }).position, claim, launched, isTrial, plan } = call;
        const key = `slots/${call.slot}.json`;
        if ((this.#objects.get(key)?.etag ?? null) !== call.etag) {
          return cloudFailure('conflict', 'PreconditionFailed', 'At least one of the conditions did not hold');
        }
        return {
          ok: true,
          value: { etag: this.#put(key, JSON.stringify({ slotLaunch, claim, launched, isTrial, plan }), ctx) },
        };
      }
      case 'readTargetHealth': {
        const state = this.passesCheck(call.instanceId) ? 'healthy' : 'unhealthy';
        return { ok: true, value: { state, reason: null, description: null } };
      }
      case 'writeRelease':
        if ((this.#objects.get(RELEASE_KEY)?.etag ?? null) !== call.etag) {
          return cloudFailure('conflict', 'PreconditionFailed', 'At least one of the conditions did not hold');
        }
        return { ok: true, value: { etag: this.#put(RELEASE_KEY, call.body, ctx) } };
      case 'writeLock':
        if ((this.#objects.get(lockKey(call.workload))?.etag ?? null) !== call.etag) {
          return cloudFailure('conflict', 'PreconditionFailed', 'At least one of the conditions did not hold');
        }
        return { ok: true, value: { etag: this.#put(lockKey(call.workload), call.body, ctx) } };
      case 'readLock':
      case 'readRelease':
      case 'readSize': {
        const key = call.op === 'readLock' ? lockKey(call.workload) : call.op === 'readSize' ? SIZE_KEY : RELEASE_KEY;
        const object = this.#objects.get(key);
        if (object === undefined) return { ok: true, value: null };
        return { ok: true, value: { text: object.body, etag: object.etag, changedMs: object.changedMs } };
      }
      case 'writeSize':
        if ((this.#objects.get(SIZE_KEY)?.etag ?? null) !== call.etag) {
          return cloudFailure('conflict', 'PreconditionFailed', 'At least one of the conditions did not hold');
        }
        this.sizes.push(sizeIn(call.body));
        return { ok: true, value: { etag: this.#put(SIZE_KEY, call.body, ctx) } };
      case 'putObject':
        this.#put(call.key, call.body, ctx);
        return { ok: true, value: null };
      case 'readSpec':
        return { ok: true, value: this.spec };
      case 'terminate':
        terminate(this.ec2, [call.instanceId], ctx);
        return { ok: true, value: null };
      case 'requestNode':
        this.onNodeRequested?.(call.slot);
        return { ok: true, value: null };
      case 'tagNode':
        createTags(this.ec2, [call.instanceId], call.tags, ctx);
        return { ok: true, value: null };
    }
  }

  /** Evaluates the nodes' real IAM policy. @throws AwsError if EC2 would reject the call */
  #launchDenial(request: LaunchRequest): AwsError | null {
    if (this.onNodeRequested === null || this.#types !== TYPES) return null;
    const { behavior } = this.ec2.options;
    const { capacityType } = request;
    const missing = this.#denials.get(capacityType) ?? findMissingPermission(request, RIGHTS, behavior);
    this.#denials.set(capacityType, missing);
    if (missing === null) return null;
    const denial = new AwsError('UnauthorizedOperation', `Not authorized to perform: ${missing.action}`, 403);
    if (missing.action === 'ec2:CreateFleet' || behavior.fleetLaunchDenial === 'error') throw denial;
    return denial;
  }

  #put(key: string, body: string, { wallMs }: Context): string {
    // Like S3, so that the same content gets the same ETag.
    const etag = createHash('md5').update(body).digest('hex');
    this.#objects.set(key, { body, etag, changedMs: wallMs });
    return etag;
  }

  release(): ReleaseRecord | null {
    const object = this.#objects.get(RELEASE_KEY);
    return releaseIn(object === undefined ? null : { text: object.body });
  }

  objectText(key: string): string | undefined {
    return this.#objects.get(key)?.body;
  }

  /** The keys of the objects in `slots/`. */
  records(): string[] {
    return [...this.#objects.keys()].filter((key) => key.startsWith('slots/'));
  }

  /** Writes an object without a condition, as an operator can. */
  overwrite(key: string, body: string, ctx: Context): void {
    this.#put(key, body, ctx);
  }

  deleteObject(key: string): void {
    this.#objects.delete(key);
  }

  /** Running and pending instances, in order of launch. */
  live(): InstanceRecord[] {
    return [...this.ec2.instances.values()]
      .map((i) => i.record)
      .filter((r) => r.state === 'pending' || r.state === 'running');
  }
}

export const slotLaunchOf = (record: InstanceRecord): SlotLaunch | null => launchFromTags(record.tags);

function cloudFailure(kind: CloudError['kind'], code: string, message: string): Outcome {
  return failure({ kind, code, message });
}

function sizeIn(text: string): SizeRecord {
  const parsed = parseSize(text);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}
