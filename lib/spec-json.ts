/**
 * The cluster's spec as JSON. It uses the types of core/, so an incompatible change of the format does not compile.
 * jsii compiles lib/ alone, so only types are imported. test/lib/spec-json.test.ts reads the result with core's parser.
 */

import type { DeploymentSpec, LaunchSpec, PolicySpec, PoolSpec, Spec } from '@synkti/core/spec/spec';
import {
  type Duration,
  type aws_ec2 as ec2,
  Fn,
  type IResolveContext,
  Lazy,
  type aws_logs as logs,
  type Stack,
  type aws_s3 as s3,
  type aws_secretsmanager as secretsmanager,
  Token,
} from 'aws-cdk-lib';
import type { Capacity } from './capacity.ts';
import { type drainTimes, type FailoverOptions, reconcileInterval } from './failover.ts';
import { type Machine, rootVolumeSpec } from './machine.ts';
import { GOSSIP_PORT } from './names.ts';
import type { WrittenScaling } from './scaling.ts';
import type { Open, WrittenWorkload } from './workload.ts';

interface WrittenLaunch extends Omit<LaunchSpec, 'pools'> {
  /** A number if a token represents the list. */
  readonly instanceTypes: readonly string[] | number;
  readonly subnets: readonly Omit<PoolSpec, 'instanceType'>[];
}

export interface WrittenSpec {
  readonly cluster: string;
  readonly capacity: Capacity;
  readonly machine: Machine;
  /** Undefined: the number of nodes is fixed. */
  readonly scaling: WrittenScaling | undefined;
  /** A token for a JSON list of types that EC2 selects at deployment. Undefined: use the types in `capacity`. */
  readonly chosenTypes: number | undefined;
  readonly launchTemplate: ec2.LaunchTemplate;
  readonly templateDigest: string;
  readonly subnets: readonly ec2.ISubnet[];
  readonly workloads: readonly WrittenWorkload[];
  readonly failover: FailoverOptions;
  readonly drainTimes: ReturnType<typeof drainTimes>;
  readonly deployment: Open<DeploymentSpec> | undefined;
  readonly trialTime: Duration | undefined;
  readonly requestMs: number | undefined;
  readonly secret: secretsmanager.ISecret;
  readonly bucket: s3.IBucket;
  /** For the output of the workloads. */
  readonly logGroup: logs.ILogGroup | undefined;
}

/** Returns the spec as JSON, with tokens for values that are known only at deployment. */
export function specJson(stack: Stack, spec: WrittenSpec): string {
  const { capacity, failover } = spec;
  const { maxTaskDiskGiB } = capacity;
  const { planned, hurried } = spec.drainTimes;
  const policy: Open<PolicySpec> = {
    rebalance: failover.rebalance?._inSpec,
    drainMs: (hurried ? planned : failover.drainTime)?.toMilliseconds(),
    hurriedDrainMs: hurried?.toMilliseconds(),
    taskWaitMs: failover.taskWaitTime?.toMilliseconds(),
    keepServingMs: failover.keepServing?.toMilliseconds(),
    requestMs: spec.requestMs,
    bootTimeoutMs: failover.bootTimeout?.toMilliseconds(),
    reconcileMs: failover.reconcileInterval && reconcileInterval(failover).toMilliseconds(),
    repair: failover.repair,
    trialMs: spec.trialTime?.toMilliseconds(),
  };
  const json: Omit<Spec, 'launch' | 'workloads' | 'policy' | 'scaling' | 'logGroup' | 'deployment'> & {
    readonly deployment: Open<DeploymentSpec> | undefined;
    readonly logGroup: string | undefined;
    readonly scaling: WrittenScaling | undefined;
    readonly launch: WrittenLaunch;
    readonly workloads: readonly WrittenWorkload[];
    readonly policy: Open<PolicySpec>;
  } = {
    format: 1,
    // A minimum. Agents use the version of the SSM parameter, which increases with every change.
    version: 1,
    cluster: spec.cluster,
    clusterUid: clusterUid(stack),
    desired: capacity.desired,
    scaling: spec.scaling,
    launch: {
      templateId: spec.launchTemplate.launchTemplateId ?? '',
      templateVersion: Token.asNumber(Token.asAny(spec.launchTemplate.latestVersionNumber)),
      templateDigest: spec.templateDigest,
      // Types and subnets are shorter than a list of all their combinations.
      instanceTypes: spec.chosenTypes ?? capacity.types.map((type) => type.toString()),
      subnets: spec.subnets.map(({ subnetId, availabilityZone: zone }) => ({ zone, subnetId })),
      onDemandAfter: capacity.onDemandAfter,
      onDemandBase: capacity.onDemandBase,
      ...(capacity.balanceZones ? {} : { balanceZones: false }),
      ...(capacity.maxZoneSpotPercent !== undefined && { maxZoneSpotPercent: capacity.maxZoneSpotPercent }),
      ...(capacity.maxNodeAge && { maxNodeAgeMs: capacity.maxNodeAge.toMilliseconds() }),
      ...(maxTaskDiskGiB !== undefined && { maxTaskDiskGiB, rootVolume: rootVolumeSpec(spec.machine) }),
    },
    workloads: spec.workloads,
    policy,
    deployment: spec.deployment,
    gossip: { preset: 'lan', port: GOSSIP_PORT, secretId: spec.secret.secretArn },
    bucket: spec.bucket.bucketName,
    logGroup: spec.logGroup?.logGroupName,
  };
  return escapeBraces(stack.toJsonString(json));
}

/** SSM rejects `{{` in a parameter, so the second brace becomes a JSON escape, as in core/spec/spec.ts. */
function escapeBraces(json: string): string {
  const escaped = (text: unknown): unknown => (typeof text === 'string' ? text.replaceAll('{{', '{\\u007b') : text);
  const produce = (context: IResolveContext): unknown => {
    const resolved = context.resolve(json);
    const join: readonly [string, readonly unknown[]] | undefined = resolved['Fn::Join'];
    return join === undefined ? escaped(resolved) : { 'Fn::Join': [join[0], join[1].map(escaped)] };
  };
  return Token.asString(Lazy.uncachedAny({ produce }));
}

/**
 * The first eight hex digits of the UUID in the stack ID. They are the lowest bits of the stack's creation time. The
 * last twelve digits identify an AWS host, so two stacks can have the same ones.
 */
export const clusterUid = (stack: Stack): string =>
  Fn.select(0, Fn.split('-', Fn.select(2, Fn.split('/', stack.stackId))));
