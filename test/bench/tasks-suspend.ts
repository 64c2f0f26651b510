/**
 * The time to move a program with `suspend`, beside the sum of two moves of the same size: one by CRIU alone, and one of
 * an ordinary checkpoint. Limit: 1.25 times that sum. Rounds alternate, and the result is the median of their ratios.
 * It needs root, and a bundle of `synkti bundle-criu` in SYNKTI_TEST_CRIU. The bucket is that of the emulator.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { machine } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { newRoot, openBucket } from '@synkti/agent/test/tasks/world';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { CRIU } from '@synkti/testing/programs';
import { suspendTask, TestNode } from '../tasks/suspend/node.ts';

const LIMIT = 1.25;
const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, gib: { type: 'string', default: '1,4' } },
});
const say = (line: string): boolean => process.stdout.write(`${line}\n`);
const median = (numbers: readonly number[]): number =>
  [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? Number.NaN;

/** Each of these programs prints "ready" once it has its state. */
const FILL = 'import os, sys, time\nblock = os.urandom(2**20)\n';
const WAIT = '\nprint("ready", flush=True)\nos.close(1)\ntime.sleep(3600)';
const inMemory = (gib: number): string[] => ['python3', '-c', `${FILL}memory = block * ${1_024 * gib}${WAIT}`];
const inFile = (gib: number): string[] => [
  ...['python3', '-c'],
  `${FILL}if not os.path.exists("state/file"):
    with open("state/file", "wb") as file:
        for _ in range(${1_024 * gib}): file.write(block)${WAIT}`,
];

/** What earlier steps have written would otherwise slow down the one that is measured. */
async function seconds(action: () => Promise<unknown>): Promise<number> {
  execFileSync('sync');
  const startMs = performance.now();
  await action();
  return (performance.now() - startMs) / 1_000;
}

/** From the stop on one node until the program runs on another. */
async function moveTask(spec: TaskSpec): Promise<number> {
  const bucket = await openBucket();
  const [first, second] = [await TestNode.start(bucket), await TestNode.start(bucket)];
  try {
    await first.run(spec);
    await first.prints('ready');
    return await seconds(async () => {
      await first.stop({ suspends: spec.suspend === true });
      const { restart } = await second.run(spec, await first.saved());
      if (restart !== undefined) throw new Error(restart.reason);
    });
  } finally {
    await Promise.all([first.close(), second.close()]);
    await bucket.close();
  }
}

async function moveWithCriu(bundle: string, gib: number): Promise<number> {
  const images = newRoot();
  const [program = '', ...args] = inMemory(gib);
  const child = spawn(program, args, { detached: true, stdio: ['ignore', 'pipe', 'ignore'] });
  const pid = Number(child.pid);
  const criu = (...words: string[]) =>
    execFileSync(join(bundle, machine(), 'criu'), [...words, '--images-dir', images], { stdio: 'pipe' });
  try {
    await once(child.stdout.resume(), 'end');
    return await seconds(async () => {
      criu('dump', '--tree', String(pid));
      await once(child, 'exit');
      criu('restore', '--restore-detached');
    });
  } finally {
    process.kill(pid, 'SIGKILL');
    rmSync(images, { recursive: true });
  }
}

if (CRIU === null) {
  say('Skipped: run this as root, with a bundle of CRIU in SYNKTI_TEST_CRIU.');
  process.exit(0);
}
const checkpoint = { folder: 'state', intervalMs: null, notify: { by: 'none' } } as const;
let failed = false;
for (const gib of values.gib.split(',').map(Number)) {
  const rounds: { criu: number; ordinary: number; ours: number }[] = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    rounds.push({
      criu: await moveWithCriu(CRIU, gib),
      ordinary: await moveTask(suspendTask('ordinary', inFile(gib), { suspend: false, checkpoint })),
      ours: await moveTask(suspendTask('suspended', inMemory(gib))),
    });
  }
  const time = (name: keyof (typeof rounds)[number]): string =>
    `${median(rounds.map((one) => one[name])).toFixed(1)} s`;
  const ratios = rounds.map(({ criu, ordinary, ours }) => ours / (criu + ordinary));
  failed ||= median(ratios) > LIMIT;
  say(
    `${gib} GiB: CRIU alone ${time('criu')}, ordinary checkpoint ${time('ordinary')}, suspend ${time('ours')}` +
      ` = ${median(ratios).toFixed(2)} times their sum (limit ${LIMIT}; rounds: ${ratios.map((one) => one.toFixed(2)).join(', ')})`,
  );
}
process.exit(failed ? 1 : 0);
