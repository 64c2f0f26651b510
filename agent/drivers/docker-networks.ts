/** The Docker Engine API's calls for networks. They are part of the client in docker-engine.ts. */
import { MINUTE_MS } from '@synkti/core/units';
import { type DockerCall, type DockerResult, ignoreBody } from './docker-call.ts';

interface Network {
  readonly id: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** The time limit to create or remove a network. */
const TIMEOUT_MS = MINUTE_MS;

export function networkCalls(call: DockerCall) {
  return {
    /**
     * Returns the ID of the default network. A new ID shows that Docker has restarted, because Docker recreates this
     * network whenever it starts without surviving containers. The call uses a new connection, because Docker keeps
     * responding on open connections while it shuts down.
     */
    bridgeId: (): Promise<DockerResult<string>> =>
      call('GET', '/networks/bridge', ({ body }) => parseNetwork(body).id, { agent: false }),

    /** Returns the address at which containers in the default network reach the node. */
    bridgeAddress: (): Promise<DockerResult<string>> =>
      call('GET', '/networks/bridge', ({ body }) => parseGateway(body)),

    /** Returns the network, or null if it does not exist. */
    findNetwork: (name: string): Promise<DockerResult<Network | null>> =>
      call('GET', `/networks/${name}`, ({ status, body }) => (status === 404 ? null : parseNetwork(body)), {
        acceptedStatuses: [404],
      }),

    removeNetwork: (id: string): Promise<DockerResult<null>> =>
      call('DELETE', `/networks/${id}`, ignoreBody, { acceptedStatuses: [404], timeoutMs: TIMEOUT_MS }),

    /** Creates a bridge network. Its gateway becomes one of this machine's addresses. */
    createNetwork(
      name: string,
      subnet: string,
      gateway: string,
      labels: Network['labels'],
    ): Promise<DockerResult<null>> {
      const IPAM = { Config: [{ Subnet: subnet, Gateway: gateway }] };
      const body = JSON.stringify({ Name: name, CheckDuplicate: true, IPAM, Labels: labels });
      return call('POST', '/networks/create', ignoreBody, { body, timeoutMs: TIMEOUT_MS });
    },
  };
}

function parseNetwork(body: string): Network {
  const { Id, Labels } = JSON.parse(body) as { Id: string; Labels?: Record<string, string> | null };
  return { id: Id, labels: Labels ?? {} };
}

function parseGateway(body: string): string {
  const { IPAM } = JSON.parse(body) as { IPAM: { Config: { Subnet: string; Gateway?: string }[] } };
  const ipv4 = IPAM.Config.find(({ Subnet }) => Subnet.includes('.'));
  if (ipv4 === undefined) throw new Error('The network has no IPv4 subnet.');
  // When Docker runs for the first time, it reports no gateway, although it uses the subnet's first address as one.
  return ipv4.Gateway || ipv4.Subnet.replace(/(\d+)\/\d+$/, (_, lastOctet: string) => String(Number(lastOctet) + 1));
}
