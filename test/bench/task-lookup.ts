/**
 * The S3 requests and the time of commands with IDs after 10,000 tasks have ended, against an emulator. To measure
 * another release, add `--program PATH` with its dist/synkti.mjs.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { parseArgs } from 'node:util';
import { updateIndex } from '@synkti/aws/tasks/index-update';
import { PROGRAM } from '@synkti/cli/test/spawn';
import { environmentOf, startCluster } from '@synkti/jobs/test/tasks/idle-cluster';
import { addHistory, countRequests, lookups } from '@synkti/jobs/test/tasks/long-history';

const { program = PROGRAM } = parseArgs({ options: { program: { type: 'string' } }, strict: false }).values;
const bucket = await startCluster();

async function measure(name: string, work: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  const { result, requests } = await countRequests(bucket, async () => ({ result: await work() }));
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  process.stdout.write(`${name.padEnd(30)}${`${requests}`.padStart(6)} requests ${seconds.padStart(6)} s  ${result}\n`);
}

async function synkti(command: string): Promise<string> {
  const env = { ...process.env, ...environmentOf(bucket) };
  const child = spawn(process.execPath, [String(program), ...command.split(' ')], { env, stdio: 'ignore' });
  return `exit code ${(await once(child, 'close'))[0]}`;
}

await addHistory(bucket, 0, 10_000);
await measure('the first index', async () => `${await updateIndex(bucket.store)} journals`);
for (const [command] of lookups('new')) await measure(command, () => synkti(command));
const ids = Array.from({ length: 200 }, (_, n) => `job-${50 * n}`);
await measure('tasks list, 200 IDs', () => synkti(`tasks list --json ${ids.join(' ')}`));
await bucket.close();
