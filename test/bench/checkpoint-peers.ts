/**
 * Saves and restores checkpoints beside rclone and s5cmd, against MinIO over TLS, with the flags and the Node.js of real
 * nodes. It compares CPU time, because that limits the speed on a fast network, and depends little on other load. The
 * time includes the start of each program and all its child processes. The peers compute no checksums.
 *
 * By a profile with `perf`, Synkti spends these CPU times beyond the peers on a file of 1 GiB. In both directions, SHA-256
 * takes 0.8 s, and the starts of three Node.js processes about 1 s, half of which a running agent does not pay. An upload
 * adds 0.8 s for the CRC32 that S3 verifies, and about 0.8 s to read the file twice, because its key contains its digest. A
 * restore also reads the file again for the digest.
 *
 *     --parts cpu,cores,memory    what to measure
 *     --cases large,small         the files of the part `cpu`
 *     --rounds 3                  the figures are medians, and the order of the programs rotates
 *     --file-gib 1                the large file of the part `cpu`. The starts of the programs weigh less for a larger one
 *     --large-gib 10              the larger checkpoint of the part `memory`. It needs twice that in the temporary folder
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, readFileSync, rmSync, statfsSync, truncateSync, writeFileSync } from 'node:fs';
import { availableParallelism, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { noCredentialChain, sdkSchemas } from '../../scripts/esbuild-plugins.js';
import { transferProgram } from '../../scripts/transfer-program.js';
import { AGENT_ENVIRONMENT, AGENT_FLAGS } from './_agent-unit.js';
import type { ClientResult } from './_checkpoint-client.js';
import { atLeast, atMost } from './_limits.js';
import { BUCKET, type Minio, withMinio } from './_minio.js';

type Direction = 'upload' | 'restore';

const [MIB, GIB] = [2 ** 20, 2 ** 30];
const SPEEDUP = 1.6;
/** The peak memory at the larger size, as a multiple of that at 1 GiB. The heaps of V8 grow a little at first. */
const MEMORY_GROWTH = 1.2;
const RCLONE = `--transfers=16 --s3-upload-concurrency=8 --s3-chunk-size=16M --multi-thread-streams=8
  --s3-disable-checksum --ignore-checksum --s3-no-check-bucket --s3-provider=Minio --s3-env-auth --quiet`.split(/\s+/);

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
    parts: { type: 'string', default: 'cpu,cores,memory' },
    cases: { type: 'string', default: 'large,small' },
    rounds: { type: 'string', default: '3' },
    'file-gib': { type: 'string', default: '1' },
    'large-gib': { type: 'string', default: '10' },
  },
});
const [parts, rounds, largeGiB] = [
  String(options.parts).split(','),
  +String(options.rounds),
  +String(options['large-gib']),
];
const fileGiB = Number(options['file-gib']);
if (
  !parts.every((part) => ['cpu', 'cores', 'memory'].includes(part)) ||
  !(rounds >= 1 && largeGiB >= 1 && fileGiB >= 1)
)
  refuse('--parts takes cpu, cores, and memory. The other options take a number of at least 1.');
const cases = String(options.cases).split(',');
if (!cases.every((one) => ['large', 'small'].includes(one))) refuse('--cases takes large and small.');
if (process.platform !== 'linux') refuse('This benchmark needs Linux, because it reads /proc.');
/** The goals are multiples of the CPU time of the best peer. */
const CASES = [
  { name: `One file of ${fileGiB} GiB`, files: 1, bytes: fileGiB * GIB, goals: { upload: 1.3, restore: 2 } },
  { name: '2,000 files of 100 KiB', files: 2_000, bytes: 102_400, goals: { upload: 1.5, restore: 2 } },
].filter(({ files }) => cases.includes(files === 1 ? 'large' : 'small'));
const peers = ['rclone', 's5cmd'].filter(has);
const node = has('node-24') ? 'node-24' : 'node';
const nodeVersion = execFileSync(node, ['--version'], { encoding: 'utf8' }).trim();
if (!['minio', 'openssl', 'taskset'].every(has) || peers.length === 0 || !nodeVersion.startsWith('v24.')) {
  refuse(`This benchmark needs MinIO, rclone or s5cmd, OpenSSL, taskset, and the Node.js 24 of real nodes on the PATH:
  micromamba create -y -p /tmp/peers -c conda-forge minio-server rclone s5cmd openssl util-linux nodejs=24
  PATH=/tmp/peers/bin:$PATH npm run bench -- checkpoint-peers`);
}

