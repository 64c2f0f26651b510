/**
 * Creates a temporary cluster in the AWS emulator, prints JSON lines, and keeps the cluster until the process exits.
 *
 *     owner.ts ENDPOINT NAME
 */

import { messageOf } from '@synkti/core/text/error-message';
import { Workload } from '../../lib/index.ts';
import { createTemporaryCluster } from '../../lib/temporary/create.ts';

const [endpoint = '', name = ''] = process.argv.slice(2);
const print = (message: object): boolean => process.stdout.write(`${JSON.stringify(message)}\n`);

const SERVER =
  "require('node:http').createServer((_, r) => r.end('temporary')).listen(process.env.PORT, process.env.HOST)";
const workload = Workload.process({
  command: [process.execPath, '-e', SERVER],
  port: 8080,
  healthCheck: { path: '/' },
});

try {
  const onProgress = (line: string): void => {
    print({ line });
  };
  const cluster = await createTemporaryCluster({
    endpoint,
    region: 'us-east-1',
    name,
    nodes: 1,
    lease: 120,
    workload,
    onProgress,
  });
  const { stackId, bucket } = cluster;
  print({ ready: { stackId, bucket, endpoint: cluster.endpoint } });
  // Keeps the process alive.
  setInterval(() => {}, 60_000);
} catch (error) {
  print({ failed: messageOf(error) });
  process.exitCode = 1;
}
