/**
 * Runs the state machine of examples/cdk/pipeline.ts in MiniStack, an AWS emulator by other authors. Its tasks run on the
 * agents of a rehearsal, which forwards the answers to MiniStack. Run it with
 * `node --conditions=synkti-source test/integ/states.ts` after `npm run build`. It needs Python 3 and the command
 * `ministack` from PyPI.
 */
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { zip } from '@synkti/aws/zip';
import { signedHeaders } from '@synkti/emulator/test/sign';
import { App, aws_ec2 as ec2, Stack, aws_sns as sns } from 'aws-cdk-lib';
import { pipeline } from '../../examples/cdk/pipeline.ts';
import { check, journey, ROOT, type User } from './journeys/shell.ts';

const ACCOUNT = '123456789012';
const REGION = 'us-east-1';
const LONGEST_MS = 600_000;
type Json = Record<string, unknown>;

/** Step Functions of MiniStack. The access key selects the account. */
class Outside {
  readonly url: string;
  constructor(url: string) {
    this.url = url;
  }

  async call(service: string, target: string, body: Json): Promise<Json> {
    const headers = { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': target };
    return await this.#send(service, '/', headers, JSON.stringify(body));
  }

  async createTopic(name: string): Promise<void> {
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    await this.#send('sns', '/', headers, `Action=CreateTopic&Name=${name}&Version=2010-03-31`);
  }

  async createFunction(name: string, code: string): Promise<void> {
    const ZipFile = zip([{ path: 'index.mjs', bytes: Buffer.from(code) }]).toString('base64');
    const Role = `arn:aws:iam::${ACCOUNT}:role/any`;
    const body = {
      FunctionName: name,
      Runtime: 'nodejs22.x',
      Handler: 'index.handler',
      Role,
      Code: { ZipFile },
      Timeout: 60,
    };
    await this.#send('lambda', '/2015-03-31/functions', { 'content-type': 'application/json' }, JSON.stringify(body));
  }

  async #send(service: string, path: string, headers: Record<string, string>, body: string): Promise<Json> {
    const keys = { accessKeyId: ACCOUNT, secretAccessKey: 'test' };
    const url = `${this.url}${path}`;
    const signed = await signedHeaders({ url, service, keys, headers, body });
    const { host: _, ...sent } = signed;
    const response = await fetch(url, { method: 'POST', headers: sent, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`${service} ${headers['x-amz-target'] ?? path}: ${response.status} ${text}`);
    return text.startsWith('{') ? JSON.parse(text) : {};
  }
}

/** Calls Lambda in the rehearsal. */
async function lambda({ environment }: User, method: string, path: string, body = ''): Promise<Response> {
  const { AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID = '', AWS_SECRET_ACCESS_KEY = '' } = environment;
  const keys = { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY };
  const url = `${AWS_ENDPOINT_URL}/2015-03-31/functions${path}`;
  const { host: _, ...headers } = await signedHeaders({ url, method, service: 'lambda', keys, body });
  return await fetch(url, { method, headers, ...(body === '' ? {} : { body }) });
}

/** Lets MiniStack call a function that runs in the rehearsal. */
async function bridge(user: User, name: string): Promise<Server> {
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const answer = await lambda(user, 'POST', `/${name}/invocations`, Buffer.concat(chunks).toString());
    const failed = !answer.ok || answer.headers.has('x-amz-function-error');
    const text = await answer.text();
    if (failed) process.stdout.write(`The function failed: ${text}\n`);
    response.writeHead(failed ? 500 : 200).end(text);
  });
  server.unref();
  // MiniStack ignores it if a function fails, also because of a closed connection.
  server.keepAliveTimeout = LONGEST_MS;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server;
}

const portOf = (server: Server): number => (server.address() as AddressInfo).port;

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const port = portOf(server);
  await new Promise((resolve) => server.close(resolve));
  return port;
}

