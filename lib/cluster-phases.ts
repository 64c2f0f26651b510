/**
 * The phases in which the constructor of `SynktiCluster` creates its resources. The order of the phases, and of the calls
 * in them, determines the order of resources and policy statements in the template.
 */
import {
  type aws_ec2 as ec2,
  aws_iam as iam,
  Lazy,
  RemovalPolicy,
  type aws_s3 as s3,
  aws_ssm as ssm,
  Token,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { type AgentAsset, agentAsset } from './bundles.ts';
import { type Capacity, resolveCapacity } from './capacity.ts';
import type { SynktiClusterProps } from './cluster-props.ts';
import { reconcileInterval } from './failover.ts';
import { Fallback } from './fallback/fallback.ts';
import type { ProofWait } from './fallback/proof.ts';
import { bucketContents, type ChosenTypes, chosenTypes, slotsResource } from './fallback/slots.ts';
import { withImageArchitecture } from './images.ts';
import { type Machine, resolveMachine, volumeLimits } from './machine.ts';
import { defaultClusterName, specParameterName } from './names.ts';
import { keepNodePermissions } from './node/former-permissions.ts';
import { allowImageVolumes } from './node/image-volume.ts';
import { nodePermissions, outputPermission } from './node/node-permissions.ts';
import { grantVolumeKey } from './node/volume-key.ts';
import type { OwnCluster } from './own-cluster.ts';
import { addPermissions } from './policy.ts';
import { failoverDefaults } from './scaling.ts';
import { keepsTasks, LOG_RETENTION } from './storage.ts';

/** Describes the cluster's nodes, with all defaults applied. */
export interface NodeSettings {
  readonly agent: AgentAsset;
  readonly capacity: Capacity;
  readonly machine: Machine;
}

/** The parts of a cluster that the phases after the fallback functions connect. */
export interface ClusterParts extends NodeSettings {
  readonly subnets: readonly ec2.ISubnet[];
  readonly bucket: s3.Bucket;
  readonly nodePolicy: iam.Policy;
  readonly fallback: Fallback;
}

export function resolveClusterName(cluster: Construct, props: SynktiClusterProps): string {
  const name = props.clusterName ?? defaultClusterName(cluster);
  // Names of parameters, tags, and IAM permissions contain the cluster name, and other stacks use it.
  if (Token.isUnresolved(name)) {
    throw new Error(`${cluster.node.path}: clusterName is a token. Use a literal name, which is known at synth.`);
  }
  return name;
}

export const bucketRemovalPolicy = (props: SynktiClusterProps): RemovalPolicy =>
  props.removalPolicy ?? (keepsTasks(props, props.workload) ? RemovalPolicy.RETAIN : RemovalPolicy.DESTROY);

/** Adds the agent's bundle as an asset, and applies the defaults for the capacity and the machine. */
export function resolveNodeSettings(cluster: Construct, props: SynktiClusterProps, zones: number): NodeSettings {
  const agent = agentAsset(cluster);
  const capacity = resolveCapacity(withImageArchitecture(props.capacity ?? {}, props.workload), props.workload, zones);
  return { agent, capacity, machine: resolveMachine(props.machine ?? {}, capacity, props.workload) };
}

/** @param produceSpec runs at synth, when all workloads have been added */
export function createSpecParameter(cluster: OwnCluster, produceSpec: () => string): ssm.StringParameter {
  return new ssm.StringParameter(cluster, 'Spec', {
    parameterName: specParameterName(cluster.clusterName),
    description: `Spec (desired state) of the Synkti cluster ${cluster.clusterName}`,
    // Many capacity pools and workloads can exceed the 4 KB of a standard parameter.
    tier: ssm.ParameterTier.INTELLIGENT_TIERING,
    stringValue: Lazy.string({ produce: produceSpec }),
  });
}

/**
 * Creates the agents' policy, which is still empty. It cannot be the role's default policy, because the launch template
 * depends on that one, and this one depends on the launch template.
 */
export function createNodePolicy(cluster: OwnCluster): iam.Policy {
  const policy = new iam.Policy(cluster, 'NodePolicy');
  cluster.role.attachInlinePolicy(policy);
  // Agents act on the spec as soon as they read it, so their permissions must exist.
  cluster.specParameter.node.addDependency(policy);
  return policy;
}

export function createFallback(
  cluster: OwnCluster,
  capacity: Capacity,
  subnets: readonly ec2.ISubnet[],
  bucket: s3.Bucket,
): Fallback {
  const props = cluster._props;
  return new Fallback(cluster, {
    subnets,
    retention: props.logRetention ?? LOG_RETENTION,
    emptiesBucket: bucketRemovalPolicy(props) === RemovalPolicy.DESTROY,
    findsTypes: capacity.requirements !== undefined,
    reconcileInterval: reconcileInterval({ ...failoverDefaults(props.scaling, capacity), ...props.failover }),
    lease: props.lease,
    startsWithTasks: props.scaling !== undefined && capacity.min === 0 ? bucket : undefined,
  });
}

/** Returns the policies of the functions that replace lost nodes. The lifecycle function launches the first ones. */
export const launcherPolicies = ({ interruption, termination, reconciler }: Fallback): iam.Policy[] => [
  interruption.policy,
  termination.policy,
  reconciler.policy,
];

/** If the volumes have a customer-managed key, lets the agents and the functions use it. */
export function allowVolumeKey(cluster: OwnCluster, { machine, nodePolicy, fallback }: ClusterParts): void {
  if (machine.volumeKey === undefined) return;
  grantVolumeKey(cluster, machine.volumeKey, [nodePolicy, ...launcherPolicies(fallback), fallback.lifecycle.policy]);
}

/** Lets the deployment find instance types that meet the requirements. Returns undefined if there are no requirements. */
export function chooseInstanceTypes(
  cluster: OwnCluster,
  { capacity, fallback, subnets }: ClusterParts,
): ChosenTypes | undefined {
  const { requirements, architecture } = capacity;
  return requirements === undefined ? undefined : chosenTypes(cluster, fallback, requirements, architecture, subnets);
}

/** Grants the permissions that agents need regardless of their workloads. */
export function grantAgentPermissions(cluster: OwnCluster, parts: ClusterParts, chosen: ChosenTypes | undefined): void {
  const { agent, capacity, machine, subnets, nodePolicy, fallback } = parts;
  const instanceTypes = chosen?.names ?? capacity.types.map((type) => type.toString());
  const { maxTaskDiskGiB } = capacity;
  const volume = maxTaskDiskGiB === undefined ? undefined : volumeLimits(machine, maxTaskDiskGiB);
  const permissions = nodePermissions(cluster, subnets, { instanceTypes, volume }, fallback.interruption);
  addPermissions(nodePolicy, ...permissions, agent.permission);
  keepNodePermissions(cluster, nodePolicy, permissions);
  const { workloadLogGroup } = cluster._props;
  if (workloadLogGroup !== undefined) addPermissions(nodePolicy, outputPermission(workloadLogGroup));
  if (machine.imageSnapshots) cluster.specParameter.node.addDependency(allowImageVolumes(cluster));
}

/** Adds the custom resources for the bucket's contents and for the slots, which the lifecycle function handles. */
export function addLifecycleResources(
  cluster: OwnCluster,
  { subnets, bucket, nodePolicy, fallback }: ClusterParts,
): ProofWait {
  const writers = [nodePolicy, ...launcherPolicies(fallback), ...(bucket.policy === undefined ? [] : [bucket.policy])];
  const functions = [fallback.interruption, fallback.termination, fallback.reconciler].map(({ handler }) => handler);
  const inputs = [cluster.specParameter, cluster.launchTemplate, cluster.node.findChild('Attributes')];
  bucketContents(cluster, fallback, bucket, [...writers, ...functions, ...inputs]);
  const network = subnets.map((subnet) => subnet.internetConnectivityEstablished);
  return slotsResource(cluster, fallback, network);
}
