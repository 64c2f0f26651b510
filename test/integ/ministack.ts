/**
 * Deploys the example stack with the real fallback functions to MiniStack, an AWS emulator by other authors. It checks
 * the replacement after a notice, after a termination, and by the reconciler, then an update, a failed deployment with its
 * rollback, and the deletion. Run it with `node test/integ/ministack.ts` after `npm run build`. It needs the command `ministack` from PyPI.
 *
 * All connections use loopback. MiniStack gives every caller the same identity, so no agents run. This script
 * writes the release record in their place.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as cfn from '@aws-sdk/client-cloudformation';
import { CloudFormationClient, type Stack } from '@aws-sdk/client-cloudformation';
import { DescribeInstancesCommand, EC2Client, TerminateInstancesCommand } from '@aws-sdk/client-ec2';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { ListQueuesCommand, SendMessageCommand, SQSClient } from '@aws-sdk/client-sqs';
import { GetParameterCommand, PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { zip } from '@synkti/aws/zip';
import { RELEASE_KEY, type ReleaseRecord, releaseText } from '@synkti/core/release/record';
import { parseSpec } from '@synkti/core/spec/parse';
import { countedSpec, type Spec } from '@synkti/core/spec/spec';
import { provenOf, recordOf, trialOf } from '@synkti/core/test/release-fixtures';

const ROOT = join(import.meta.dirname, '../..');
const REGION = 'us-east-1';
const STACK = 'SynktiExample';
const IMAGE = '/test/image';
const NODES = 6;
/** Pseudo parameters in the names of assets. */
const PSEUDO: Readonly<Record<string, string>> = { AccountId: '000000000000', Region: REGION, Partition: 'aws' };
/** Types that MiniStack cannot create. The nodes do not run, so they need no network. */
const MISSING =
  /^AWS::(EC2::(EIP|NatGateway|SecurityGroup(E|In)gress|Route)|CloudWatch::(Alarm|Dashboard)|Logs::QueryDefinition|SSM::Document|CDK::Metadata)$/;

type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };
type JsonObject = { readonly [key: string]: Json };
interface Template {
  readonly Parameters?: Record<string, JsonObject>;
  readonly Resources: Record<string, { readonly Type: string; readonly DependsOn?: string | readonly string[] }>;
  readonly Outputs?: JsonObject;
}

interface Assets {
  readonly files: Readonly<Record<string, Asset>>;
}
interface Asset {
  readonly source: { readonly path: string; readonly packaging: string };
  readonly destinations: Readonly<Record<string, { readonly bucketName: string; readonly objectKey: string }>>;
}

const say = (line: string): boolean => process.stdout.write(`${line}\n`);

/** Removes resources that MiniStack lacks, and replaces references to them. */
function adapt(template: Template): string {
  const missing = new Set(
    Object.keys(template.Resources).filter((id) => MISSING.test(template.Resources[id]?.Type ?? '')),
  );
  const replace = (value: Json): Json => {
    if (Array.isArray(value)) return value.map(replace);
    if (typeof value !== 'object' || value === null) return value;
    const { Ref, 'Fn::GetAtt': attribute } = value as JsonObject;
    if (typeof Ref === 'string' && missing.has(Ref)) return 'missing';
    if (Array.isArray(attribute)) {
      if (missing.has(String(attribute[0]))) return 'missing';
      if (attribute[1] === 'CidrBlock') return '10.0.0.0/16';
    }
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, replace(one)]));
  };
  const Resources = Object.fromEntries(
    Object.entries(template.Resources)
      .filter(([id]) => !missing.has(id))
      .map(([id, one]) => {
        const DependsOn = [one.DependsOn ?? []].flat().filter((other) => !missing.has(other));
        return [id, { ...(replace(one as unknown as Json) as JsonObject), DependsOn }];
      }),
  );
  const Parameters = Object.fromEntries(
    Object.entries(template.Parameters ?? {})
      .filter(([id]) => id !== 'BootstrapVersion')
      .map(([id, one]) => [id, String(one.Type).includes('EC2::Image') ? { ...one, Default: IMAGE } : one]),
  );
  return JSON.stringify({ Parameters, Resources, Outputs: replace(template.Outputs ?? {}) });
}

