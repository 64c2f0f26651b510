/** The process of the local cluster. The first command with `--local` starts it. */
import { HOUR_MS } from '../../core/units.js';
import { localFiles, SETUP_VARIABLE } from '../client/local/place.js';
import { serveLocal } from './server.js';

const ending = new AbortController();
for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(name, () => ending.abort());
const files = localFiles();
await serveLocal({
  files,
  idleMs: HOUR_MS,
  signal: ending.signal,
  // The services take a while to load, and a process that finds another one does not need them.
  start: async () => (await import('./cluster.js')).startCluster(files, JSON.parse(process.env[SETUP_VARIABLE] ?? '')),
});
process.exit();
