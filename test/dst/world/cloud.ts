/**
 * AWS in virtual time: the emulator's model of EC2, and a minimal model of the other services. Each call takes effect
 * when it arrives. Its response may be late or lost.
 */

import { kindOfCode } from '@synkti/aws/errors';
import { type CloudErrorKind, type LaunchRequest, lockKey, type NodeCall, TURN_KEY } from '@synkti/core/cloud/calls';
import type { AnyCall, AnyOutcome, Orphan } from '@synkti/core/cloud/fallback-calls';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { TAG } from '@synkti/core/cloud/tags';
import { FORMAT } from '@synkti/core/formats';
import { RELEASE_KEY } from '@synkti/core/release/record';
import { failure, success } from '@synkti/core/result';
import { chance, randomBetween } from '@synkti/core/rng';
import { SIZE_KEY } from '@synkti/core/scaling/size';
import { countedSpec } from '@synkti/core/spec/spec';
import { expandOpenKey } from '@synkti/core/tasks/queue/arrays/arrays';
import { OPEN } from '@synkti/core/tasks/queue/keys';
import { type WallMs, wallMs } from '@synkti/core/time';
import { AwsError } from '@synkti/emulator/parts';
import {
  createFleet,
  createModel,
  createTags,
  createTemplate,
  createTemplateVersion,
  DEFAULT_EC2,
  describe,
  describeStatus,
  type Ec2Model,
  terminate,
} from '@synkti/emulator/test/internals';
import { fleetRequestOf, launchAnswerOf, nodeViewOf } from '../core-view.ts';
import { findMissingPermission, type NodeRights } from '../permissions.ts';
import { ALL_ZONES, priceOf, REGION, ZONES } from './setup.ts';
import type { World } from './world.ts';

type Call = NodeCall | AnyCall;
export type Service = 's3' | 'ssm' | 'ec2' | 'elb' | 'cloudwatch';

const SERVICES: readonly (readonly [Service, RegExp])[] = [
  ['ssm', /Spec|Drain/],
  ['elb', /Target/],
  ['cloudwatch', /Alarms|Errors/],
  ['ec2', /^(launch|terminate|findNodes|describeNode|tagNode|findImpaired|findSpotPrices)$|Orphan/],
  ['s3', /SlotRecord|Release|Turn|Lock|Size|Object|Marker|Report|OpenTasks/],
];
const TEMPLATE = { description: null, data: { ImageId: 'ami-0123456789abcdef0' } };
const NO_RESPONSE = failure({ kind: 'unknown', code: 'TimeoutError', message: 'No answer.' } as const);

const refused = (kind: CloudErrorKind, code: string, message = code): AnyOutcome => failure({ kind, code, message });
const slotKey = (slot: number): string => `slots/${slot}.json`;

export class Cloud {
  readonly ec2: Ec2Model;
  readonly templateId: string;
  readonly calls = new Map<string, number>();
  /** The caller that has launched each instance. */
  readonly launchers = new Map<string, string>();
  /** The launches that agents make in their turns. */
  readonly inTurns = new WeakSet<object>();
  /** The agents whose policy lacked a permission for a launch. */
  readonly deniedAgents = new Set<string>();
  /** The services that refuse all calls. */
  readonly outages = new Set<Service>();
  /** The digests of the templates whose machine image does not exist. */
  readonly missingImages = new Set<string>();
  /** The volumes and snapshots that no instance uses, by their IDs. */
  readonly orphans = new Map<string, Orphan>();
  /** While it is true, EC2 lets only nodes terminate themselves. */
  refusesTerminations = false;
  /** The instances whose termination it has refused. */
  readonly refusedTerminations = new Set<string>();
  /** The SSM parameter with the spec, or null while it is deleted. */
  parameter: { readonly text: string; readonly version: number; readonly changedMs: WallMs } | null = null;
  readonly parameterVersions = new Map<number, NonNullable<Cloud['parameter']>>();
  /** The policy with which EC2 authorizes the launches of nodes. While it is null, EC2 allows them all. */
  rights: NodeRights | null = null;
  readonly #targets = new Map<string, Set<string>>();
  readonly #denials = new Map<string, ReturnType<typeof findMissingPermission>>();
  readonly #world: World;
  #addresses = 10;

