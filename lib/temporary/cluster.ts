/**
 * The temporary cluster object that users receive. It makes infrastructure a library, with cleanup in the style of RAII:
 * the object owns the stack, and `await using` deletes the stack at the end of the scope. A killed process runs no
 * cleanup, so the cluster also deletes itself when its lease expires (lease.ts).
 */

import type { Instance } from '@aws-sdk/client-ec2';
import { DescribeListenersCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { describeInstances, healthyTargets } from '@synkti/aws/describe';
import { nodeView } from '@synkti/aws/ec2';
import { changeSpec } from '@synkti/client';
import { poll } from '@synkti/client/stacks';
import { TAG } from '@synkti/core/cloud/tags';
import { isLoopback } from '@synkti/core/loopback';
import { countText } from '@synkti/core/text/format';
import type { Aws } from './aws.ts';
import { TemporaryClusterError } from './error.ts';
import type { ClusterHandle } from './handle.ts';
import type { Request } from './options.ts';
import { OUTPUT } from './synth.ts';
import type { TemporaryCluster, TemporaryNode } from './types.ts';

/** @throws errors of the SDK */
export async function temporaryClusterOf(
  aws: Aws,
  handle: ClusterHandle,
  request: Request,
  outputs: Readonly<Record<string, string>>,
  deleteCluster: () => Promise<void>,
): Promise<TemporaryCluster> {
  const { name, say } = request;
  const targets = outputs[OUTPUT.targets] ?? null;
  const endpoint = await endpointOf(aws, outputs);
  let desired = request.nodes;

  /** Rejects calls after the deletion. */
  async function held<T>(work: () => Promise<T>): Promise<T> {
    if (handle.isDeleted) throw new TemporaryClusterError('DELETED', `The cluster ${name} is already deleted.`);
    try {
      return await work();
    } catch (error) {
      throw aws.explain(error);
    }
  }
  return {
    name,
    region: aws.region,
    endpoint,
    bucket: outputs[OUTPUT.bucket] ?? '',
    stackId: handle.stackId ?? '',
    nodes: () => held(() => nodesOf(aws, name)),
    ready: (nodes = desired) =>
      held(() => {
        checkCount(nodes);
        return waitReady(aws, { ...request, ready: nodes }, targets, AbortSignal.timeout(request.timeoutMs), say);
      }),
    scale: (nodes) =>
      held(async () => {
        checkCount(nodes);
        await changeSpec({ ssm: aws.ssm, name, parameter: outputs[OUTPUT.spec] ?? '' }, (spec) => {
          spec.desired = nodes;
        });
        desired = nodes;
      }),
    delete: deleteCluster,
    [Symbol.asyncDispose]: deleteCluster,
  };
}

function checkCount(nodes: number): void {
  if (Number.isInteger(nodes) && nodes >= 1 && nodes <= 1_000) return;
  throw new TemporaryClusterError(
    'OPTION',
    `The number of nodes must be a whole number from 1 to 1000, not ${String(nodes)}.`,
  );
}

/** The AWS emulator maps ports that require root (docs/rehearsal.md). */
const portAt = (aws: Aws, port: number): number =>
  aws.endpoint !== null && isLoopback(aws.endpoint) && port < 1_024 ? port + 8_000 : port;

async function endpointOf(aws: Aws, outputs: Readonly<Record<string, string>>): Promise<string | null> {
  const host = outputs[OUTPUT.balancer];
  const arn = outputs[OUTPUT.listener];
  if (host === undefined || arn === undefined) return null;
  const { Listeners } = await aws.elbv2.send(new DescribeListenersCommand({ ListenerArns: [arn] }));
  const { Protocol = 'HTTP', Port = 80 } = Listeners?.[0] ?? {};
  return new URL(`${Protocol.toLowerCase()}://${host}:${portAt(aws, Port)}`).origin;
}

/**
 * Waits for the nodes and the load balancer, because a node can serve before the load balancer sends requests to it. A
 * workload with `replicas` has fewer targets than nodes.
 *
 * @throws TemporaryClusterError NOT_READY if the signal aborts the wait
 */
export async function waitReady(
  aws: Aws,
  { name, ready, workload }: Pick<Request, 'name' | 'ready' | 'workload'>,
  targetGroupArn: string | null,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<void> {
  if (ready === 0) return;
  const wanted = targetGroupArn === null ? 0 : Math.min(ready, workload._options.replicas ?? ready);
  let progress = '';
  const isReady = async (): Promise<true | null> => {
    const serving = servingSlots(await nodesOf(aws, name));
    const healthy = targetGroupArn === null ? 0 : await healthyTargets(aws.elbv2, targetGroupArn);
    const text = `${serving} of ${countText(ready, 'node serves', 'nodes serve')}${targetGroupArn === null ? '' : `, ${healthy} receive requests`}`;
    if (text !== progress) say(text);
    progress = text;
    return serving >= ready && healthy >= wanted ? true : null;
  };
  await poll(isReady, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error;
    const state = progress === '' ? 'EC2 returned no state' : progress;
    throw new TemporaryClusterError('NOT_READY', `The cluster ${name} was not ready in time: ${state}.`);
  });
}

const LIVE = ['pending', 'running', 'stopping', 'stopped', 'shutting-down'];

/** Returns the nodes that are not terminated, by slot. @throws errors of the SDK */
export async function nodesOf(aws: Aws, cluster: string): Promise<TemporaryNode[]> {
  const Filters = [
    { Name: `tag:${TAG.cluster}`, Values: [cluster] },
    { Name: 'instance-state-name', Values: LIVE },
  ];
  const found = (await describeInstances(aws.ec2, { Filters })).flatMap(nodeOf);
  return found.sort((a, b) => (a.slot ?? Infinity) - (b.slot ?? Infinity) || (a.id < b.id ? -1 : 1));
}

function nodeOf(instance: Instance): TemporaryNode[] {
  const view = nodeView(instance, null);
  if (view === null) return [];
  const { instanceId: id, slotLaunch, zone, instanceType, lifecycle, privateIp: privateAddress, state, phase } = view;
  const address = instance.PublicIpAddress || privateAddress;
  const place = { zone, instanceType, capacityType: lifecycle, address, privateAddress };
  return [{ id, slot: slotLaunch?.slot ?? null, ...place, state, phase: phase ?? 'starting' }];
}

/** Counts the slots with a serving node. Pure. */
export const servingSlots = (nodes: readonly TemporaryNode[]): number =>
  new Set(
    nodes.flatMap(({ slot, state, phase }) =>
      slot !== null && state === 'running' && phase === 'serving' ? [slot] : [],
    ),
  ).size;