const { outputFiles } = await build({
  entryPoints: [join(import.meta.dirname, '_checkpoint-client.ts')],
  bundle: true,
  minify: true,
  write: false,
  platform: 'node',
  format: 'esm',
  mainFields: ['module', 'main'],
  plugins: [sdkSchemas, noCredentialChain],
  banner: { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" },
  define: { SYNKTI_TRANSFER_PROGRAM: JSON.stringify(await transferProgram()) },
});

/** The CPU time of a process, or of its children that have ended, in seconds. */
function cpuSeconds(pid: number, of: 'self' | 'children'): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^.*\) /s, '');
  const [user = '', system = ''] = fields.split(' ').slice(of === 'self' ? 11 : 13);
  return (Number(user) + Number(system)) / 100;
}

function synkti(minio: Minio, mode: Direction | 'hash', folder: string, cores?: string): ClientResult {
  const client = join(minio.folder, 'client.mjs');
  writeFileSync(client, outputFiles[0]?.text ?? '');
  const command = [node, ...AGENT_FLAGS, client, mode, minio.endpoint, BUCKET, folder, `${client}.json`];
  const [program = '', ...args] = cores === undefined ? command : ['taskset', '--cpu-list', cores, ...command];
  const env = { ...minio.environment, ...AGENT_ENVIRONMENT };
  return JSON.parse(execFileSync(program, args, { env, encoding: 'utf8' }));
}

function transfer(minio: Minio, program: string, direction: Direction, folder: string): void {
  if (program === 'synkti') return void synkti(minio, direction, folder);
  const paths = {
    rclone: { upload: [folder, `:s3:${BUCKET}/peer`], restore: [`:s3:${BUCKET}/peer`, folder] },
    s5cmd: { upload: [`${folder}/*`, `s3://${BUCKET}/peer/`], restore: [`s3://${BUCKET}/peer/*`, `${folder}/`] },
  };
  const args =
    program === 'rclone'
      ? ['copy', ...RCLONE, `--s3-endpoint=${minio.endpoint}`, ...paths.rclone[direction]]
      : ['--log=error', `--endpoint-url=${minio.endpoint}`, 'cp', ...paths.s5cmd[direction]];
  execFileSync(program, args, { env: minio.environment });
}

/** Returns a new folder with files of random bytes. */
function stateOf({ folder }: Minio, files: number, bytes: number): string {
  rmSync(join(folder, 'work'), { recursive: true, force: true });
  const state = join(folder, 'work', 'state');
  mkdirSync(state, { recursive: true });
  for (let file = 0; file < files; file++) {
    for (let left = bytes; left > 0; left -= 64 * MIB)
      appendFileSync(join(state, `file-${file}`), randomBytes(Math.min(left, 64 * MIB)));
  }
  return state;
}

function compareCpu(minio: Minio): void {
  const programs = ['synkti', ...peers];
  const copy = join(minio.folder, 'copy');
  say(`CPU seconds per GiB, medians of ${rounds} rounds`);
  for (const { name, files, bytes, goals } of CASES) {
    const state = stateOf(minio, files, bytes);
    const samples: { program: string; direction: Direction; perGiB: number }[] = [];
    for (let turn = 0; turn < rounds * programs.length; turn++) {
      const program = programs[(turn + Math.floor(turn / programs.length)) % programs.length] ?? '';
      for (const direction of ['upload', 'restore'] as const) {
        const before = cpuSeconds(process.pid, 'children');
        transfer(minio, program, direction, direction === 'upload' ? state : copy);
        const perGiB = ((cpuSeconds(process.pid, 'children') - before) * GIB) / (files * bytes);
        samples.push({ program, direction, perGiB });
      }
      execFileSync('diff', ['--recursive', '--brief', state, copy]);
      rmSync(copy, { recursive: true });
      minio.emptyBucket();
    }
    for (const direction of ['upload', 'restore'] as const) {
      const figures = programs.map((program) =>
        median(
          samples.filter((one) => one.program === program && one.direction === direction).map((one) => one.perGiB),
        ),
      );
      const ratio = (figures[0] ?? 0) / Math.min(...figures.slice(1));
      const all = programs.map((program, at) => `${program} ${figures[at]?.toFixed(1)}`).join(', ');
      say(
        `  ${name}, ${direction}: ${all}; ${ratio.toFixed(2)} times the best peer ${atMost(ratio, goals[direction])}`,
      );
    }
  }
}

