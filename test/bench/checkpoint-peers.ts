/**
 * Saves and restores checkpoints in chunks beside restic and rclone, against MinIO over TLS, with the flags and the Node.js
 * of real nodes. CPU time limits the speed on a fast network, and depends little on other load. rclone computes no
 * checksums. restic also compresses and encrypts, and derives its key at each start.
 *
 *     --parts changes,files,cpu,cores,memory,age    what to measure. `age` is not in the default, because it takes minutes
 *     --rounds 3        the times are medians, and the order of the programs rotates
 *     --file-gib 1      the large file. The starts of the programs weigh less for a larger one
 *     --files 50000     the number of small files
 *     --large-gib 10    the larger checkpoint of the part `memory`. It needs three times that in the temporary folder
 *     --saves 1000      the saves of the part `age`
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createCipheriv, randomBytes, randomInt } from 'node:crypto';
import { appendFileSync, closeSync, mkdirSync, openSync, readFileSync, rmSync, statfsSync, writeSync } from 'node:fs';
import { availableParallelism, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { AGENT_FLAGS } from './_agent-unit.ts';
import {
  bundleClient,
  type Measurement,
  PROGRAMS,
  type Program,
  Programs,
  storedBytes,
} from './_checkpoint-programs.ts';
import { atLeast, atMost } from './_limits.ts';
import { withMinio } from './_minio.ts';

const [MIB, GIB] = [2 ** 20, 2 ** 30];
const DIRECTIONS = ['upload', 'restore'] as const;
type Direction = (typeof DIRECTIONS)[number];

const say = (line: string): boolean => process.stdout.write(`${line}\n`);
const median = (values: readonly number[]): number => [...values].sort((a, b) => a - b)[values.length >> 1] ?? 0;
const has = (program: string): boolean => spawnSync('sh', ['-c', `command -v ${program}`]).status === 0;

function refuse(problem: string): never {
  process.stderr.write(`${problem}\n`);
  process.exit(2);
}

const { values: options } = parseArgs({
  strict: false,
  options: {
    parts: { type: 'string', default: 'changes,files,cpu,cores,memory' },
    rounds: { type: 'string', default: '3' },
    'file-gib': { type: 'string', default: '1' },
    files: { type: 'string', default: '50000' },
    'large-gib': { type: 'string', default: '10' },
    saves: { type: 'string', default: '1000' },
  },
});
const numbers = (['rounds', 'file-gib', 'files', 'large-gib', 'saves'] as const).map((name) => Number(options[name]));
const [rounds = 0, fileGiB = 0, smallFiles = 0, largeGiB = 0, saves = 0] = numbers;
const PARTS = { changes, files, cpu, cores, memory, age };
const parts = String(options.parts).split(',') as (keyof typeof PARTS)[];
if (!parts.every((part) => Object.hasOwn(PARTS, part)) || !numbers.every((number) => number >= 1)) {
  refuse(`--parts takes ${Object.keys(PARTS).join(', ')}. The other options take a number of at least 1.`);
}
if (process.platform !== 'linux') refuse('This benchmark needs Linux, because it reads /proc.');
const node = has('node-24') ? 'node-24' : 'node';
const nodeVersion = execFileSync(node, ['--version'], { encoding: 'utf8' }).trim();
if (!['minio', 'rclone', 'restic', 'openssl', 'taskset'].every(has) || !nodeVersion.startsWith('v24.')) {
  refuse(`This benchmark needs MinIO, rclone, restic, OpenSSL, taskset, and the Node.js 24 of real nodes on the PATH:
  micromamba create -y -p /tmp/peers -c conda-forge minio-server rclone restic openssl util-linux nodejs=24
  PATH=/tmp/peers/bin:$PATH npm run bench -- checkpoint-peers`);
}

/** Returns a new folder with files of random bytes, in which no chunk repeats. */
function stateOf({ minio }: Programs, count: number, bytes: number): string {
  rmSync(join(minio.folder, 'work'), { recursive: true, force: true });
  const state = join(minio.folder, 'work', 'state');
  mkdirSync(state, { recursive: true });
  const noise = createCipheriv('aes-128-ctr', randomBytes(16), randomBytes(16));
  const zeros = Buffer.alloc(16 * MIB);
  for (let file = 0; file < count; file++) {
    for (let left = bytes; left > 0; left -= zeros.length) {
      appendFileSync(join(state, `file-${file}`), noise.update(zeros.subarray(0, left)));
    }
  }
  return state;
}

