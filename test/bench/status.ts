/**
 * `synkti status` for 100 and 1,000 nodes, with an emulator in another process: AWS calls, time, and memory. The nodes run
 * no agents; their tags contain the reports. Limits: 5 calls per page of 1,000 nodes, 2 s, 200 MiB; `--help` within
 * 150 ms.
 */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { CreateTagsCommand, EC2Client } from '@aws-sdk/client-ec2';
import {
  CreateTargetGroupCommand,
  ElasticLoadBalancingV2Client,
  RegisterTargetsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { createCloud } from '@synkti/aws/cloud';
import { launchRequest } from '@synkti/core/slots/launch';
import { parseSpec } from '@synkti/core/spec/parse';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';

const program = join(import.meta.dirname, '../../dist/synkti.mjs');
const ZONES = ['a', 'b', 'c'].map((letter) => ({
  name: `us-east-1${letter}`,
  subnetId: `subnet-0000000000000000${letter}`,
}));
const TYPES = ['m7g.large', 'm6g.large', 'c7g.large', 'r7g.large'];

interface Run {
  readonly ms: number;
  readonly maxMiB: number;
  readonly out: string;
  readonly err: string;
}

/** The child process prints its own peak memory at the end. */
function run(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Run> {
  const started = performance.now();
  const child = spawn(process.execPath, [program, ...args], { env: { ...process.env, NO_COLOR: '1', ...env } });
  let out = '';
  let err = '';
  let maxMiB = 0;
  const look = (): void => {
    try {
      const peak = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1];
      maxMiB = Math.max(maxMiB, Number(peak ?? 0) / 1_024);
    } catch {
      // The process has exited.
    }
  };
  const timer = setInterval(look, 10);
  child.stdout.on('data', (chunk) => (out += chunk));
  child.stderr.on('data', (chunk) => (err += chunk));
  return new Promise((resolve) =>
    child.once('close', () => {
      clearInterval(timer);
      resolve({ ms: performance.now() - started, maxMiB, out, err });
    }),
  );
}

async function clusterOf(nodes: number): Promise<AwsEmulator> {
  const cloud = await startEmulator({
    seed: 1,
    zones: ZONES,
    pools: ZONES.flatMap(({ name }) =>
      TYPES.map((instanceType) => ({ instanceType, zone: name, spotPrice: 0.03, onDemandPrice: 0.08, capacity: null })),
    ),
    launchDelayMs: 1,
    machine: null,
  });
  const credentials = cloud.userKeys;
  const options = { endpoint: cloud.endpoint, region: cloud.region, credentials, forcePathStyle: true };
  const [ec2, elbv2] = [new EC2Client(options), new ElasticLoadBalancingV2Client(options)];
  const [s3, ssm] = [new S3Client(options), new SSMClient(options)];
  await s3.send(new CreateBucketCommand({ Bucket: 'bench' }));
  const made = await elbv2.send(
    new CreateTargetGroupCommand({ Name: 'bench', Protocol: 'HTTP', Port: 80, VpcId: 'vpc-0000000000000001' }),
  );
  const arn = made.TargetGroups?.[0]?.TargetGroupArn ?? '';
  const { CreateLaunchTemplateCommand } = await import('@aws-sdk/client-ec2');
  const template = await ec2.send(
    new CreateLaunchTemplateCommand({
      LaunchTemplateName: 'bench',
      LaunchTemplateData: { ImageId: 'ami-00000000000000001' },
    }),
  );
  const text = JSON.stringify({
    format: 1,
    version: 1,
    cluster: 'bench',
    clusterUid: 'b1',
    desired: nodes,
    launch: {
      templateId: template.LaunchTemplate?.LaunchTemplateId,
      templateVersion: 1,
      pools: ZONES.flatMap(({ name, subnetId }) =>
        TYPES.map((instanceType) => ({ instanceType, zone: name, subnetId })),
      ),
      onDemandAfter: null,
    },
    workloads: [{ kind: 'process', name: 'web', command: ['true'], port: 80, targetGroupArns: [arn] }],
    policy: {},
    gossip: { preset: 'local', port: 7946, secretId: 'bench' },
    bucket: 'bench',
  });
  const spec = parseSpec(text);
  if (!spec.ok) throw new Error(spec.error);
  await ssm.send(new PutParameterCommand({ Name: '/synkti/bench/spec', Type: 'String', Value: text }));
  const aws = createCloud({ endpoint: cloud.endpoint, region: cloud.region, credentials: async () => credentials });
  const ids: string[] = [];
  for (let from = 0; from < nodes; from += 50) {
    const slots = Array.from({ length: Math.min(50, nodes - from) }, (_, i) => from + i);
    const answers = await Promise.all(
      slots.map((slot) =>
        aws.call({ op: 'launch', request: launchRequest(spec.value, { slot, generation: 1, attempt: 0 }) }, 60_000),
      ),
    );
    for (const answer of answers) if (answer.ok) ids.push(...answer.value.instanceIds);
  }
  for (let from = 0; from < ids.length; from += 200) {
    const some = ids.slice(from, from + 200);
    await ec2.send(new CreateTagsCommand({ Resources: some, Tags: [{ Key: 'synkti:state', Value: 'serving' }] }));
    await elbv2.send(new RegisterTargetsCommand({ TargetGroupArn: arn, Targets: some.map((Id) => ({ Id })) }));
  }
  return cloud;
}

let failed = false;
const must = (what: string, value: number, most: number, unit: string): void => {
  const bad = value > most;
  failed ||= bad;
  process.stdout.write(
    `${what.padEnd(44)} ${value.toFixed(0).padStart(6)} ${unit} (at most ${most})${bad ? ' MISSED' : ''}\n`,
  );
};

const best = async (args: readonly string[], env = {}): Promise<Run> => {
  const runs = [await run(args, env), await run(args, env), await run(args, env)];
  return runs.reduce((a, b) => (a.ms < b.ms ? a : b));
};

for (const args of [['--help'], ['status', '--help']])
  must(`synkti ${args.join(' ')}`, (await best(args)).ms, 150, 'ms');
for (const nodes of [100, 1_000]) {
  const cloud = await clusterOf(nodes);
  try {
    const args = ['status', '--cluster', 'bench', '--all', '--endpoint', cloud.endpoint];
    const { ms, maxMiB, err, out } = await best(args, { SYNKTI_DEBUG: '1' });
    const calls = err.split('\n').filter((line) => /^[a-z0-9]+:\w+ \d+ ms/.test(line));
    // The spec first, then all other calls at the same time.
    const [first = 0, ...others] = calls.map((line) => Number(/ (\d+) ms/.exec(line)?.[1] ?? 0));
    const waitedMs = first + Math.max(0, ...others);
    const rows = out.split('\n').filter((line) => /i-[0-9a-f]{17}/.test(line)).length;
    if (rows < nodes) throw new Error(`${rows} of ${nodes} nodes were shown:\n${out.slice(0, 2_000)}${err}`);
    must(`${nodes} nodes: AWS calls`, calls.length, 6, '  ');
    must(`${nodes} nodes: time, without AWS's own ${waitedMs} ms`, ms - waitedMs, 2_000, 'ms');
    must(`${nodes} nodes: peak memory`, maxMiB, 200, 'MiB');
  } finally {
    await cloud.stop();
  }
}
process.exit(failed ? 1 : 0);