  /** @param types all instance types that EC2 offers */
  constructor(world: World, types: readonly string[]) {
    const { behavior, describeLagMs, launchDelayMs, visibleMs, prices } = world.setup;
    const names = ALL_ZONES.filter((zone) => ZONES.includes(zone) || world.setup.zones.includes(zone));
    const pools = names.flatMap((zone) =>
      types.map((instanceType, i) => ({
        instanceType,
        zone,
        spotPrice: prices === 'by-size' ? priceOf(instanceType, 'spot') : 0.03 + i * 0.01,
        onDemandPrice: prices === 'by-size' ? priceOf(instanceType, 'on-demand') : 0.1,
        capacity: null,
      })),
    );
    const zones = names.map((name) => ({ name, subnetId: `subnet-${ALL_ZONES.indexOf(name)}` }));
    const nextAddress = (): string => `10.0.${++this.#addresses >> 8}.${this.#addresses & 255}`;
    const times = { describeLagMs, launchDelayMs, visibleMs, shutdownMs: 3_000 };
    this.#world = world;
    const options = { ...DEFAULT_EC2, ...times, behavior, region: REGION, zones, pools, nextAddress };
    this.ec2 = createModel(options, world.context());
    this.templateId = createTemplate(this.ec2, { name: 'synkti', tags: {}, ...TEMPLATE }, world.context()).templateId;
  }

