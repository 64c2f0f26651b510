/** Reads a workload's TCP sockets from /proc, to count its connections and to see where its server listens. */
import { readFile } from 'node:fs/promises';
import { openPorts } from '@synkti/core/text/open-ports';

/** The value in the column `st` of /proc/net/tcp for an established connection. */
const ESTABLISHED = '01';

/**
 * Returns an explanation if a container's port is unreachable because its server listens on another port or only on
 * loopback. Returns null if the sockets show no such mistake.
 *
 * @param pid any process in the container
 */
export async function explainUnreachablePort(port: number, pid: number): Promise<string | null> {
  const listeners = (await readSocketTables(pid)).flatMap((table) => [...openPorts(table ?? '').values()]);
  const onExpectedPort = listeners.filter((listener) => listener.port === port);
  if (onExpectedPort.some(({ scope }) => scope !== '127.0.0.1')) return null;
  if (onExpectedPort.length > 0) {
    return 'the server listens on 127.0.0.1, which only its own container can reach. Let it listen on 0.0.0.0';
  }
  const other = listeners.find(({ scope }) => scope === 'all addresses');
  if (other === undefined) return null;
  return `the server listens on port ${other.port} instead of ${port}. Let it use the variable PORT, or change the port of the workload`;
}

/**
 * Counts the established connections to a port in the network namespace of the process `pid`. Returns null if /proc
 * has no such information. Idle keep-alive connections count too, so it is better if a workload reports its requests at
 * `inFlightPath`.
 */
export async function countConnections(
  port: number,
  bindAddress: string,
  pid: number | 'self' = 'self',
): Promise<number | null> {
  const [ipv4, ipv6] = await readSocketTables(pid);
  if (ipv4 === null) return null;
  return countEstablished(ipv4, port, bindAddress) + countEstablished(ipv6 ?? '', port, bindAddress);
}

/** Returns the IPv4 and IPv6 socket tables of a process's network namespace. A table that cannot be read is null. */
function readSocketTables(pid: number | 'self'): Promise<[ipv4: string | null, ipv6: string | null]> {
  const read = (name: string) => readFile(`/proc/${pid}/net/${name}`, 'latin1').catch(() => null);
  return Promise.all([read('tcp'), read('tcp6')]);
}

/** Counts a socket table's established connections to a local port and address. The address 0.0.0.0 matches any. */
export function countEstablished(table: string, port: number, bindAddress: string): number {
  const wantedPort = toHex(port, 4);
  const wantedHost = bindAddress === '0.0.0.0' ? null : toKernelAddress(bindAddress);
  let count = 0;
  for (const line of table.split('\n').slice(1)) {
    const [, localAddress, , state] = line.trim().split(/\s+/);
    if (state !== ESTABLISHED || localAddress === undefined) continue;
    const [localHost = '', localPort] = localAddress.split(':');
    // In the IPv6 table, the last eight digits of a mapped address are the IPv4 address.
    if (localPort === wantedPort && (wantedHost === null || localHost.slice(-8) === wantedHost)) count += 1;
  }
  return count;
}

/** The kernel prints an address's four bytes as one number in the machine's byte order, which is little-endian. */
function toKernelAddress(ipv4: string): string {
  const bytes = ipv4.split('.').map((octet) => toHex(Number(octet), 2));
  return bytes.reverse().join('');
}

const toHex = (value: number, digits: number): string => value.toString(16).toUpperCase().padStart(digits, '0');
