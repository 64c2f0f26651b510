/** The parameters that a stack would write for the local cluster. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { VERSION } from '@synkti/aws/version';
import { type Interpreter, LOCAL_BUCKET, LOCAL_CLUSTER, LOCAL_REGION, type LocalNode } from '@synkti/client/local';
import { specParameterName } from '@synkti/core/spec/spec';
import { FEATURES } from '@synkti/core/tasks/queue/nodes/features';
import { EMPTY_PYTHON, PYTHON } from '@synkti/core/tasks/rules';
import { listen } from '@synkti/emulator/parts';

/** The only loopback address that macOS has. */
export const LOOPBACK = '127.0.0.1';
export const ACCOUNT = '123456789012';
export const CLUSTER_UID = 'local';
export const ZONE = `${LOCAL_REGION}a`;
export const SUBNET = 'subnet-0000000000000000a';
export const GOSSIP_SECRET = 'gossip';

interface Facts {
  readonly size: LocalNode;
  readonly python: Interpreter | null;
  /** The folder with the commands of a Python without packages. It is null if this machine cannot create one. */
  readonly emptyPython: string | null;
  readonly gossipPort: number;
}

export function parametersOf({ size, python, emptyPython, gossipPort }: Facts): Record<string, string> {
  const { instanceType, ...offer } = size;
  const environment = {
    // Tasks may name data in no other bucket.
    SYNKTI_DATA_BUCKETS: '',
    ...(python && { [PYTHON]: python.version }),
    ...(emptyPython !== null && { [EMPTY_PYTHON]: emptyPython }),
  };
  const spec = {
    format: 1,
    version: 1,
    cluster: LOCAL_CLUSTER,
    clusterUid: CLUSTER_UID,
    desired: 1,
    launch: {
      templateId: 'lt-00000000',
      templateVersion: 1,
      instanceTypes: [instanceType],
      subnets: [{ zone: ZONE, subnetId: SUBNET }],
      onDemandAfter: 3,
    },
    workloads: [{ kind: 'tasks', name: 'tasks', inspection: true, environment, ...offer }],
    // A new node would have the same disk, and none of the installed packages.
    policy: { repair: false },
    gossip: { preset: 'local', pacePercent: 100, port: gossipPort, secretId: GOSSIP_SECRET },
    bucket: LOCAL_BUCKET,
  };
  return {
    [specParameterName(LOCAL_CLUSTER)]: JSON.stringify(spec),
    [`/synkti/${LOCAL_CLUSTER}/attributes`]: `${LOCAL_BUCKET},,,features=${Object.keys(FEATURES).join(' ')},release=${VERSION}`,
  };
}

/** The agent listens with TCP and UDP, though it has no peers. Other users can have a cluster on this machine too. */
export async function freeGossipPort(triesLeft = 10): Promise<number> {
  const [tcp, udp] = [createServer(), createSocket('udp4')];
  try {
    const port = await listen(tcp, LOOPBACK, 0);
    await once(udp.bind(port, LOOPBACK), 'listening');
    return port;
  } catch (error) {
    if (triesLeft === 0) throw error;
    return await freeGossipPort(triesLeft - 1);
  } finally {
    tcp.close();
    udp.close();
  }
}
