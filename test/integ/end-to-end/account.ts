/**
 * An emulated account for `synkti verify-aws --end-to-end`, in which a test can plant faults. It has the quotas of a new
 * account, and a package index of its own. The command runs with a role that has only the policy of `--permissions`.
 */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { unzip } from '@synkti/aws/zip';
import { ownPackage } from '@synkti/cli/test/internals';
import { NODE_PYTHONS } from '@synkti/client/up';
import { END_TO_END_POLICY, type TestReport } from '@synkti/diagnostics/end-to-end';
import { type AwsEmulator, examplePrices, startEmulator } from '@synkti/emulator';
import { subnetOf } from '@synkti/rehearsal/app';
import { findBundles } from '@synkti/rehearsal/command';
import {
  BOOTED_SHUTDOWN_MS,
  type BootSettings,
  findEngine,
  NODE_MACHINE,
  offerTypesOfUp,
  planFromUserData,
  planOfBoot,
  specTimes,
  stubFor,
  templateHooks,
  timings,
} from '@synkti/rehearsal/test/internals';
import { ROOT } from '../journeys/shell.ts';

export interface AccountOptions {
  readonly boot?: BootSettings;
  readonly deregistrationLagMs?: number;
  readonly hidesNotices?: boolean;
  /** If this is false, the account has no limit on vCPUs. */
  readonly hasQuotas?: boolean;
  /** The status with which the package index answers. */
  readonly indexStatus?: number;
  /** More wheels for the index, by file name. */
  readonly wheels?: Readonly<Record<string, Buffer>>;
  /** A folder with programs that nodes find first. */
  readonly nodePrograms?: string;
}

const WHEELS = join(ROOT, 'node_modules/.cache/synkti-end-to-end-wheels');

/** Booted nodes have no network, so this runs before. */
export function downloadWheels(): void {
  if (existsSync(WHEELS)) return;
  const uv = /\buv==[\d.]+/.exec(readFileSync(join(ROOT, 'packages/node-scripts/run/install.py'), 'utf8'))?.[0] ?? 'uv';
  const download = ['-m', 'pip', 'download', '--quiet', '--only-binary=:all:', '--dest', WHEELS];
  execFileSync('python3', [...download, 'xxhash', 'packaging', uv]);
  // Nodes can have an older Python than this machine.
  for (const version of NODE_PYTHONS) execFileSync('python3', [...download, '--python-version', version, 'xxhash']);
}

