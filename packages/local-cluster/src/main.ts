/** The process of the local cluster. The first command with `--local` starts it. */

import { localFiles, SETUP_VARIABLE } from '@synkti/client/local';
import { HOUR_MS } from '@synkti/core/units';
import { serveLocal } from './server.ts';

const ending = new AbortController();
for (const name of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(name, () => ending.abort());
const files = localFiles();
await serveLocal({
  files,
  idleMs: HOUR_MS,
  signal: ending.signal,
  // The services take a while to load, and a process that finds another one does not need them.
  start: async () => (await import('./cluster.ts')).startCluster(files, JSON.parse(process.env[SETUP_VARIABLE] ?? '')),
});
process.exit();