  newTemplateVersion(): number {
    const template = this.ec2.templates.get(this.templateId);
    if (template === undefined) throw new Error('The template is gone.');
    return createTemplateVersion(template, TEMPLATE, this.#world.context()).version;
  }

  /** The instances that receive requests from a target group. */
  targetsIn(arn: string): Set<string> {
    const targets = this.#targets.get(arn) ?? new Set();
    this.#targets.set(arn, targets);
    return targets;
  }

  /** A call in flight takes effect even if its caller has failed since then. */
  send(call: Call, by: string, timeoutMs: number, respond: (outcome: AnyOutcome) => void): void {
    const { queue, rng, weather } = this.#world;
    const arrives = !chance(rng, weather.lostCalls);
    const isAnswered = arrives && !chance(rng, weather.lostReplies);
    queue.after(randomBetween(rng, 5, 60), () => {
      const outcome = arrives ? this.carryOut(call, by) : NO_RESPONSE;
      const returnMs = call.op === 'launch' ? randomBetween(rng, 500, 2_500) : randomBetween(rng, 5, 100);
      queue.after(isAnswered ? returnMs : timeoutMs, () => respond(isAnswered ? outcome : NO_RESPONSE));
    });
  }

  /** @param by the ID of the calling instance, or the name of another caller */
  carryOut(call: Call, by: string): AnyOutcome {
    const world = this.#world;
    // The polls of a deployment do not grow with the cluster, and end with it.
    if (by !== 'deployment' || call.op === 'launch' || call.op === 'writeSlotRecord')
      this.calls.set(call.op, (this.calls.get(call.op) ?? 0) + 1);
    const service = this.outages.size === 0 ? undefined : SERVICES.find(([, ops]) => ops.test(call.op))?.[0];
    if (service !== undefined && this.outages.has(service)) return refused('throttle', 'ServiceUnavailable');
    if (chance(world.rng, world.weather.throttle)) return refused('throttle', 'RequestLimitExceeded');
    try {
      return this.#execute(call, by);
    } catch (error) {
      if (!(error instanceof AwsError)) throw error;
      // aws/ec2.ts does the same.
      if (call.op === 'describeNode' && kindOfCode(error.code) === 'not-found') return success(null);
      return refused(kindOfCode(error.code) ?? 'configuration', error.code, error.message);
    } finally {
      if (this.ec2.outbox.length > 0) world.queue.after(0, () => world.advanceEc2());
    }
  }

  #execute(call: Call, by: string): AnyOutcome {
    const world = this.#world;
    const { ec2, parameter } = this;
    const ctx = world.context();
    switch (call.op) {
      case 'launch': {
        if (call.request.tags.some(([key, value]) => key === TAG.templateDigest && this.missingImages.has(value)))
          throw new AwsError('InvalidAMIID.NotFound', 'The image does not exist');
        const launchDenial = by.startsWith('i-') ? this.#launchDenial(call.request, by) : null;
        const caller = { role: 'node', session: by, ...(launchDenial && { launchDenial }) };
        const response = createFleet(ec2, fleetRequestOf(call.request), ctx, caller);
        const [id] = response.Instances.flatMap(({ InstanceIds }) => InstanceIds ?? []);
        if (id !== undefined && !this.launchers.has(id)) this.launchers.set(id, this.inTurns.has(call) ? 'turn' : by);
        return success(launchAnswerOf(call.request, response, (code) => kindOfCode(code) ?? 'configuration'));
      }
      case 'findNodes': {
        const Filters = call.slot === null ? [] : [{ Name: `tag:${TAG.slot}`, Values: [String(call.slot)] }];
        return success(describe(ec2, { Filters }, ctx).items.map((item) => nodeViewOf(item, ctx.wallMs)));
      }
      case 'describeNode': {
        const [item] = describeStatus(ec2, { InstanceIds: [call.instanceId], IncludeAllInstances: true }, ctx).items;
        return success(item === undefined ? null : nodeViewOf(item, ctx.wallMs, item.status !== 'impaired'));
      }
      case 'findImpaired': {
        const impaired = describeStatus(ec2, {}, ctx).items.filter(({ status }) => status === 'impaired');
        const ids = impaired.map(({ instanceId }) => instanceId).filter((id) => call.instanceIds.includes(id));
        const sinceMs = (id: string): number => world.epochMs + (world.nodes.get(id)?.failedMs ?? 0);
        return success(ids.map((instanceId) => ({ instanceId, sinceMs: sinceMs(instanceId) })));
      }
      case 'terminate':
        if (this.refusesTerminations && by !== call.instanceId) {
          this.refusedTerminations.add(call.instanceId);
          throw new AwsError('UnauthorizedOperation', 'Not authorized to perform: ec2:TerminateInstances', 403);
        }
        world.checks.nodes.onTermination(call.instanceId, by);
        if (by === 'reconciler') world.checks.reconciler.onTermination(call.instanceId);
        terminate(ec2, [call.instanceId], ctx);
        return success(null);
      case 'tagNode':
        createTags(ec2, [call.instanceId], call.tags, ctx);
        return success(null);
      case 'registerTarget':
        this.targetsIn(call.targetGroupArn).add(call.instanceId);
        return success(null);
      case 'deregisterTarget':
        this.targetsIn(call.targetGroupArn).delete(call.instanceId);
        return success(null);
      case 'readTargetHealth': {
        const state = this.passesCheck(call.instanceId) ? 'healthy' : 'unhealthy';
        return success({ state, reason: null, description: null });
      }
      case 'findTargets': {
        const targets = [...this.targetsIn(call.targetGroupArn)];
        return success(targets.map((id) => ({ instanceId: id, port: 8080, healthy: this.passesCheck(id) })));
      }
      case 'readSpec':
      case 'readSpecParameter': {
        if (parameter === null) return refused('not-found', 'ParameterNotFound');
        if (call.parameter.includes(':')) {
          const earlier = this.parameterVersions.get(Number(call.parameter.split(':')[1]));
          return earlier === undefined ? refused('not-found', 'ParameterVersionNotFound') : success(earlier);
        }
        return success(
          call.op === 'readSpec' ? countedSpec(parameter.text, parameter.version, parameter.changedMs) : parameter,
        );
      }
      case 'writeSpecParameter':
        world.stack.write(JSON.parse(call.text));
        return success(null);
      case 'requestNode':
        world.functions.requestNode(call.slot);
        return success(null);
      case 'sendDrain':
        world.nodes.get(call.instanceId)?.machine?.stop();
        return success(call.instanceId);
      case 'findDrain':
        return success(world.nodes.get(call.instanceId)?.machine?.isResponsive ? 'done' : 'pending');
      case 'publish':
        for (const event of call.events) world.functions.onPublished(event);
        return success(null);
      case 'readAlarms':
        return success(world.alarms.describe(call.names));
      case 'readErrors':
        return success(world.traffic.read(call));
      case 'readStackStatus':
        return success(world.stack.statusOf(call.stackId));
      case 'readConsole': {
        // EC2 posts the output some time after the end of an instance, and offers no latest output.
        const { console = '', endedMs = null } = world.nodes.get(call.instanceId) ?? {};
        const isPosted = !call.isLatest && endedMs !== null && world.queue.nowMs >= endedMs + 90_000;
        return success(isPosted ? console : '');
      }
      case 'countMessages':
        return success(world.load);
      case 'findOrphans':
        return success([...this.orphans.values()]);
      case 'deleteOrphan':
        world.checks.reconciler.onDeletion(call.id);
        return this.orphans.delete(call.id) ? success(null) : refused('not-found', 'InvalidVolume.NotFound');
      case 'findSpotPrices':
        return success([]);
      default:
        return this.#executeInBucket(call, by);
    }
  }

