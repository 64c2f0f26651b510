/** The script `destroy`, with a stub that acts like the CDK. test/integ/journeys/init.ts runs it with the real one. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { accounts, HOME, LAB, watchStderr } from '@synkti/client/test/two-accounts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Cdk, destroy } from '../../src/destroy/run.ts';

const TEMPLATE = { templateFile: 'template.json' };
const [PARTITION, ACCOUNT, REGION] = ['Partition', 'AccountId', 'Region'].map((name) => `\${AWS::${name}}`);
const ROLE = {
  assumeRoleArn: `arn:${PARTITION}:iam::${ACCOUNT}:role/cdk-deploy-${ACCOUNT}-${REGION}`,
  assumeRoleExternalId: 'team',
  assumeRoleAdditionalOptions: { Tags: [{ Key: 'team', Value: 'shop' }] },
};
const stackOf = (environment = 'unknown-account/unknown-region', dependencies: string[] = []) => ({
  type: 'aws:cloudformation:stack',
  environment: `aws://${environment}`,
  dependencies,
  properties: { ...TEMPLATE, ...ROLE },
});
const STAGE = { type: 'cdk:cloud-assembly', properties: { directoryName: 'stage' } };
const SEVERAL = { net: stackOf(), shop: stackOf(undefined, ['net']), stage: STAGE };
const inHome = (...names: string[]): string[] => names.map((name) => `${HOME}/eu-west-1/${name}`);
const ALL = inHome('net', 'shop', 'Prod-web');

interface Case {
  readonly deployed: readonly string[];
  readonly args?: readonly string[];
  readonly artifacts?: object;
  readonly credentials?: string;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** With an exit code, the stub deletes nothing. */
  readonly refusal?: number;
}

