/** Finds ports that a node cannot open for its workloads. */
import type { PortRange } from '@synkti/core/spec/spec';
import { GOSSIP_PORT } from '../names.ts';
import { portRange } from '../node/peer-ports.ts';
import type { Workload } from '../workload.ts';
import { isPort } from './containers.ts';
import type { Finding } from './finding.ts';

/** Docker starts a proxy process for each published port. */
const MAX_PUBLISHED = 100;
/** The limit of the parser of the spec. */
const MAX_RANGES = 20;

const peerRanges = (workload: Workload): readonly PortRange[] => (workload._options.peerPorts ?? []).map(portRange);
const isValid = ({ protocol, from, to }: PortRange): boolean =>
  (protocol === 'tcp' || protocol === 'udp') && isPort(from) && isPort(to) && from <= to;

/** Docker occupies each published port, whether the program listens on it or not. */
const publishesPorts = ({ _container: container }: Workload): boolean =>
  container !== undefined && container.needsInstanceMetadata !== true;

export function* peerPortProblems(workload: Workload): Generator<Finding> {
  const ranges = peerRanges(workload);
  if (ranges.length === 0) return;
  if (!ranges.every(isValid) || ranges.length > MAX_RANGES) {
    yield `peerPorts must be at most ${MAX_RANGES} TCP or UDP ports or ranges from 1 to 65535. Use for example ec2.Port.tcpRange(8786, 8790).`;
    return;
  }
  const count = ranges.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  if (publishesPorts(workload) && count > MAX_PUBLISHED) {
    yield `peerPorts has ${count} ports, but a container can have at most ${MAX_PUBLISHED}. Configure the program to use fixed ports. If it chooses random ports, as NCCL and Gloo do, use Workload.process.`;
  }
  if (workload._container === undefined ? workload._taskUsers === undefined : !publishesPorts(workload)) {
    yield [
      'synkti:peerPorts',
      'The workload has peerPorts and needsInstanceMetadata. A peer that can make it run code gets the role of the node, which can launch instances. Remove needsInstanceMetadata, and set role if the workload calls AWS.',
    ];
  }
}

/** Returns the ports that a workload occupies on its node for certain. */
function occupied(workload: Workload): readonly PortRange[] {
  const single = [workload.port, workload._options.healthCheck?.port].flatMap((port) => port ?? []);
  return [
    ...single.map((port): PortRange => ({ protocol: 'tcp', from: port, to: port })),
    ...(publishesPorts(workload) ? peerRanges(workload).filter(({ from, to }) => to - from < MAX_PUBLISHED) : []),
  ];
}

export function* portConflicts(workloads: readonly Workload[]): Generator<string> {
  for (const [index, workload] of workloads.entries()) {
    const own = occupied(workload);
    if (own.some(({ from, to }) => from <= GOSSIP_PORT && GOSSIP_PORT <= to)) {
      yield `The workload ${workload.name} uses port ${GOSSIP_PORT}, which the agents need for their gossip. Use other ports.`;
    }
    for (const other of workloads.slice(0, index)) {
      const [port] = occupied(other).flatMap((a) =>
        own
          .filter((b) => a.protocol === b.protocol && a.from <= b.to && b.from <= a.to)
          .map((b) => Math.max(a.from, b.from)),
      );
      if (port !== undefined)
        yield `The workloads ${other.name} and ${workload.name} both use port ${port}. Change one of the ports.`;
    }
  }
}

const LOCAL_PORT = /\b(?:localhost|127\.0\.0\.1):(\d+)/g;
const LOCAL_HOST = /^(localhost|127\.0\.0\.1)$/;

/** The containers of an ECS task reach each other at localhost, but separate workloads do not. */
export function* localhostProblems(workload: Workload, workloads: readonly Workload[]): Generator<Finding> {
  const { environment = {}, args = [] } = workload._container ?? {};
  if (!publishesPorts(workload)) return;
  const ports = [...[...Object.values(environment), ...args].join(' ').matchAll(LOCAL_PORT)].map(([, port]) =>
    Number(port),
  );
  const others = workloads.filter((one) => one !== workload);
  // Many programs take the host and the port from separate variables, such as REDIS_HOST for a workload named redis.
  const isNamedAsLocal = ({ name }: Workload): boolean =>
    workload._sidecars.length === 0 &&
    LOCAL_HOST.test(environment[`${name.toUpperCase().replaceAll('-', '_')}_HOST`] ?? '');
  for (const { name } of others.filter((one) => ports.includes(one.port ?? 0) || isNamedAsLocal(one))) {
    yield [
      'synkti:localhost',
      `It expects the workload ${name} at localhost, but each workload has its own network, so these connections fail. To share localhost as in an ECS task, make one of the two containers an entry in sidecars of the other.`,
    ];
  }
}
