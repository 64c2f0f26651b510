/**
 * Upload of a checkpoint compared with a plain client, on the emulator's S3 in another process. The plain client sends the same
 * files with PutObject, one after another or several at the same time. Limit: at least 80% of the better one. Rounds alternate,
 * and the result is the median, because the speed of a shared machine varies.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { createMeter } from '@synkti/agent/tasks/bucket/bandwidth';
import { createUploader } from '@synkti/agent/tasks/bucket/upload';
import { Checkpoints } from '@synkti/agent/tasks/checkpoint/checkpoint';
import { TransferProcesses } from '@synkti/agent/transfer/processes';
import { createTransfer } from '@synkti/aws/transfer';
import { transferProgram } from '@synkti/embedded/transfer-program';

const ROUNDS = 7;
const WANTED = 0.8;
const MIB = 1_048_576;
const Bucket = 'bench-bucket';
const say = (line: string): boolean => process.stdout.write(`${line}\n`);

const SHAPES = [
  { name: '4 files of 32 MiB', files: 4, bytes: 32 * MIB },
  { name: '100 files of 1 MiB', files: 100, bytes: MIB },
  { name: '400 files of 64 KiB', files: 400, bytes: 65_536 },
];

const SERVER = `
const { createS3 } = await import(process.argv[1] + '/packages/emulator/src/s3/service.ts');
const { startEndpoint } = await import(process.argv[1] + '/packages/emulator/src/wire/server.ts');
const s3 = createS3({ directory: process.argv[2] });
s3.createBucket('${Bucket}');
const endpoint = await startEndpoint({ host: '127.0.0.1', port: 0, services: [s3.service],
  keyOf: (accessKeyId) => ({ secretAccessKey: 'secret', principal: { kind: 'user', accessKeyId } }) });
process.stdout.write(endpoint.url + '\\n');
`;

const root = mkdtempSync(join(tmpdir(), 'synkti-bench-'));
const source = join(import.meta.dirname, '../..');
const server = spawn(process.execPath, ['--input-type=module', '-e', SERVER, source, join(root, 'objects')], {
  stdio: ['ignore', 'pipe', 'inherit'],
  cwd: source,
});
let failed = false;
try {
  const endpoint = await new Promise<string>((resolve, reject) => {
    server.stdout.once('data', (chunk: Buffer) => resolve(chunk.toString('utf8').trim()));
    server.once('exit', (code) => reject(new Error(`the server ended with ${code}`)));
  });
  const credentials = { accessKeyId: 'AKIABENCH', secretAccessKey: 'secret' };
  const plain = new S3Client({ region: 'us-east-1', endpoint, credentials });
  const config = { region: 'us-east-1', endpoint, bucket: Bucket, credentials: async () => credentials };
  const transfer = createTransfer(config);
  const jobs = new TransferProcesses({ config, program: await transferProgram(), onFailed: say });
  let run = 0;

  const makeFiles = (files: number, bytes: number): string => {
    run += 1;
    const folder = join(root, `run-${run}`, 'work', 'state');
    mkdirSync(folder, { recursive: true });
    for (let n = 0; n < files; n++) writeFileSync(join(folder, `file-${n}`), randomBytes(bytes));
    return folder;
  };
  const put = (folder: string, n: number): Promise<unknown> =>
    plain.send(
      new PutObjectCommand({ Bucket, Key: `plain/${run}/${n}`, Body: readFileSync(join(folder, `file-${n}`)) }),
    );

  /** `lanes`: parallel requests. */
  async function plainMs(folder: string, files: number, lanes: number): Promise<number> {
    const began = performance.now();
    let next = 0;
    await Promise.all(
      Array.from({ length: lanes }, async () => {
        for (let n = next++; n < files; n = next++) await put(folder, n);
      }),
    );
    return performance.now() - began;
  }

  async function checkpointMs(folder: string): Promise<number> {
    const work = join(folder, '..');
    const checkpoints = new Checkpoints({
      task: { id: 'bench', run },
      fencingToken: 1,
      checkpointFolder: folder,
      workFolder: work,
      markerPath: join(work, '..', 'mark'),
      stagingFolder: join(work, '..', 'snapshots'),
      restored: [],
      uploader: createUploader(
        transfer,
        createMeter(
          () => performance.now(),
          () => {},
        ),
        jobs,
      ),
      transfer,
      nowMs: () => performance.now(),
      onSkipped: () => {},
    });
    const began = performance.now();
    const saved = await checkpoints.save(1, began + 120_000);
    if (!saved.ok) throw new Error(saved.error);
    const tookMs = performance.now() - began;
    await checkpoints.close();
    return tookMs;
  }

  const median = (values: readonly number[]): number =>
    [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN;
  say(`medians of ${ROUNDS} alternating rounds, MB/s`);
  for (const { name, files, bytes } of SHAPES) {
    const times = { one: [] as number[], eight: [] as number[], ours: [] as number[] };
    // The first round warms up.
    for (let round = 0; round <= ROUNDS; round++) {
      const folder = makeFiles(files, bytes);
      const one = await plainMs(folder, files, 1);
      const eight = await plainMs(folder, files, 8);
      const ours = await checkpointMs(folder);
      rmSync(join(folder, '..', '..'), { recursive: true, force: true });
      if (round === 0) continue;
      times.one.push(one);
      times.eight.push(eight);
      times.ours.push(ours);
    }
    const rate = (ms: readonly number[]): string => ((files * bytes) / 1_000 / median(ms)).toFixed(0);
    // Compares within each round, because other load affects all three.
    const against = (plainTimes: readonly number[]): number =>
      median(plainTimes.map((ms, at) => ms / (times.ours[at] ?? Number.NaN)));
    const ratio = Math.min(against(times.one), against(times.eight));
    failed ||= ratio < WANTED;
    say(
      `${name}: plain client, one request at a time ${rate(times.one)}, eight in parallel ${rate(times.eight)}; ` +
        `checkpoint ${rate(times.ours)} = ${(100 * ratio).toFixed(0)}% of the faster one (limit ${100 * WANTED})`,
    );
  }
  plain.destroy();
  jobs.close();
  transfer.close();
} finally {
  server.kill('SIGKILL');
  rmSync(root, { recursive: true, force: true });
}
process.exit(failed ? 1 : 0);