async function run({ deployed, args = [], artifacts = { shop: stackOf() }, credentials, env = {}, refusal }: Case) {
  const stacks = new Set(deployed);
  const output = join(await accounts(stacks, credentials), 'out');
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const stderr = watchStderr();
  const calls: string[] = [];
  const cdk: Cdk = async ([command, ...words], { AWS_REGION, AWS_ACCESS_KEY_ID }) => {
    if (AWS_ACCESS_KEY_ID !== undefined) calls.push(`keys of ${AWS_ACCESS_KEY_ID}`);
    calls.push(`${AWS_REGION} ${command} ${words.join(' ').replaceAll(output, 'OUT')}`);
    if (command === 'list') {
      mkdirSync(join(output, 'stage'), { recursive: true });
      writeFileSync(join(output, 'manifest.json'), JSON.stringify({ artifacts }));
      const staged = { 'Prod-web': { ...stackOf(), displayName: 'Prod/web' } };
      writeFileSync(join(output, 'stage/manifest.json'), JSON.stringify({ artifacts: staged }));
      return 0;
    }
    if (refusal !== undefined) return refusal;
    const names = words.map((word) => word.replace('/', '-'));
    for (const stack of stacks) if (names.includes(stack.replace(/.*\//, ''))) stacks.delete(stack);
    return 0;
  };
  const outcome = await destroy([...args, '-o', output], cdk);
  return {
    code: outcome.exitCode,
    states: outcome.stacks.map(({ state }) => state),
    calls,
    left: [...stacks],
    text: stderr(),
  };
}

const IN_LAB = [`${LAB}/eu-north-1/shop`];

it.each([
  [[], `account ${HOME}, Region eu-west-1`],
  [['--profile', 'lab', '--region=eu-west-3'], `account ${LAB}, Region eu-west-3 (profile "lab")`],
])('fails with the arguments %j, and says where it looked', async (args, place) => {
  const { code, calls, left, text } = await run({ deployed: IN_LAB, args });
  expect([code, calls.length, left]).toEqual([1, 1, IN_LAB]);
  expect(text).toContain(`There is no stack shop in ${place}`);
  expect(text).toContain('Nothing was deleted.');
});

it('gives the CDK the account, the Region, and the other arguments', async () => {
  const args = ['-f', '--profile=lab', '-a', 'node lab.js', '-c', 'a=b', '--role-arn', 'arn:role'];
  expect(await run({ deployed: IN_LAB, args })).toEqual({
    code: 0,
    states: ['deleted'],
    left: [],
    calls: [
      'eu-north-1 list --app=node lab.js --output=OUT --context=a=b --role-arn=arn:role --profile=lab',
      'eu-north-1 destroy shop --exclusively --app=OUT -f --context=a=b --role-arn=arn:role --profile=lab',
    ],
    text: `Found the stack shop in account ${LAB}, Region eu-north-1 (profile "lab"). `,
  });
});

it.each<[string, Case]>([
  ['AWS_PROFILE', { deployed: IN_LAB, env: { AWS_PROFILE: 'lab' } }],
  ['AWS_DEFAULT_PROFILE', { deployed: IN_LAB, env: { AWS_PROFILE: undefined, AWS_DEFAULT_PROFILE: 'lab' } }],
  ['a second Region', { deployed: [`${HOME}/us-east-1/shop`], credentials: '[default]\nregion = us-east-1' }],
  ["the app's Region", { deployed: [`${HOME}/us-west-2/shop`], artifacts: { shop: stackOf(`${HOME}/us-west-2`) } }],
])('looks where the CDK deploys with %s', async (_, settings) => {
  expect(await run(settings)).toMatchObject({ code: 0, left: [] });
});

it.each([
  [0, 1],
  [7, 7],
])('fails if the CDK exits with %i and leaves the stack', async (refusal, code) => {
  expect(await run({ deployed: inHome('shop'), refusal })).toMatchObject({ code, states: ['remains'] });
});

it.each([
  [['--all'], ['Prod-web']],
  [['*'], ['Prod-web']],
  [['**'], []],
  [['net'], ['Prod-web']],
  [
    ['net', '-e'],
    ['shop', 'Prod-web'],
  ],
  [['shop', 'Prod/*'], ['net']],
])('selects stacks like the CDK for %j', async (args, left) => {
  expect(await run({ deployed: ALL, artifacts: SEVERAL, args })).toMatchObject({ code: 0, left: inHome(...left) });
});

const ONLY_ROLES = [`${HOME}/denied`, ...inHome('CDKToolkit')];

it("deletes a stack for a user who may only assume the CDK's roles, and fails if it is missing or remains", async () => {
  const deployed = [...ONLY_ROLES, ...inHome('shop')];
  expect(await run({ deployed })).toMatchObject({ code: 0, states: ['deleted'], left: ONLY_ROLES });
  expect(await run({ deployed, refusal: 0 })).toMatchObject({ code: 1, states: ['remains'] });
  expect(await run({ deployed: ONLY_ROLES })).toMatchObject({ code: 1, states: ['not-found'], calls: { length: 1 } });
});

it('looks in the account that the app names, also if the own account has a stack of that name', async () => {
  const artifacts = { shop: stackOf(`${LAB}/eu-west-1`) };
  const trusting = `${LAB}/eu-west-1/CDKToolkit`;
  const missing = await run({ deployed: [trusting, ...inHome('shop')], artifacts });
  expect(missing).toMatchObject({ code: 1, text: expect.stringContaining(`no stack shop in account ${LAB}`) });
  expect(await run({ deployed: [trusting, `${LAB}/eu-west-1/shop`], artifacts })).toMatchObject({ code: 0 });
});

it.each<[string, Case]>([
  ['the Region lacks the role', { deployed: [`${HOME}/denied`] }],
  ['the role is denied too', { deployed: [...ONLY_ROLES, `role${HOME}/denied`] }],
  ['the app has no role', { deployed: ONLY_ROLES, artifacts: { shop: { ...stackOf(), properties: TEMPLATE } } }],
])('names the place and the command of the CDK if the user may not look for stacks, and %s', async (_, settings) => {
  const message = await run(settings).catch((error: Error) => error.message);
  expect(message).toMatch(
    new RegExp(`^Nothing was deleted.*${HOME},\\sRegion\\seu-west-1.*\\n  npx cdk destroy$`, 's'),
  );
});

it('deletes the stacks that it finds, and fails for the others', async () => {
  const { code, states, calls, left, text } = await run({
    deployed: inHome('net'),
    artifacts: SEVERAL,
    args: ['--all'],
  });
  expect([code, left, calls[1]]).toEqual([1, [], 'eu-west-1 destroy net --exclusively --app=OUT']);
  expect(states).toEqual(['deleted', 'not-found']);
  expect(text).toMatch(/no stack shop .*\)\. If you deployed/);
});

it.each<[Omit<Case, 'deployed'>, string]>([
  [{ args: ['shopp'] }, 'The app has no stack "shopp". It has shop.'],
  [{ artifacts: SEVERAL }, 'Name the stacks to delete, or add --all. The app has net, shop, Prod/web.'],
  [{ artifacts: { shop: stackOf(`${LAB}/eu-west-1`) } }, 'cannot look for the stack'],
  [{ args: ['--profile', 'admin'] }, 'needs an MFA code'],
])('refuses %j', async (settings, message) => {
  await expect(run({ deployed: ALL, ...settings })).rejects.toThrow(message);
});

/** Plays a terminal in which the user types one line at each question. */
function typeLines(...lines: string[]): void {
  const input = Object.assign(new PassThrough(), { isTTY: true });
  const stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(input as unknown as typeof process.stdin);
  const { isTTY } = process.stderr;
  process.stderr.isTTY = true;
  const timer = setInterval(() => {
    if (input.listenerCount('keypress') === 0) return;
    if (lines.length === 0) input.end();
    else input.write(`${lines.shift()}\r`);
  }, 10);
  onTestFinished(() => {
    clearInterval(timer);
    stdin.mockRestore();
    process.stderr.isTTY = isTTY;
  });
}

it('asks for one MFA code, and gives the CDK the resulting keys instead of the profile', async () => {
  typeLines('12', '123 456');
  const { code, calls, text } = await run({ deployed: IN_LAB, args: ['--profile', 'admin'] });
  expect([code, calls[2], calls[3]]).toEqual([0, `keys of ${LAB}`, 'eu-north-1 destroy shop --exclusively --app=OUT']);
  expect(text).toContain('A code has six digits.');
});

it('ends if the user enters no MFA code', async () => {
  typeLines();
  await expect(run({ deployed: IN_LAB, args: ['--profile', 'admin'] })).rejects.toThrow('No MFA code was entered.');
});
