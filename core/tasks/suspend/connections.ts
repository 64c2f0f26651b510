/**
 * Tells the idle TCP connections of a frozen task from those in use. A restore closes all of them. Clients open another
 * one in place of an idle one, but in a pipeline such as `curl | sort`, a closed download looks like the end of the input.
 */

const ESTABLISHED = '01';
const CLOSE_WAIT = '08';
const HTTPS_PORT = 443;
/** When a server closes an idle connection, Linux counts one unread byte. With TLS, a short alert comes before it. */
const CLOSING_BYTES = { plain: 1, tls: 64 };

/**
 * A connection is in use if it has data that the task has not read, or that its peer has not acknowledged. The task must
 * have been frozen for a moment, so that the data of a slow sender has piled up too.
 *
 * @param table the content of /proc/net/tcp and /proc/net/tcp6
 * @param inodes the inodes of the task's sockets
 */
export function countConnections(table: string, inodes: ReadonlySet<string>): { idle: number; inUse: number } {
  const counts = { idle: 0, inUse: 0 };
  for (const line of table.split('\n')) {
    const [, , remote = '', state, queues = '', , , , , inode = ''] = line.trim().split(/\s+/);
    if (!inodes.has(inode) || (state !== ESTABLISHED && state !== CLOSE_WAIT)) continue;
    const [unsent = 0, unread = 0] = queues.split(':').map((hex) => Number.parseInt(hex, 16));
    const isHttps = Number.parseInt(remote.replace(/.*:/, ''), 16) === HTTPS_PORT;
    const harmlessBytes = state === ESTABLISHED ? 0 : CLOSING_BYTES[isHttps ? 'tls' : 'plain'];
    counts[unsent > 0 || unread > harmlessBytes ? 'inUse' : 'idle']++;
  }
  return counts;
}