async function serveIndex({ indexStatus = 200, wheels = {} }: AccountOptions) {
  const names = [...readdirSync(WHEELS), ...Object.keys(wheels)];
  const server = createServer(({ url = '' }, response) => {
    const [, kind, name = ''] = url.split('/');
    response.writeHead(indexStatus, { 'content-type': kind === 'simple' ? 'text/html' : 'application/zip' });
    if (kind === 'files') return void response.end(wheels[name] ?? readFileSync(join(WHEELS, name)));
    const links = names.filter((one) => one.startsWith(`${name}-`)).map((one) => `<a href="/files/${one}">${one}</a>`);
    response.end(links.join('\n'));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

async function startAws(options: AccountOptions, index: string): Promise<AwsEmulator> {
  const { boot, nodePrograms } = options;
  const [times, bundles] = [timings(false, 40_000), findBundles()];
  const hooks = templateHooks({
    docker: boot !== undefined,
    isBooted: boot !== undefined,
    hidesPackages: true,
    ...specTimes(times),
    // The fast gossip raises false suspicions while the CDK keeps the machine busy.
    gossip: 'lan',
    stubFor: ({ port, healthPath }) => stubFor(bundles.exampleService, port, healthPath),
  });
  const adapted = (spec: string): string =>
    spec
      .replace('"SYNKTI_PYTHON":', `"PIP_INDEX_URL":"${index}","SYNKTI_PYTHON":`)
      // With its whole stop timeout, a web node would have no time to wait for its replacement in so short a notice.
      .replace('"kind":"container"', `$&,"stopTimeoutMs":${Math.round(30_000 * times.pace)}`);
  const aws = await startEmulator({
    seed: 1,
    zones: ['us-east-1a', 'us-east-1b', 'us-east-1c'].map((name) => ({ name, subnetId: subnetOf(name) })),
    pools: [],
    launchDelayMs: times.launchDelayMs,
    shutdownMs: boot === undefined ? 3_000 : BOOTED_SHUTDOWN_MS,
    noticeMs: times.noticeMs,
    timeScale: times.waitScale,
    queueScale: times.pace,
    lambdaSdk: [bundles.lambdaSdk],
    machine: {
      ...NODE_MACHINE,
      environment: (place) => ({
        ...NODE_MACHINE.environment(place),
        ...(nodePrograms && { PATH: `${nodePrograms}:${process.env.PATH}` }),
      }),
      containers: boot && findEngine(),
      command: [],
      plan: boot === undefined ? planFromUserData() : planOfBoot(boot),
    },
    stacks: {
      ...hooks,
      parameter: (value, context) => (hooks.parameter as NonNullable<typeof hooks.parameter>)(adapted(value), context),
    },
    faults: {
      isNewAccount: options.hasQuotas ?? true,
      describeLagMs: 2_000,
      imds: { hidesNotices: options.hidesNotices },
    },
    balancer: {
      timeScale: times.balancerScale,
      deregistrationLagMs: options.deregistrationLagMs ?? times.deregistrationLagMs,
    },
  });
  offerTypesOfUp(aws);
  for (const zone of aws.zones()) {
    for (const instanceType of ['m7i-flex.large', 'c7i-flex.large']) {
      aws.addPool({ instanceType, zone, ...examplePrices(instanceType, zone), capacity: null });
    }
  }
  return aws;
}

/** The emulator has no bootstrap roles, so the CDK uses the caller's. This allows what it would do with those. */
const CDK_ROLES = {
  Statement: [
    {
      Effect: 'Allow',
      Action: ['cloudformation:CreateStack', 'cloudformation:UpdateStack', 'cloudformation:Describe*'],
      Resource: '*',
    },
    { Effect: 'Allow', Action: 'iam:PassRole', Resource: 'arn:aws:iam::*:role/cdk-*' },
    { Effect: 'Allow', Action: 's3:*', Resource: 'arn:aws:s3:::cdk-*' },
    { Effect: 'Allow', Action: 'ssm:PutParameter', Resource: 'arn:aws:ssm:*:*:parameter/cdk-bootstrap/*' },
  ],
};

async function keysOfTester(aws: AwsEmulator): Promise<NodeJS.ProcessEnv> {
  const { arn } = aws.iam.createRole('tester');
  aws.iam.putRolePolicy('tester', 'printed', END_TO_END_POLICY);
  aws.iam.putRolePolicy('tester', 'cdk', { Version: '2012-10-17', ...CDK_ROLES });
  const trust = { Effect: 'Allow', Principal: { AWS: aws.iam.accountId }, Action: 'sts:AssumeRole' };
  aws.iam.putResourcePolicy(arn, { Version: '2012-10-17', Statement: [trust] });
  const sts = new STSClient({ region: aws.region, endpoint: aws.endpoint, credentials: aws.userKeys });
  const { Credentials } = await sts.send(
    new AssumeRoleCommand({ RoleArn: arn, RoleSessionName: 'someone@example.com' }),
  );
  sts.destroy();
  return {
    AWS_ACCESS_KEY_ID: Credentials?.AccessKeyId,
    AWS_SECRET_ACCESS_KEY: Credentials?.SecretAccessKey,
    AWS_SESSION_TOKEN: Credentials?.SessionToken,
  };
}

export type Account = Awaited<ReturnType<typeof openAccount>>;

export async function openAccount(options: AccountOptions = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-account-'));
  const index = await serveIndex(options);
  const aws = await startAws(options, `http://127.0.0.1:${(index.address() as AddressInfo).port}/simple`);
  const cdk = join(folder, 'synkti', `cdk-${Object.values(ownPackage().pinnedCdk).join('-')}`);
  mkdirSync(cdk, { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(cdk, 'node_modules'));
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('AWS_'))),
    ...aws.environment,
    ...(await keysOfTester(aws)),
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    XDG_CACHE_HOME: folder,
    CDK_HOME: folder,
    CDK_VALIDATION: 'false',
    // This also holds the files of a command that is killed.
    TMPDIR: folder,
  };
  const archive = join(folder, 'synkti-end-to-end.zip');
  /** Starts the command in a process group of its own. */
  function start(...flags: readonly string[]) {
    const words = [join(ROOT, 'dist/synkti.mjs'), 'verify-aws', '--end-to-end', ...flags];
    const child = spawn(process.execPath, words, { cwd: folder, env, detached: true });
    const run = { output: '', signal: (name: NodeJS.Signals) => process.kill(-Number(child.pid), name) };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (text) => {
        run.output += text;
        if (process.env.SYNKTI_TEST_VERBOSE) process.stdout.write(text);
      });
    }
    return Object.assign(run, { code: once(child, 'close').then(([code]) => code as number | null) });
  }
  const files = (): Record<string, string> =>
    Object.fromEntries(unzip(readFileSync(archive)).map(({ path, bytes }) => [path, String(bytes)]));
  return {
    aws,
    archive,
    start,
    files,
    report: (): TestReport => JSON.parse(files()['report.json'] ?? ''),
    /** What the emulator itself still has of any run. */
    leftovers: (): string[] => [
      ...aws.instances().flatMap(({ instanceId, state }) => (state === 'terminated' ? [] : instanceId)),
      ...aws.stackStatuses.keys(),
      ...aws.s3.bucketNames().filter((name) => !name.startsWith('cdk-')),
      ...aws.iam.roles().flatMap(({ name }) => (name === 'tester' ? [] : name)),
      ...aws.bus.rules().map(({ Name }) => Name),
    ],
    async close(): Promise<void> {
      await aws.stop();
      index.close().closeAllConnections();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