  #executeInBucket(call: Call, by: string): AnyOutcome {
    const { s3, setup } = this.#world;
    const read = (key: string): AnyOutcome => {
      const found = s3.objects.get(key);
      const awsNowMs = this.#world.context(setup.s3SkewMs).wallMs;
      return success(
        found === undefined ? null : { text: found.body, etag: found.etag, changedMs: found.atMs, awsNowMs },
      );
    };
    const write = (key: string, body: string, etag: string | null): AnyOutcome =>
      (s3.objects.get(key)?.etag ?? null) === etag
        ? success({ etag: s3.put(by, key, body).etag })
        : refused('conflict', 'PreconditionFailed');
    switch (call.op) {
      case 'readSlotRecord': {
        const found = s3.objects.get(slotKey(call.slot));
        if (found === undefined) return success(null);
        const { format: _, slot, generation, attempt, ...state } = JSON.parse(found.body);
        const slotLaunch = { slot, generation, attempt };
        return success({ slotLaunch, ...(!setup.hidesClaims && state), etag: found.etag });
      }
      case 'writeSlotRecord': {
        const { op: _, bucket: __, etag, slotLaunch, ...state } = call as SlotWrite;
        return write(slotKey(call.slot), JSON.stringify({ format: FORMAT.slotRecord, ...slotLaunch, ...state }), etag);
      }
      case 'readLock':
        return read(lockKey(call.workload));
      case 'writeLock':
        return write(lockKey(call.workload), call.body, call.etag);
      case 'readRelease':
        return read(RELEASE_KEY);
      case 'writeRelease':
        return write(RELEASE_KEY, call.body, call.etag);
      case 'readTurn':
        return setup.turns === 'off' && by.startsWith('i-') ? refused('configuration', 'AccessDenied') : read(TURN_KEY);
      case 'writeTurn':
        return write(TURN_KEY, call.body, call.etag);
      case 'readSize':
        return read(SIZE_KEY);
      case 'writeSize':
        return write(SIZE_KEY, call.body, call.etag);
      case 'putObject':
        s3.put(by, call.key, call.body);
        return success(null);
      case 'readObject':
        return success(s3.objects.get(call.key)?.body ?? null);
      case 'findObjects': {
        const { entries, more } = s3.list(call.prefix, call.after);
        const objects = entries.map(({ key, bytes, modifiedMs }) => ({ key, bytes, modifiedMs: modifiedMs }));
        return success({ objects: objects.slice(0, call.limit), more: more || objects.length > call.limit });
      }
      case 'countOpenTasks':
        return success(s3.list(OPEN, null).entries.flatMap(({ key }) => expandOpenKey(key)).length);
      case 'createMarker':
        return write(call.key, '', null);
      case 'readMarker': {
        const found = s3.objects.get(call.key);
        return found === undefined ? refused('not-found', 'NotFound') : success(wallMs(found.atMs));
      }
      case 'findReport':
        return success(s3.under(`incidents/${call.instanceId}`).length > 0);
      case 'readReport':
        return success(s3.objects.get(s3.under(`incidents/${call.instanceId}`)[0] ?? '')?.body ?? null);
      default:
        throw new Error(`The simulation lacks the call ${call.op}. Add it to test/dst/world/cloud.ts.`);
    }
  }

  /** The result of the load balancer's check of a registered instance. */
  passesCheck(instanceId: string): boolean {
    return this.#world.nodes.get(instanceId)?.machine?.isWorking ?? false;
  }

  /** @throws AwsError if EC2 would reject the whole call */
  #launchDenial(request: LaunchRequest, by: string): AwsError | null {
    if (this.rights === null) return null;
    const { behavior } = this.ec2.options;
    const { capacityType } = request;
    if (!this.#denials.has(capacityType)) {
      this.#denials.set(capacityType, findMissingPermission(request, this.rights, behavior));
    }
    const missing = this.#denials.get(capacityType) ?? null;
    if (missing === null) return null;
    this.deniedAgents.add(by);
    const denial = new AwsError('UnauthorizedOperation', `Not authorized to perform: ${missing.action}`, 403);
    if (missing.action === 'ec2:CreateFleet' || behavior.fleetLaunchDenial === 'error') throw denial;
    return denial;
  }
}

interface SlotWrite {
  readonly op: string;
  readonly bucket: string;
  readonly etag: string | null;
  readonly slotLaunch: SlotLaunch;
}
