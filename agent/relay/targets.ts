/** Reads the nodes of the engines from their target group, with the role of the relay's workload. */
import { EC2Client } from '@aws-sdk/client-ec2';
import { ElasticLoadBalancingV2Client } from '@aws-sdk/client-elastic-load-balancing-v2';
import { type ClientConfig, clientOptions } from '@synkti/aws/client';
import { describeInstances, describeTargets } from '@synkti/aws/describe';
import type { NodeList } from '@synkti/core/relay/affinity/nodes';

const TIMEOUT_MS = 5_000;
/** EC2 allows this many values in the filters of a call. Further nodes follow in the next one. */
const MAX_FILTER_VALUES = 200;

/** The returned function throws the errors of the SDK. It repeats no call, and asks EC2 only about new nodes. */
export function targetReader(targetGroupArn: string, config: ClientConfig): () => Promise<NodeList> {
  const elbv2 = new ElasticLoadBalancingV2Client(clientOptions(config, 1));
  const ec2 = new EC2Client(clientOptions(config, 1));
  let addresses = new Map<string, string | undefined>();
  return async () => {
    const options = { abortSignal: AbortSignal.timeout(TIMEOUT_MS) };
    const targets = await describeTargets(elbv2, targetGroupArn, options);
    addresses = new Map(targets.map(({ instanceId }) => [instanceId, addresses.get(instanceId)]));
    const unknown = targets.filter(({ instanceId }) => addresses.get(instanceId) === undefined);
    if (unknown.length > 0) {
      // Unlike a list of IDs, a filter does not fail for an instance that EC2 does not show yet.
      const Values = unknown.slice(0, MAX_FILTER_VALUES).map(({ instanceId }) => instanceId);
      const instances = await describeInstances(ec2, { Filters: [{ Name: 'instance-id', Values }] }, options);
      // A terminated instance has no address.
      for (const { InstanceId = '', PrivateIpAddress = '' } of instances) addresses.set(InstanceId, PrivateIpAddress);
    }
    const nodes = (isHealthy: boolean): string[] =>
      targets
        .filter(({ instanceId, state }) => (state === 'healthy') === isHealthy && addresses.get(instanceId))
        .map(({ instanceId, port }) => `${addresses.get(instanceId)}:${port}`);
    return { healthy: nodes(true), others: nodes(false) };
  };
}