/** Restores the last save, and compares it with the folder. */
function restore(programs: Programs, program: Program, state: string, env = {}): Measurement {
  const copy = join(programs.minio.folder, 'copy');
  const measured = programs.run(program, 'restore', copy, { env });
  execFileSync('diff', ['--recursive', '--brief', state, copy]);
  rmSync(copy, { recursive: true });
  return measured;
}

/** Returns a function that gives the median of a figure over all rounds. */
function race(programs: Programs, state: string, names: readonly Program[]) {
  const samples: ({ program: Program } & Record<Direction, Measurement>)[] = [];
  for (let turn = 0; turn < rounds * names.length; turn++) {
    const program = names[(turn + Math.floor(turn / names.length)) % names.length] as Program;
    samples.push({
      program,
      upload: programs.run(program, 'upload', state),
      restore: restore(programs, program, state),
    });
  }
  return (program: Program, direction: Direction, figure: (measured: Measurement) => number): number =>
    median(samples.filter((one) => one.program === program).map((one) => figure(one[direction])));
}

function changes(programs: Programs): void {
  const state = stateOf(programs, 1, fileGiB * GIB);
  const path = join(state, 'file-0');
  const overwrite = (): void => {
    const fd = openSync(path, 'r+');
    writeSync(fd, randomBytes(4_096), 0, 4_096, randomInt(fileGiB * GIB - 4_096));
    closeSync(fd);
  };
  const cases = [
    { name: '4 KiB changed', change: overwrite, goalMiB: 16 },
    { name: '10 MiB appended', change: () => appendFileSync(path, randomBytes(10 * MIB)), goalMiB: 26 },
  ];
  const uploaded = PROGRAMS.map((program) => {
    programs.run(program, 'upload', state);
    const sizes = cases.map(({ change }) => {
      change();
      return programs.run(program, 'update', state).uploadedBytes / MIB;
    });
    if (program === 'synkti') restore(programs, program, state);
    return sizes;
  });
  say(`MiB uploaded for a change of one file of ${fileGiB} GiB, by the next node of the task`);
  for (const [index, { name, goalMiB }] of cases.entries()) {
    const all = PROGRAMS.map((program, at) => `${program} ${uploaded[at]?.[index]?.toFixed(1)}`).join(', ');
    say(`  ${name}: ${all} ${atMost(uploaded[0]?.[index] ?? 0, goalMiB)}`);
  }
}

/** rclone is left out, because it needs minutes for one request per file. */
function files(programs: Programs): void {
  const medianOf = race(programs, stateOf(programs, smallFiles, 1_024), ['synkti', 'restic']);
  say(`${smallFiles} files of 1 KiB, medians of ${rounds} rounds`);
  for (const direction of DIRECTIONS) {
    const [own = 0, peer = 0, ownCpu = 0, peerCpu = 0] = (['seconds', 'cpuSeconds'] as const).flatMap((figure) =>
      (['synkti', 'restic'] as const).map((program) => medianOf(program, direction, (one) => one[figure])),
    );
    const requests = medianOf('synkti', direction, (one) => one.own?.requests ?? 0);
    const agentCpu = medianOf('synkti', direction, (one) => one.own?.agentCpuSeconds ?? 0);
    say(`  ${direction}: ${requests} requests ${atMost(requests, 200)}`);
    say(
      `    ${own.toFixed(1)} s, restic ${peer.toFixed(1)} s, ${(own / peer).toFixed(2)} times ${atMost(own / peer, 1)}`,
    );
    say(
      `    ${ownCpu.toFixed(1)} CPU seconds, ${agentCpu.toFixed(1)} of them in the agent; restic ${peerCpu.toFixed(1)}`,
    );
  }
}

function cpu(programs: Programs): void {
  const hasSha = /\b(sha_ni|sha2)\b/.test(readFileSync('/proc/cpuinfo', 'utf8'));
  const goals = hasSha ? { upload: 1.3, restore: 2 } : { upload: 2, restore: 3 };
  const medianOf = race(programs, stateOf(programs, 1, fileGiB * GIB), PROGRAMS);
  say(`CPU seconds per GiB for one new file of ${fileGiB} GiB, medians of ${rounds} rounds`);
  for (const direction of DIRECTIONS) {
    const [own = 0, rclone = 0, restic = 0] = PROGRAMS.map(
      (program) => medianOf(program, direction, (one) => one.cpuSeconds) / fileGiB,
    );
    say(`  ${direction}: synkti ${own.toFixed(1)}, rclone ${rclone.toFixed(1)}, restic ${restic.toFixed(1)}`);
    say(`    ${(own / rclone).toFixed(2)} times rclone ${atMost(own / rclone, goals[direction])}`);
    say(`    ${(own / restic).toFixed(2)} times restic ${atMost(own / restic, 1)}`);
  }
}