async function until<T>(what: string, seconds: number, read: () => Promise<T | null | undefined | false>): Promise<T> {
  const startMs = performance.now();
  for (;;) {
    const found = await read();
    const tookSeconds = (performance.now() - startMs) / 1_000;
    if (found) {
      say(`${what}: after ${tookSeconds.toFixed(0)} s`);
      return found;
    }
    if (tookSeconds > seconds) throw new Error(`Not after ${seconds} s: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 1_000));
  }
}

const freePort = (): Promise<number> =>
  new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });

async function test(endpoint: string, folder: string): Promise<void> {
  const options = { endpoint, region: REGION, credentials: { accessKeyId: 'test', secretAccessKey: 'test' } };
  const [stacks, ec2, sqs, ssm] = [
    new CloudFormationClient(options),
    new EC2Client(options),
    new SQSClient(options),
    new SSMClient(options),
  ];
  const s3 = new S3Client({ ...options, forcePathStyle: true });
  await until('MiniStack answers', 60, () =>
    ssm
      .send(new PutParameterCommand({ Name: IMAGE, Value: 'ami-0c2023a1b2c3d4e5f', Type: 'String', Overwrite: true }))
      .catch(() => null),
  );

  const fill = (text: string): string => text.replaceAll(/\$\{AWS::(\w+)\}/g, (_, name) => PSEUDO[name] ?? '');
  const { files }: Assets = JSON.parse(readFileSync(join(folder, `${STACK}.assets.json`), 'utf8'));
  let bucket = '';
  for (const { source, destinations } of Object.values(files)) {
    const path = join(folder, source.path);
    const Body =
      source.packaging === 'zip'
        ? zip(
            readdirSync(path, { recursive: true, withFileTypes: true })
              .filter((one) => one.isFile())
              .map((one) => {
                const file = join(one.parentPath, one.name);
                return { path: file.slice(path.length + 1), bytes: readFileSync(file) };
              }),
          )
        : readFileSync(path);
    for (const { bucketName, objectKey } of Object.values(destinations)) {
      bucket = fill(bucketName);
      await s3.send(new CreateBucketCommand({ Bucket: bucket })).catch(() => null);
      await s3.send(new PutObjectCommand({ Bucket: bucket, Key: fill(objectKey), Body }));
    }
  }
  const template = adapt(JSON.parse(readFileSync(join(folder, `${STACK}.template.json`), 'utf8')));
  const upload = async (Key: string, Body: string): Promise<string> => {
    await s3.send(new PutObjectCommand({ Bucket: bucket, Key, Body }));
    return `${endpoint}/${bucket}/${Key}`;
  };
  const stack = async (): Promise<Stack | undefined> =>
    (await stacks.send(new cfn.DescribeStacksCommand({ StackName: STACK })).catch(() => ({ Stacks: [] }))).Stacks?.[0];
  const settled = async (wanted: string): Promise<boolean> => {
    const { StackStatus = 'DELETE_COMPLETE', StackStatusReason = '' } = (await stack()) ?? {};
    if (StackStatus.endsWith('_IN_PROGRESS') || StackStatus.endsWith('_CLEANUP_IN_PROGRESS')) return false;
    if (StackStatus !== wanted) throw new Error(`The stack is ${StackStatus}, not ${wanted}: ${StackStatusReason}`);
    return true;
  };
  /** The running nodes, by slot and generation. */
  const nodes = async (): Promise<ReadonlyMap<string, string>> => {
    const { Reservations = [] } = await ec2.send(new DescribeInstancesCommand({}));
    const found = Reservations.flatMap(({ Instances = [] }) => Instances).filter(
      ({ State }) => State?.Name === 'running',
    );
    return new Map(
      found.map(({ InstanceId = '', Tags = [] }) => {
        const tag = (name: string): string | undefined => Tags.find(({ Key }) => Key === `synkti:${name}`)?.Value;
        return [`${tag('slot')}.${tag('generation')}`, InstanceId];
      }),
    );
  };
  const readSpec = async (): Promise<Spec> => {
    const [Name = ''] = /\/synkti\/[a-z0-9-]+\/spec/.exec(template) ?? [];
    const { Parameter } = await ssm.send(new GetParameterCommand({ Name }));
    const parsed = parseSpec(countedSpec(Parameter?.Value ?? '', Parameter?.Version ?? 0));
    if (!parsed.ok) throw new Error(parsed.error);
    return parsed.value;
  };
  const writeRelease = ({ bucket: Bucket }: Spec, parts: Partial<ReleaseRecord>) =>
    s3.send(new PutObjectCommand({ Bucket, Key: RELEASE_KEY, Body: releaseText(recordOf(parts)) }));
  const Capabilities: cfn.Capability[] = ['CAPABILITY_NAMED_IAM'];

  await stacks.send(
    new cfn.CreateStackCommand({ StackName: STACK, TemplateURL: await upload('first.json', template), Capabilities }),
  );
  await until('the first nodes run', 300, async () => (await nodes()).size === NODES);
  const good = await readSpec();
  await writeRelease(good, { proven: provenOf(good) });
  await until('the stack exists', 300, () => settled('CREATE_COMPLETE'));
  const result = (await stack())?.Outputs?.find(({ OutputKey }) =>
    OutputKey?.includes('DeploymentResult'),
  )?.OutputValue;
  if (!result?.includes('This version has stayed healthy'))
    throw new Error(`The result of the deployment is: ${result}`);
  const first = await nodes();
  if (first.size !== NODES) throw new Error(`The stack has ${first.size} nodes, not ${NODES}.`);

  const send = async (queue: string, type: string, detail: JsonObject): Promise<void> => {
    const { QueueUrls = [] } = await sqs.send(new ListQueuesCommand({}));
    const event = {
      version: '0',
      id: type,
      source: 'aws.ec2',
      'detail-type': type,
      time: new Date().toISOString(),
      resources: [],
      detail,
    };
    const QueueUrl = QueueUrls.find((url) => url.includes(`${queue}Queue`));
    await sqs.send(new SendMessageCommand({ QueueUrl, MessageBody: JSON.stringify(event) }));
  };
  const [interrupted = '', terminated = '', silent = ''] = ['0.1', '1.1', '2.1'].map((name) => first.get(name));
  await send('Notices', 'EC2 Spot Instance Interruption Warning', {
    'instance-id': interrupted,
    'instance-action': 'terminate',
  });
  await ec2.send(new TerminateInstancesCommand({ InstanceIds: [terminated, silent] }));
  await send('Terminations', 'EC2 Instance State-change Notification', {
    'instance-id': terminated,
    state: 'terminated',
  });
  await until('slot 0 has a replacement after the notice', 120, async () => (await nodes()).has('0.2'));
  await until('slot 1 has a replacement after the termination', 180, async () => (await nodes()).has('1.2'));

  // No event reports the end of the third node.
  const { StackResources = [] } = await stacks.send(new cfn.DescribeStackResourcesCommand({ StackName: STACK }));
  const reconciler = StackResources.find(
    ({ ResourceType, LogicalResourceId = '' }) =>
      ResourceType === 'AWS::Lambda::Function' && LogicalResourceId.includes('Reconciler'),
  )?.PhysicalResourceId;
  const invoked = await fetch(`${endpoint}/2015-03-31/functions/${reconciler}/invocations`, {
    method: 'POST',
    headers: { authorization: `AWS4-HMAC-SHA256 Credential=test/20260101/${REGION}/lambda/aws4_request` },
    body: '{}',
  });
  if (!invoked.ok || invoked.headers.has('x-amz-function-error'))
    throw new Error(`The reconciler failed: ${await invoked.text()}`);
  await until('the reconciler fills slot 2', 60, async () => (await nodes()).has('2.2'));

  const larger = template.replaceAll(`\\"desired\\":${NODES}`, `\\"desired\\":${NODES + 1}`);
  if (larger === template) throw new Error('The template has no desired number.');
  await stacks.send(
    new cfn.UpdateStackCommand({ StackName: STACK, TemplateURL: await upload('second.json', larger), Capabilities }),
  );
  await until('the update is complete', 300, () => settled('UPDATE_COMPLETE'));
  await until('the update adds a node', 30, async () => (await nodes()).has('6.1'));

  const bad = larger.replace(/(\\"image\\":\\"[^"]*)nginx:/, '$1broken:');
  if (bad === larger) throw new Error('The spec in the template has no image.');
  const isBad = (spec: Spec): boolean => JSON.stringify(spec.workloads).includes('broken:');
  await stacks.send(
    new cfn.UpdateStackCommand({ StackName: STACK, TemplateURL: await upload('third.json', bad), Capabilities }),
  );
  await until('the spec has a bad release', 60, async () => isBad(await readSpec()));
  // Without a proven version, a rollback that waited for a proof would not end.
  await writeRelease(good, { trial: trialOf(await readSpec(), { log: ['missing setting'] }) });
  await until('the deployment is rolled back', 300, () => settled('UPDATE_ROLLBACK_COMPLETE'));
  const { StackEvents = [] } = await stacks.send(new cfn.DescribeStackEventsCommand({ StackName: STACK }));
  if (!StackEvents.some(({ ResourceStatusReason: why = '' }) => /exited 3 times[\s\S]*missing setting/.test(why))) {
    throw new Error('No event of the stack has the reason and the log.');
  }
  if (isBad(await readSpec())) throw new Error('The rollback did not restore the spec.');
  if ((await nodes()).size < NODES) throw new Error('The rollback terminated nodes.');

  await stacks.send(new cfn.DeleteStackCommand({ StackName: STACK }));
  await until('the stack is deleted', 400, () => settled('DELETE_COMPLETE'));
  const left = await nodes();
  if (left.size > 0) throw new Error(`Nodes remain: ${[...left.values()].join(', ')}`);
}

if (spawnSync('ministack', ['--help']).status !== 0) {
  say('Skipped: MiniStack is not installed. Run: pip install ministack');
  process.exit(0);
}
const folder = mkdtempSync(join(tmpdir(), 'synkti-ministack-'));
let server: ChildProcess | null = null;
try {
  const synth = spawnSync(process.execPath, ['bin/app.ts'], {
    cwd: ROOT,
    env: { ...process.env, CDK_OUTDIR: folder },
    encoding: 'utf8',
  });
  if (synth.status !== 0) throw new Error(`The app failed: ${synth.stderr}`);
  const port = await freePort();
  const env = {
    ...process.env,
    GATEWAY_PORT: String(port),
    BIND_HOST: '127.0.0.1',
    MINISTACK_HOST: '127.0.0.1',
    LOG_LEVEL: 'WARNING',
    SFTP_ENABLED: '0',
    IOT_MTLS_ENABLED: '0',
  };
  server = spawn('ministack', [], { env, cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
  await test(`http://127.0.0.1:${port}`, folder);
  say('All checks passed.');
} finally {
  server?.kill();
  rmSync(folder, { recursive: true, force: true });
}