async function until<T>(what: string, read: () => Promise<T | null>): Promise<T> {
  for (const end = performance.now() + LONGEST_MS; performance.now() < end;) {
    const found = await read();
    if (found !== null) return found;
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  throw new Error(`Not after ${LONGEST_MS / 1_000} s: ${what}`);
}

/** Returns the definition of the state machine, with the ARNs in MiniStack. */
function definitionIn(folder: string, arns: Readonly<Record<string, string>>): string {
  const { Resources } = JSON.parse(readFileSync(join(folder, 'Pipe.template.json'), 'utf8'));
  const machine = Object.values<{
    Type: string;
    Properties: { DefinitionString: { 'Fn::Join': [string, unknown[]] } };
  }>(Resources).find(({ Type }) => Type === 'AWS::StepFunctions::StateMachine');
  const [, parts] = machine?.Properties.DefinitionString['Fn::Join'] ?? ['', []];
  return parts
    .map((part) => {
      if (typeof part === 'string') return part;
      const text = JSON.stringify(part);
      return Object.entries(arns).find(([name]) => text.includes(name))?.[1] ?? 'aws';
    })
    .join('');
}

interface State {
  readonly OutputPath?: string;
  readonly Parameters: { readonly Payload: { readonly task: Json } };
}

async function run(user: User, outside: Outside, folder: string): Promise<void> {
  const list = (await (await lambda(user, 'GET', '/')).json()) as { Functions: { FunctionName: string }[] };
  const names = list.Functions.map(({ FunctionName }) => FunctionName);
  const server = await bridge(user, names.find((name) => name.includes('States')) ?? '');
  const address = `http://127.0.0.1:${portOf(server)}`;
  await outside.createFunction(
    'bridge',
    `export const handler = async (event) => {
      const answer = await fetch('${address}', { method: 'POST', body: JSON.stringify(event) });
      return JSON.parse(await answer.text());
    };`,
  );
  const Arn = `arn:aws:lambda:${REGION}:${ACCOUNT}:function:bridge`;
  const EventPattern = JSON.stringify({ source: ['aws.states'], detail: { status: ['ABORTED'] } });
  await outside.call('events', 'AWSEvents.PutRule', { Name: 'ended', EventPattern });
  await outside.call('events', 'AWSEvents.PutTargets', { Rule: 'ended', Targets: [{ Id: 'bridge', Arn }] });
  await outside.createTopic('any');

  const states = (action: string, body: Json): Promise<Json> =>
    outside.call('states', `AWSStepFunctions.${action}`, body);
  const start = async (name: string, definition: string): Promise<unknown> => {
    const roleArn = `arn:aws:iam::${ACCOUNT}:role/any`;
    const { stateMachineArn } = await states('CreateStateMachine', { name, definition, roleArn });
    return (await states('StartExecution', { stateMachineArn, input: '{}' })).executionArn;
  };
  const ended = (executionArn: unknown): Promise<Json> =>
    until('the execution ends', async () => {
      const execution = await states('DescribeExecution', { executionArn });
      return execution.status === 'RUNNING' ? null : execution;
    });
  const cli = `node ${join(ROOT, 'dist/synkti.mjs')}`;
  const tasks = (): string => user.shell(`${cli} tasks --cluster pipeline`);

  const definition = definitionIn(folder, { StatesHandler: Arn, Topic: `arn:aws:sns:${REGION}:${ACCOUNT}:any` });
  const whole = await ended(await start('pipeline', definition));
  check(whole.status === 'SUCCEEDED', 'the example runs to its end', JSON.stringify(whole));
  check(tasks().match(/^train-\S+ +done/gm)?.length === 20, 'each variant was trained once');

  /** The first state of the example with another task. */
  const single = (command: readonly string[], fields: Json = {}, more: Json = {}): string => {
    const { OutputPath: _, ...state }: State = JSON.parse(definition).States.Prepare;
    const task = { command, retries: 0, ...fields };
    const Parameters = { ...state.Parameters, Payload: { ...state.Parameters.Payload, task } };
    return JSON.stringify({
      StartAt: 'Only',
      States: { Only: { ...state, ...more, Parameters, Next: undefined, End: true } },
    });
  };
  const failed = await ended(await start('failing', single(['sh', '-c', 'echo no data; exit 3'])));
  const why = `${failed.error} ${failed.cause}`;
  check(/^Synkti\.TaskFailed .* exit code 3\.[\s\S]*no data/.test(why), 'a failed task fails its state', why);

  // The first run saves a large file and fails. The second one succeeds only if it gets the same bytes.
  const resuming = `[ ! -e ck/sum ] || exec sha256sum --check ck/sum
    head -c 6000000 /dev/urandom > ck/large; sha256sum ck/large > ck/sum; touch "$SYNKTI_CHECKPOINT_MARKER"; sleep 2; exit 1`;
  const Retry = [{ ErrorEquals: ['Synkti.TaskFailed'], MaxAttempts: 1, IntervalSeconds: 1 }];
  const resumed = await ended(await start('resumed', single(['sh', '-c', resuming], { checkpoint: 'ck' }, { Retry })));
  check(resumed.status === 'SUCCEEDED', 'the retry of a state gets its checkpoint', JSON.stringify(resumed));

  const executionArn = await start('stopped', single(['sleep', '3600']));
  await until('the task runs', async () => (/^only-\S+ +running/m.test(tasks()) ? true : null));
  await states('StopExecution', { executionArn });
  await until('the task is canceled', async () => (/^only-\S+ +canceled/m.test(tasks()) ? true : null));
  check(true, 'the end of an execution cancels its task');
}

if (spawnSync('ministack', ['--help']).status !== 0) {
  process.stdout.write('Skipped: MiniStack is not installed. Run: pip install ministack\n');
  process.exit(0);
}
await journey(async (user) => {
  const outdir = join(user.folder, 'cdk.out');
  const app = new App({ outdir });
  const stack = new Stack(app, 'Pipe', { env: { region: REGION, account: ACCOUNT } });
  const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: [`${REGION}a`, `${REGION}b`] });
  pipeline(stack, vpc, new sns.Topic(stack, 'Topic'));
  app.synth();
  const port = await freePort();
  const env = { ...process.env, GATEWAY_PORT: String(port), BIND_HOST: '127.0.0.1', MINISTACK_HOST: '127.0.0.1' };
  const ministack = spawn('ministack', [], {
    env: { ...env, LOG_LEVEL: 'WARNING', SFTP_ENABLED: '0', IOT_MTLS_ENABLED: '0' },
    cwd: user.folder,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  try {
    const outside = new Outside(`http://127.0.0.1:${port}`);
    await user.during(
      `node ${join(ROOT, 'dist/synkti.mjs')} rehearse --tasks 4 --task-length 1s --app ${outdir} --other-services ${outside.url}`,
      () => run(user, outside, outdir),
    );
  } finally {
    ministack.kill();
  }
});