function cores(programs: Programs): void {
  if (availableParallelism() < 2) return void say('This machine has one core, so it cannot compare one with two.');
  const state = stateOf(programs, 1, 2 * fileGiB * GIB);
  programs.run('synkti', 'upload', state);
  const pairs = Array.from({ length: rounds }, () =>
    ['0', '0,1'].map((list) => programs.run('synkti', 'update', state, { cores: list }).own?.seconds ?? 0),
  );
  const [one = 0, two = 0] = [0, 1].map((at) => median(pairs.map((pair) => pair[at] ?? 0)));
  say(`One core and two cores, for a file of ${2 * fileGiB} GiB that is only read and hashed`);
  say(
    `  ${one.toFixed(2)} s and ${two.toFixed(2)} s, ${(one / two).toFixed(2)} times as fast ${atLeast(one / two, 1.6)}`,
  );
}

function memory(programs: Programs): void {
  const env = { MEASURE_DELAYS: '1' };
  say('Peak memory of the agent and its transfer processes together, for one file');
  for (const gib of new Set([1, largeGiB])) {
    const state = stateOf(programs, 1, gib * GIB);
    const upload = programs.run('synkti', 'upload', state, { env });
    for (const [direction, { own }] of Object.entries({ upload, restore: restore(programs, 'synkti', state, env) })) {
      if (own === null) continue;
      say(`  ${direction} of ${gib} GiB: ${own.memoryMiB.toFixed(0)} MiB ${atMost(own.memoryMiB, 450)}`);
      say(
        `    ${((gib * GIB) / own.seconds / 1e6).toFixed(0)} MB/s, the meter says ${(own.bytesPerSecond / 1e6).toFixed(0)}; ` +
          `the agent has ${own.agentMemoryMiB.toFixed(0)} MiB, ${own.agentCpuSeconds.toFixed(1)} CPU seconds, ` +
          `and a longest delay of ${own.longestDelayMs.toFixed(0)} ms`,
      );
    }
  }
}

function age(programs: Programs): void {
  say(`After ${saves} saves, each with 4 KiB changed at a random place`);
  for (const [count, bytes] of [[32, 8 * MIB] as const, [1_000, 4_096] as const]) {
    const state = stateOf(programs, count, bytes);
    const restoreSeconds = (): number =>
      median(Array.from({ length: rounds }, () => restore(programs, 'synkti', state).own?.seconds ?? 0));
    programs.run('synkti', 'upload', state);
    const first = restoreSeconds();
    programs.run('synkti', 'age', state, { env: { SAVES: String(saves) } });
    const [overhead, slowdown] = [storedBytes(programs.minio) / (count * bytes), restoreSeconds() / first];
    say(
      `  ${count} files of ${bytes / 1_024} KiB: the bucket has ${overhead.toFixed(2)} times one state ${atMost(overhead, 2)}`,
    );
    say(`    a restore takes ${slowdown.toFixed(2)} times as long as after the first save ${atMost(slowdown, 1.5)}`);
  }
}

const freeGiB = (folder: string): number => (statfsSync(folder).bavail * statfsSync(folder).bsize) / GIB;
if (parts.includes('memory') && freeGiB(tmpdir()) < 3 * largeGiB + 4)
  refuse(`${tmpdir()} needs ${3 * largeGiB + 4} GiB of free space. Set TMPDIR, or lower --large-gib.`);
// In memory, the disk adds no noise.
const fast = freeGiB('/dev/shm') > 4 + 5 * fileGiB ? '/dev/shm' : tmpdir();
say(
  `Client: Node.js ${nodeVersion} ${AGENT_FLAGS.join(' ')}; files in ${fast}; load average ${loadavg()[0]?.toFixed(1)}`,
);
const clientCode = await bundleClient();
for (const part of parts) {
  // The agent must read all files of a memory file system at each save, because their times can hide a write.
  await withMinio(part === 'memory' || part === 'age' ? tmpdir() : fast, async (minio) => {
    const { environment } = minio;
    PARTS[part](new Programs({ ...minio, environment }, node, clientCode));
  });
}
