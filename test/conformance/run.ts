/**
 * Checks that an endpoint behaves like AWS. `npm run conformance` checks Synkti's emulator, `--endpoint URL` another
 * endpoint, and `--aws` AWS itself. All created resources have the tag `synkti:conformance` or a name that starts with
 * `synkti-conf-`. The program deletes them at the end, also after a failure or Ctrl-C.
 */
import { parseArgs } from 'node:util';
import { inParallel } from '@synkti/aws/parallel';
import { startConformanceEmulator, targetOf } from './emulator.ts';
import { Context, clientsOf, type Fact, type Target } from './fact.ts';
import { FACTS } from './facts.ts';

const USAGE = `Usage: npm run conformance -- [options]

  --endpoint <url>  check this endpoint (default: SYNKTI_CONFORMANCE_ENDPOINT, else Synkti's own emulator)
  --aws             check AWS, with your credentials
  --region <name>   default: AWS_REGION, else us-east-1
  --only <text>     facts whose name contains this text, such as "s3:"
  --yes             accept the cost of --aws
  --help            show this help

Exit codes: 0 all facts hold; 1 a fact does not hold; 2 invalid options; 130 canceled (Ctrl-C).
`;

const write = (text: string): void => void process.stdout.write(text);

function refuse(why: string): never {
  process.stderr.write(`${why} Use npm run conformance -- --help to list the options.\n`);
  process.exit(2);
}

function readFlags() {
  try {
    return parseArgs({
      options: {
        endpoint: { type: 'string' },
        aws: { type: 'boolean', default: false },
        region: { type: 'string' },
        only: { type: 'string', default: '' },
        yes: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    return refuse(error instanceof Error ? (error.message.split('. ')[0] ?? '') : String(error));
  }
}

const flags = readFlags();
if (flags.help) {
  write(USAGE);
  process.exit(0);
}
const facts = FACTS.filter(({ name }) => name.includes(flags.only));
if (facts.length === 0) refuse(`No fact contains "${flags.only}".`);
const region = flags.region ?? process.env.AWS_REGION ?? 'us-east-1';
const endpoint = flags.endpoint ?? process.env.SYNKTI_CONFORMANCE_ENDPOINT;
if (flags.aws && flags.endpoint !== undefined) refuse('Use either --aws or --endpoint.');

/** List prices of us-east-1: t3.nano $0.0052, Application Load Balancer $0.0225 per hour. Each runs for minutes. */
function costOf(kind: Fact['launches']): string {
  const count = facts.filter(({ launches }) => launches === kind).length;
  return `${count} ${kind === 'instance' ? `t3.nano instances ($0.0052` : `load balancers ($0.0225`} per hour each)`;
}

if (flags.aws && !flags.yes) {
  write(
    `This creates resources in your AWS account in ${region} and removes them: ${costOf('instance')}, ${costOf('load balancer')}, buckets, queues, and other resources that cost only requests. It costs at most $0.05. Add --yes to start.\n`,
  );
  process.exit(2);
}

const emulator = flags.aws || endpoint !== undefined ? null : await startConformanceEmulator();
const target: Target =
  emulator !== null
    ? targetOf(emulator)
    : {
        endpoint: flags.aws ? null : (endpoint ?? null),
        region,
        // Other emulators accept any key. The program uses yours if they are set.
        ...(flags.aws || process.env.AWS_ACCESS_KEY_ID !== undefined
          ? {}
          : { credentials: { accessKeyId: 'test', secretAccessKey: 'test' } }),
      };
const clients = clientsOf(target);
write(`${facts.length} facts against ${target.endpoint ?? `AWS in ${region}`}\n`);

const stop = new AbortController();
process.on('SIGINT', () => {
  if (!stop.signal.aborted) write('\nStopping: removing all created resources.\n');
  stop.abort();
});

let failures = 0;
await inParallel(
  facts,
  async ({ name, source, run }) => {
    if (stop.signal.aborted) return;
    const context = new Context(target, clients, stop.signal);
    const failure = await run(context).then(
      () => null,
      (error: unknown) => (error instanceof Error ? error.message : String(error)),
    );
    const leftovers = await context.close();
    if (failure === null && leftovers.length === 0) write(`PASS  ${name}\n`);
    else if (!stop.signal.aborted) {
      failures++;
      write(`FAIL  ${name}\n      ${(failure ?? '').replaceAll('\n', '\n      ')}\n      Source: ${source}\n`);
    }
    for (const problem of leftovers) write(`      Not removed: ${problem}\n`);
  },
  { atOnce: 6 },
);
for (const client of Object.values(clients)) client.destroy();
await emulator?.stop();
if (stop.signal.aborted) process.exitCode = 130;
else {
  write(`${facts.length - failures} of ${facts.length} facts hold.\n`);
  process.exitCode = failures === 0 ? 0 : 1;
}
