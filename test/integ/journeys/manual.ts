/**
 * A reader copies each command of the manual that needs no AWS account, with the sample files of the manual. A new command
 * in a page runs here, unless `ELSEWHERE` names the test that runs a command of its kind.
 */
import { once } from 'node:events';
import { readFileSync, symlinkSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { commandsIn } from '@synkti/testing/commands';
import { LLAMA } from '@synkti/testing/programs';
import { documents } from '../../sources.ts';
import { check, journey, REHEARSED, ROOT, say, type User } from './shell.ts';

const WITHOUT_ACCOUNT = /^synkti (rehearse|simulate|sweep|completion|drill --local|verify-aws --permissions)\b/;
const ENDPOINT = '--endpoint http://127.0.0.1:4566';

/** These rehearsals need an app or a program of the user, or take minutes. The first match counts. */
const ELSEWHERE: readonly (readonly [command: RegExp, test: string])[] = [
  [/--upgrade-from/, 'test/integ/upgrade.ts'],
  [/--docker/, 'test/integ/company.ts'],
  [/--run /, 'test/integ/engines.ts'],
  [/--app "python/, 'test/integ/journeys/cdk-python.ts'],
  [/--app/, 'test/integ/journeys/init.ts'],
  [/^synkti rehearse --workload /, 'test/integ/journeys/web-server.ts'],
  [/--same-result/, 'test/integ/journeys/same-result.ts'],
  [/--task-file/, 'test/integ/journeys/frameworks.ts'],
  [/^synkti rehearse( --llm)?$/, '.ci/run and .ci/release containers'],
  [/^synkti rehearse --keep$/, 'test/integ/journeys/shell.ts'],
];

const pages = new Map(documents().map(({ path, text }) => [path, text]));
const commands = new Set(
  [...pages]
    // The commands of this page ask questions and need the CDK, so up.ts runs them.
    .filter(([path]) => path !== 'docs/up.md')
    .flatMap(([, text]) => commandsIn(text))
    .map((command) => command.replace(/^npx /, ''))
    .filter((command) => WITHOUT_ACCOUNT.test(command) || command.includes(ENDPOINT)),
);

/** Returns the first code block of a page that contains the text. */
function sample(page: string, text: string): string {
  const blocks = [...(pages.get(page) ?? '').matchAll(/^```\w+\n([\s\S]*?)^```/gm)].map(([, block = '']) => block);
  const found = blocks.find((block) => block.includes(text));
  if (found === undefined) throw new Error(`${page} has no code block with "${text}".`);
  return found;
}

function writeSamples(user: User): void {
  user.write('job/train.py', readFileSync(join(ROOT, 'examples/init/job/train.py')));
  user.write('mine.ts', sample('docs/simulation.md', '--policy ./mine.ts'));
  user.write('grid.json', readFileSync(join(ROOT, 'examples/grid.json')));
  const report = { format: 1, command: 'verify-aws', behavior: { fleetTokenScope: 'role' }, measured: {} };
  user.write('aws-behavior.json', JSON.stringify(report));
  if (LLAMA !== null) symlinkSync(LLAMA.model, join(user.folder, 'model.gguf'));
  const data = Array.from({ length: 1_000 }, (_, step) => (step % 8 === 3 ? 0 : 1));
  const trace = JSON.stringify({ metadata: { gap_seconds: 300 }, data });
  for (const folder of ['.', 'traces']) user.write(`${folder}/us-east-1f_v100_1.json`, trace);
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

/** Runs a command that prints the address of a page, and that ends with Ctrl-C. */
async function openPage(user: User, command: string): Promise<void> {
  const running = user.start(command);
  try {
    const address = /http:\/\/127\.0\.0\.1:\d+\/#\S+/;
    const page = await fetch(address.exec(await running.shows(address))?.[0] ?? '');
    check(page.ok && (await page.text()).includes('<html'), command);
  } finally {
    running.child.kill('SIGINT');
    await running.ended;
  }
}

/** Starts a cluster for tasks, and runs the commands that name its endpoint. Other tests can use the port of the manual. */
async function useEndpoint(user: User): Promise<void> {
  const port = String(await freePort());
  const own = { ...user.environment };
  const cwd = join(user.folder, 'job');
  await user.during(`synkti rehearse --tasks 1 --endpoint-port ${port}`, async () => {
    for (const name of Object.keys(user.environment)) if (!(name in own)) delete user.environment[name];
    user.environment.SYNKTI_CLUSTER = 'rehearsal';
    for (const written of [...commands].filter((one) => one.includes(ENDPOINT))) {
      const command = written.replace('4566', port);
      if (command.startsWith('synkti ui')) await openPage(user, command);
      else check(user.shell(command, { cwd }) !== '', written);
    }
    const model = readFileSync(join(cwd, 'synkti-results/train/model.json'), 'utf8');
    check(JSON.parse(model).steps === 20, 'the model of the tutorial is complete', model);
  });
  delete user.environment.SYNKTI_CLUSTER;
}

await journey(async (user) => {
  user.install();
  writeSamples(user);
  for (const command of [...commands].filter((one) => WITHOUT_ACCOUNT.test(one))) {
    const [, test] = ELSEWHERE.find(([kind]) => kind.test(command)) ?? [];
    if (test !== undefined) say(`Left to ${test}: ${command}`);
    else if (command.includes('model.gguf') && LLAMA === null) say(`Skipped without llama.cpp: ${command}`);
    else if (command.includes('--ui')) await openPage(user, command);
    else if (/^synkti (rehearse|drill)/.test(command)) {
      const output = user.shell(command, REHEARSED);
      check(/PASS {2}/.test(output), command, output);
    } else {
      const cwd = command.includes('*.json') ? join(user.folder, 'traces') : user.folder;
      check(user.shell(command, { cwd }) !== '', command);
    }
  }
  await useEndpoint(user);
});
