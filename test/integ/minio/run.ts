/** The code that carries checkpoints works with an S3 server that we did not write, over TLS, and when connections are cut. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '@synkti/core/units';
import { bundleClient } from '../../bench/_checkpoint-programs.ts';
import { BUCKET, withMinio } from '../../bench/_minio.ts';
import { check } from '../journeys/shell.ts';

const CUTS = 3;

/** Passes the encrypted bytes on, and cuts the first connections that have carried a MiB in one direction. */
async function startCutter(target: URL) {
  let cuts = 0;
  const server = createServer((client) => {
    const upstream = connect(Number(target.port), target.hostname);
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      from.pipe(to);
      from.on('error', () => {}).on('close', () => to.destroy());
      from.on('data', () => {
        if (from.bytesRead < MIB || cuts >= CUTS || from.destroyed) return;
        // A client sees either a reset or an orderly end.
        if (++cuts % 2 === 0) client.resetAndDestroy();
        from.destroy();
      });
    }
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return { endpoint: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, cuts: () => cuts };
}

await withMinio(tmpdir(), async ({ folder, endpoint, environment, emptyBucket }) => {
  const node = (args: readonly string[], variables = {}) =>
    promisify(execFile)(process.execPath, args, { env: { ...environment, ...variables } });
  // It throws if our client and AWS's SDK disagree.
  await node([join(import.meta.dirname, 'keys.ts'), endpoint, BUCKET]);

  const [client, state] = [join(folder, 'client.mjs'), join(folder, 'work/state')];
  writeFileSync(client, await bundleClient());
  mkdirSync(state, { recursive: true });
  for (const [name, bytes] of Object.entries({ 'weights (1) é+%.pt': 40 * MIB + 5, 'a b&c': 3 * MIB, empty: 0 })) {
    writeFileSync(join(state, name), randomBytes(bytes));
  }
  for (const [format, variables] of Object.entries({ chunks: {}, files: { WHOLE_FILES: '1' } })) {
    emptyBucket();
    const copy = join(folder, format);
    for (const [mode, path] of Object.entries({ upload: state, restore: copy })) {
      const cutter = await startCutter(new URL(endpoint));
      await node([client, mode, cutter.endpoint, BUCKET, path, `${client}.json`], variables);
      check(cutter.cuts() === CUTS, `the ${mode} in ${format} outlasts ${CUTS} cut connections`);
    }
    const { stdout } = await promisify(execFile)('diff', ['--recursive', '--brief', state, copy]);
    check(stdout === '', `the restored ${format} equal the saved ones`);
  }
});
