/**
 * Runs on a node, and sends requests to the load balancer at a fixed rate: `node requests.mjs URL RATE`. It creates the file
 * `started` after its first success, and counts from then on. Once the file `stop` exists, it writes `result.json`.
 */
import { existsSync, renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

export interface RequestCounts {
  readonly sent: number;
  readonly failed: number;
  /** These are the first ones. */
  readonly failures: readonly { readonly time: string; readonly problem: string }[];
}

const [url = '', rate] = process.argv.slice(2);
const endMs = Date.now() + 30 * 60_000;
const isStopped = (): boolean => existsSync('stop') || Date.now() > endMs;

/** Returns what went wrong, or null. It never tries again. */
async function request(): Promise<string | null> {
  try {
    const response = await fetch(url, {
      headers: { 'user-agent': 'synkti-end-to-end' },
      signal: AbortSignal.timeout(15_000),
    });
    await response.arrayBuffer();
    return response.ok ? null : `status ${response.status}`;
  } catch (error) {
    return String((error as Error).cause ?? error);
  }
}

for (let problem = await request(); problem !== null; problem = await request()) {
  writeFileSync('problem', problem);
  if (isStopped()) process.exit(1);
  await sleep(1_000);
}
writeFileSync('started', '');
const failures: RequestCounts['failures'][number][] = [];
const requests: Promise<unknown>[] = [];
for (const startMs = performance.now(); !isStopped(); await sleep(20)) {
  if (requests.length > ((performance.now() - startMs) / 1_000) * Number(rate)) continue;
  const time = new Date().toISOString();
  requests.push(request().then((problem) => problem !== null && failures.push({ time, problem })));
}
await Promise.all(requests);
const counts: RequestCounts = { sent: requests.length, failed: failures.length, failures: failures.slice(0, 50) };
writeFileSync('result.tmp', JSON.stringify(counts));
renameSync('result.tmp', 'result.json');