function compareCores(minio: Minio): void {
  const cores = availableParallelism();
  if (cores < 2) return void say('This machine has one core, so it cannot compare one with two.');
  const state = stateOf(minio, 8, GIB / 4);
  say('Two cores compared with one, for 8 files of 256 MiB');
  for (const mode of ['hash', 'upload'] as const) {
    const serverBefore = cpuSeconds(minio.pid, 'self');
    const pairs = Array.from({ length: rounds }, () =>
      ['0', '0,1'].map((list) => {
        minio.emptyBucket();
        return synkti(minio, mode, state, list).seconds;
      }),
    );
    const [one = 0, two = 0] = [0, 1].map((at) => median(pairs.map((pair) => pair[at] ?? 0)));
    const serverSeconds = (cpuSeconds(minio.pid, 'self') - serverBefore) / (2 * rounds);
    const verdict =
      mode === 'hash' || cores >= 4
        ? atLeast(one / two, SPEEDUP)
        : `(not checked: MinIO needs ${serverSeconds.toFixed(1)} CPU seconds of the same ${cores} cores; this needs 4)`;
    const name = mode === 'hash' ? 'Files rewritten with the same contents, which are only hashed' : 'Upload';
    say(`  ${name}: ${one.toFixed(2)} s and ${two.toFixed(2)} s, ${(one / two).toFixed(2)} times as fast ${verdict}`);
  }
}

function compareMemory(server: Minio): void {
  const minio = { ...server, environment: { ...server.environment, MEASURE_DELAYS: '1' } };
  say('Peak memory of the agent and its transfer processes together, for one file');
  const [small, large] = [1, largeGiB].map((gib) => {
    const state = stateOf(minio, 1, MIB);
    truncateSync(join(state, 'file-0'), gib * GIB);
    const results = { upload: synkti(minio, 'upload', state), restore: synkti(minio, 'restore', `${state}-copy`) };
    minio.emptyBucket();
    return results;
  });
  for (const direction of ['upload', 'restore'] as const) {
    const [first, second] = [small?.[direction], large?.[direction]] as [ClientResult, ClientResult];
    const growth = second.memoryMiB / first.memoryMiB;
    say(
      `  ${direction}: ${first.memoryMiB.toFixed(0)} MiB at 1 GiB, ${second.memoryMiB.toFixed(0)} MiB at ${largeGiB} GiB, ` +
        `${growth.toFixed(2)} times as much ${atMost(growth, MEMORY_GROWTH)}`,
    );
    say(
      `    at ${largeGiB} GiB: ${((largeGiB * GIB) / second.seconds / 1e6).toFixed(0)} MB/s, the meter says ` +
        `${(second.bytesPerSecond / 1e6).toFixed(0)}; the agent has ${second.agentMemoryMiB.toFixed(0)} MiB, ` +
        `${second.agentCpuSeconds.toFixed(1)} CPU seconds, and a longest delay of ${second.longestDelayMs.toFixed(0)} ms`,
    );
  }
}

const freeGiB = (folder: string): number => (statfsSync(folder).bavail * statfsSync(folder).bsize) / GIB;
if (parts.includes('memory') && freeGiB(tmpdir()) < 2 * largeGiB + 2)
  refuse(`${tmpdir()} needs ${2 * largeGiB + 2} GiB of free space. Set TMPDIR, or lower --large-gib.`);
// In memory, the disk adds no noise.
const fast = freeGiB('/dev/shm') > 4 + 3 * fileGiB ? '/dev/shm' : tmpdir();
say(
  `Client: Node.js ${nodeVersion} ${AGENT_FLAGS.join(' ')}; files in ${fast}; load average ${loadavg()[0]?.toFixed(1)}`,
);
if (parts.includes('cpu')) await withMinio(fast, async (minio) => compareCpu(minio));
if (parts.includes('cores')) await withMinio(fast, async (minio) => compareCores(minio));
if (parts.includes('memory')) await withMinio(tmpdir(), async (minio) => compareMemory(minio));
