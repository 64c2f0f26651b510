/**
 * Two custom resources for tasks that CloudFormation cannot do. The lifecycle function handles both.
 *
 * CloudFormation creates the slots after all resources that a node needs and deletes them first, so these resources
 * exist while it runs. The triggers of the reconciler follow the slots: a deployment that stops earlier never deletes
 * the slots, so nothing would terminate a node that the reconciler had launched.
 *
 * CloudFormation creates the bucket contents before every permission to write to the bucket, and deletes them after these
 * permissions. So no node, function, or load balancer can write to the bucket after the lifecycle function empties it.
 */

import {
  CfnDeletionPolicy,
  CustomResource,
  type aws_ec2 as ec2,
  aws_events as events,
  Fn,
  Lazy,
  Stack,
  type aws_s3 as s3,
  Token,
} from 'aws-cdk-lib';
import { Construct, Dependable, type IConstruct, type IDependable } from 'constructs';
import { type InstanceRequirements, requirementsJson } from '../instance-requirements.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { RELEASE } from '../release.ts';
import { clusterUid } from '../spec-json.ts';
import { splitsOverGpus } from '../vllm.ts';
import { type Fallback, LIFECYCLE_TIMEOUT } from './fallback.ts';
import { ProofWait } from './proof.ts';

const DEPLOYMENT = 'Deployment';
/** The children of clusters that are created after the slots. */
const lateChildren = new WeakSet<IConstruct>();

/** Creates a child of the cluster only when its nodes are launched, the reconciler runs, and the wait has ended. */
export function createAfterNodes(cluster: OwnCluster, { triggers }: Fallback, child: IConstruct): void {
  lateChildren.add(child);
  child.node.addDependency(...triggers, cluster.node.findChild(DEPLOYMENT));
}

/**
 * Launches the first nodes, waits for the proof of their version, and terminates all nodes at deletion.
 *
 * @param network the resources that nodes need to reach the internet
 */
export function slotsResource(cluster: OwnCluster, fallback: Fallback, network: readonly IDependable[]): ProofWait {
  const { lifecycle, triggers } = fallback;
  const resource = new CustomResource(cluster, 'Slots', {
    resourceType: 'Custom::SynktiSlots',
    serviceToken: lifecycle.handler.functionArn,
    serviceTimeout: LIFECYCLE_TIMEOUT,
    properties: {
      ClusterUid: clusterUid(Stack.of(cluster)),
      // Updates this resource when the spec changes.
      Spec: cluster.specParameter.stringValue,
    },
  });
  const deployment = new Construct(cluster, DEPLOYMENT);
  const wait = new ProofWait(cluster, deployment, fallback, resource);
  resource.node.addDependency(...network, allBut(cluster, fallback, [resource, deployment, ...triggers]));
  for (const trigger of triggers) trigger.node.addDependency(resource);
  return wait;
}

/**
 * Empties the bucket at deletion. The resource also exists if the bucket is retained: if the resource disappeared from
 * the template, CloudFormation would delete it, and the function would empty the bucket.
 *
 * An update of the resource fails if it skips a release. So all that nodes and functions read or run waits for it.
 *
 * @param later those resources, and the permissions to write to the bucket
 */
export function bucketContents(
  cluster: OwnCluster,
  { lifecycle }: Fallback,
  bucket: s3.Bucket,
  later: readonly IConstruct[],
): void {
  const resource = new CustomResource(cluster, 'Contents', {
    resourceType: 'Custom::SynktiContents',
    serviceToken: lifecycle.handler.functionArn,
    serviceTimeout: LIFECYCLE_TIMEOUT,
    properties: {
      Bucket: bucket.bucketName,
      Empty: Lazy.any({ produce: () => isDeleted(bucket) }),
      KeepsResults: Lazy.any({ produce: () => isDeletedByDefault(cluster) }),
      Release: RELEASE,
    },
  });
  for (const one of later) one.node.addDependency(resource);
}

/** A cluster with tasks keeps its bucket by default, so one that deletes it all the same was told to. */
const isDeletedByDefault = ({ _props, _workloads }: OwnCluster): boolean =>
  _props.removalPolicy === undefined && _props.lease === undefined && _workloads.every(({ _tasks }) => !_tasks);

/** Follows the template, because apps and later workloads can change the policy of the bucket. */
const isDeleted = (bucket: s3.Bucket): boolean =>
  (bucket.node.defaultChild as s3.CfnBucket).cfnOptions.deletionPolicy === CfnDeletionPolicy.DELETE;

/**
 * Depends on all children of the cluster except the given ones, including children that are added later. The rules of
 * `onEvent` are exceptions: CloudFormation must delete them immediately after the policies of their targets, because
 * EventBridge could not deliver later events.
 */
function allBut(cluster: OwnCluster, fallback: Fallback, later: readonly IConstruct[]): IDependable {
  const rest: IDependable = {};
  Dependable.implement(rest, {
    get dependencyRoots() {
      const children = cluster.node.children.filter((child) => child !== fallback && !(child instanceof events.Rule));
      return [...children, ...fallback.node.children].filter(
        (child) => !later.includes(child) && !lateChildren.has(child),
      );
    },
  });
  return rest;
}

/** Where a Region has no small GPUs, the next type has eight large ones, and costs twenty times as much. */
const MAX_OVERSIZE = 4;
/** The smallest GPUs that a model gets have about this much, so a smaller need counts as this one. */
const USUAL_GPU_MIB = 24 * 1_024;

export interface ChosenTypes {
  /** Token for the list in JSON. */
  readonly json: number;
  readonly names: readonly string[];
}

export function chosenTypes(
  scope: OwnCluster,
  { lifecycle }: Fallback,
  requirements: InstanceRequirements,
  architecture: ec2.InstanceArchitecture,
  subnets: readonly ec2.ISubnet[],
): ChosenTypes {
  // Many models start only with some numbers of GPUs. With `acceleratorCountMax`, the user has chosen the numbers.
  const sameAccelerators =
    splitsOverGpus(scope._props.workload._container) && requirements.acceleratorCountMax === undefined;
  const neededMiB = requirements.acceleratorMemoryMin?.toMebibytes() ?? 0;
  const isAutomatic = scope._props.capacity?.requirements === undefined;
  const request = {
    ...requirementsJson(requirements, architecture),
    zones: subnets.map(({ availabilityZone }) => availabilityZone),
    ...(sameAccelerators ? { sameAccelerators } : {}),
    ...(isAutomatic && { acceleratorMemoryCeilingMiB: MAX_OVERSIZE * Math.max(neededMiB, USUAL_GPU_MIB) }),
  };
  const resource = new CustomResource(scope, 'InstanceTypes', {
    resourceType: 'Custom::SynktiInstanceTypes',
    serviceToken: lifecycle.handler.functionArn,
    serviceTimeout: LIFECYCLE_TIMEOUT,
    properties: { Requirements: Stack.of(scope).toJsonString(request) },
  });
  resource.node.addDependency(lifecycle.policy);
  // The list poses as a number, because the CDK would put quotes around a string token in the spec's JSON.
  return {
    json: Token.asNumber(resource.getAtt('InstanceTypes')),
    names: Fn.split(',', resource.getAttString('Names')),
  };
}
