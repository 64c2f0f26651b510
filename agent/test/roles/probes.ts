/** A real agent on the AWS emulator whose workloads and tasks run probe.py with boto3, each with another role. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import { USER } from '@synkti/core/test/tasks/worker/samples';
import { wallMs } from '@synkti/core/time';
import { startTestCluster } from '../cluster.ts';

const IMAGE = 'synkti-test/empty:1';
const PROBE = join(import.meta.dirname, 'probe.py');
const FIND =
  'import boto3, sys; print(sys.executable, sys.prefix, sys.base_prefix, boto3.__path__[0] + "/..", sep="\\n")';
const found = spawnSync('python3', ['-c', FIND], { encoding: 'utf8' });
/** The path of Python, followed by the folders that it needs. Null if boto3 is missing. */
export const BOTO3: readonly string[] | null = found.status === 0 ? found.stdout.trim().split('\n') : null;

export interface Line {
  readonly pid: number;
  readonly parent: number;
  readonly host: string;
  readonly region: string | null;
  readonly ms: number;
  readonly arn?: string;
  readonly key?: string;
  readonly error?: string;
}

/** @param sessionMs how long the credentials of a role are valid */
export async function startProbes(sessionMs: number, pauseS: number) {
  const [python = '', ...folders] = BOTO3 ?? [];
  const dir = mkdtempSync(join(tmpdir(), 'synkti-roles-'));
  // The image is empty and has no /bin/sh. The container gets Python from this machine.
  execFileSync('docker', ['import', '-', IMAGE], { input: Buffer.alloc(1_024) });
  const shared = [...new Set([...folders.map((one) => join(one)), '/usr', '/lib', '/lib64', import.meta.dirname])];
  const mounts = [
    ...shared.filter((path) => existsSync(path)).map((path) => ({ source: path, target: path })),
    { source: dir, target: dir, readOnly: false },
  ];
  const roleArn = (name: string): string => `arn:aws:iam::123456789012:role/${name}`;
  const variables = (name: string) => ({
    REPORT: join(dir, name),
    PAUSE: String(pauseS),
    PYTHONPATH: folders.at(-1) ?? '',
    // Without credentials from the agent, boto3 must not look for a real metadata service.
    AWS_EC2_METADATA_DISABLED: 'true',
  });
  const common = (name: string) => ({ name, environment: variables(name), stopTimeoutMs: 0 });
  const container = { kind: 'container', image: IMAGE, args: [python, PROBE], mounts };
  const cluster = await startTestCluster({
    nodes: 1,
    docker: true,
    roleSessionMs: sessionMs,
    roles: ['container', 'process', 'task'],
    workloads: [
      { ...common('container'), ...container, roleArn: roleArn('container') },
      { ...common('neighbor'), ...container },
      { ...common('process'), kind: 'process', command: [python, PROBE], roleArn: roleArn('process') },
      { ...common('task'), kind: 'tasks', memoryMiB: 512, leaseMs: 4_000, roleArn: roleArn('task') },
    ],
  });
  const { region, endpoint, userKeys: credentials } = cluster.cloud;
  const task = taskFrom({ command: [python, PROBE], memory: '256MiB' }, 'the task', {
    ...USER,
    wallMs: wallMs(Date.now()),
    newId: () => 'probe',
  });
  if (!task.ok) throw new Error(task.error);
  const s3 = new S3Client({ region, endpoint, credentials, forcePathStyle: true });
  await s3.send(
    new PutObjectCommand({ Bucket: 'synkti-test', Key: openKey(task.value), Body: JSON.stringify(task.value) }),
  );
  s3.destroy();
  return {
    cluster,
    /** Returns the results of a workload's probe so far. */
    lines(name: string): Line[] {
      const text = existsSync(join(dir, name)) ? readFileSync(join(dir, name), 'utf8') : '';
      return text
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line) as Line);
    },
    async stop(): Promise<void> {
      await cluster.stop();
      rmSync(dir, { recursive: true, force: true });
    },
  };
}
