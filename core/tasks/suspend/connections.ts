/**
 * Tells the idle TCP connections of a frozen task from those in use. A restore closes all of them. Clients open another
 * one in place of an idle one, but in a pipeline such as `curl | sort`, a closed download looks like the end of the input.
 * A connection between two processes of the task is never idle: both ends expect it to last, and may wait for good.
 */

const ESTABLISHED = '01';
const CLOSE_WAIT = '08';
const LISTEN = '0A';
/** An IPv6 socket shows an IPv4 address with this prefix. */
const MAPPED_PREFIX = /\b0{16}FFFF0000/g;
const HTTPS_PORT = 443;
/** When a server closes an idle connection, Linux counts one unread byte. With TLS, a short alert comes before it. */
const CLOSING_BYTES = { plain: 1, tls: 64 };

export type ConnectionCounts = Record<'idle' | 'inUse' | 'internal', number>;

const portOf = (address: string): number => Number.parseInt(address.replace(/.*:/, ''), 16);

/**
 * A connection is in use if it has data that the task has not read, or that its peer has not acknowledged. The task must
 * have been frozen for a moment, so that the data of a slow sender has piled up too.
 *
 * @param table the content of /proc/net/tcp and /proc/net/tcp6
 * @param inodes the inodes of the task's sockets
 */
export function countConnections(table: string, inodes: ReadonlySet<string>): ConnectionCounts {
  const sockets = table.split('\n').map((line) => {
    const [, local = '', remote = '', state, queues = '', , , , , inode = ''] = line
      .replace(MAPPED_PREFIX, '')
      .trim()
      .split(/\s+/);
    return { local, remote, state, queues, inode };
  });
  const own = sockets.filter(({ inode }) => inodes.has(inode));
  const ownPorts = new Set(own.flatMap(({ state, local }) => (state === LISTEN ? portOf(local) : [])));
  // The other end has no inode until its server accepts it.
  const waiting = sockets.filter(
    ({ inode, state, local }) => inode === '0' && state === ESTABLISHED && ownPorts.has(portOf(local)),
  );
  const ownEnds = new Set([...own, ...waiting].map(({ local, remote }) => `${local} ${remote}`));
  const counts = { idle: 0, inUse: 0, internal: 0 };
  for (const { local, remote, state, queues } of own) {
    if (ownEnds.has(`${remote} ${local}`)) counts.internal++;
    else if (state === ESTABLISHED || state === CLOSE_WAIT) {
      const [unsent = 0, unread = 0] = queues.split(':').map((hex) => Number.parseInt(hex, 16));
      const harmlessBytes = state === ESTABLISHED ? 0 : CLOSING_BYTES[portOf(remote) === HTTPS_PORT ? 'tls' : 'plain'];
      counts[unsent > 0 || unread > harmlessBytes ? 'inUse' : 'idle']++;
    }
  }
  return counts;
}
