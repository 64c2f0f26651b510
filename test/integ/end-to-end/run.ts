/**
 * Tests the end-to-end test. Run it after `npm run prepack`, with one of these arguments:
 *
 *     faults [TEXT]      each planted fault, or those with the text in their name. SYNKTI_TEST_ARCHIVES names a folder for the archives
 *     accounts [TEXT]    healthy accounts with other limits, Ctrl-C, and the timer
 *     boot [TEXT]        the steps on booted nodes, as root with Docker
 */
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CloudFormationClient, DeleteStackCommand } from '@aws-sdk/client-cloudformation';
import { buildImage } from '@synkti/agent/test/drivers/engine';
import { inParallel } from '@synkti/aws/parallel';
import { zip } from '@synkti/aws/zip';
import { AwsError } from '@synkti/emulator/parts';
import { openBoot } from '@synkti/rehearsal/test/internals';
import { check, say } from '../journeys/shell.ts';
import { type Account, type AccountOptions, downloadWheels, openAccount } from './account.ts';
import { deny, disableRules, FAULTS, type Fault } from './faults.ts';

async function inAccount(options: AccountOptions, act: (account: Account) => Promise<void>): Promise<void> {
  const account = await openAccount(options);
  await act(account).finally(account.close);
}

async function until(holds: () => boolean): Promise<void> {
  for (const end = Date.now() + 1_200_000; !holds(); await sleep(200))
    if (Date.now() > end) throw new Error(`Never: ${holds}`);
}

/** Checks the exit code, the verdicts, and that the emulator has nothing left. */
async function expectEnd(
  account: Account,
  run: ReturnType<Account['start']>,
  code: number,
  steps: object,
): Promise<void> {
  check((await run.code) === code, `the exit code is ${code}`, run.output);
  const wanted = JSON.stringify({ timer: 'passed', ...steps, permissions: 'passed', deletion: 'passed' });
  check(JSON.stringify(account.report().steps) === wanted, `the steps are ${wanted}`, run.output);
  check(account.leftovers().length === 0, 'nothing is left', account.leftovers().join('\n'));
  const leaked = Object.entries(account.files()).filter(([, text]) => /123456789012|someone@example/.test(text));
  check(leaked.length === 0, 'the archive names neither the account nor the user', leaked.map(([path]) => path).join());
}

const plantFault = (name: string, fault: Fault): Promise<void> =>
  inAccount(fault, async (account) => {
    const run = account.start('--yes', '--only', fault.only);
    const planter = setInterval(() => fault.plant?.(account.aws, run.output), 100);
    const code = await run.code.finally(() => clearInterval(planter));
    const kept = process.env.SYNKTI_TEST_ARCHIVES;
    if (kept) copyFileSync(account.archive, join(kept, `${name}.zip`));
    const failed = account
      .report()
      .checks.flatMap(({ step, text, verdict }) => (verdict === 'failed' ? `${step}: ${text}` : []))
      .filter((one) => !one.startsWith('permissions: ') || fault.fails.some((wanted) => wanted.test(one)));
    const isRight = failed.length === fault.fails.length && fault.fails.every((one, at) => one.test(failed[at] ?? ''));
    check(code === 1 && isRight, `${name}: only ${fault.fails.join(' and ')} fails`, run.output);
    check(
      Object.values(account.files()).some((text) => fault.evidence.test(text)),
      `${name}: the archive has the cause`,
    );
    check(account.leftovers().length === 0, `${name}: nothing is left`, account.leftovers().join('\n'));
  });

const ALL_PASSED = { job: 'passed', service: 'passed', fallback: 'passed', releases: 'passed', cloudwatch: 'passed' };

/** Stands in for PyTorch and the driver. It shows that the step's own code runs, but nothing about a real GPU. */
function fakeGpu(folder: string): AccountOptions {
  const files = {
    'torch.py': `import types
class Ones:
    def __init__(self, rows, columns, device): self.rows = rows
    def __matmul__(self, other): return self
    def min(self): return self
    def item(self): return self.rows
ones = Ones
cuda = types.SimpleNamespace(get_device_name=lambda: "a stand-in")
`,
    'torch-2.dist-info/METADATA': 'Metadata-Version: 2.1\nName: torch\nVersion: 2\n',
    'torch-2.dist-info/WHEEL': 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
    'torch-2.dist-info/RECORD': '',
  };
  const smi =
    '#!/bin/sh\ncase "$1" in *total*) echo 23034; exit;; esac\nwhile echo "0, 90, 100, NVIDIA L4"; do sleep 2; done\n';
  writeFileSync(join(folder, 'nvidia-smi'), smi, { mode: 0o755 });
  const wheel = zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
  return { wheels: { 'torch-2-py3-none-any.whl': wheel }, nodePrograms: folder };
}

async function deleteTimer({ aws }: Account): Promise<void> {
  const StackName = [...aws.stackStatuses.keys()].find((id) => id.includes('-timer/')) ?? '';
  const client = new CloudFormationClient({ region: aws.region, endpoint: aws.endpoint, credentials: aws.userKeys });
  await client.send(new DeleteStackCommand({ StackName })).finally(() => client.destroy());
  await until(() => !aws.stackStatuses.has(StackName));
}

const ACCOUNTS: Readonly<Record<string, () => Promise<void>>> = {
  'a new account on the Free plan passes, and skips the GPU': () =>
    inAccount({}, async (account) => {
      account.aws.setLock({ kind: 'free-plan', isPerPool: false });
      await expectEnd(account, account.start('--yes', '--gpus', 'L4'), 3, { ...ALL_PASSED, gpu: 'skipped' });
      check(account.report().substitutedTypes?.includes('m7i-flex.large') === true, 'the report names the types');
    }),
  'without FIS, the job survives its crash, but its step is skipped': () =>
    inAccount({}, async (account) => {
      deny(account.aws, 'tester', 'fis:*');
      const run = account.start('--yes', '--only', 'job,fallback');
      await expectEnd(account, run, 3, { job: 'skipped', fallback: 'skipped' });
      check(/PASSED +job: The job .* a crash/.test(run.output), 'the other checks have run', run.output);
    }),
  'if a policy bans EC2 Fleet, the plan says so, and nothing is created': () =>
    inAccount({}, async (account) => {
      deny(account.aws, '', 'ec2:CreateFleet');
      const run = account.start('--yes');
      check((await run.code) === 3 && /Skips: +job, service[^$]*organization/.test(run.output), 'it stops', run.output);
      check(account.leftovers().length === 0, 'nothing is left', account.leftovers().join('\n'));
    }),
  'without load balancers, only the check of requests is skipped': () =>
    inAccount({}, async (account) => {
      account.aws.elb.model.createBalancer = () => {
        throw new AwsError(
          'OperationNotPermitted',
          'This AWS account currently does not support creating load balancers.',
        );
      };
      const run = account.start('--yes', '--only', 'service,fallback,cloudwatch');
      await expectEnd(account, run, 3, { service: 'skipped', fallback: 'passed', cloudwatch: 'passed' });
      check(run.output.match(/SKIPPED/g)?.length === 1, 'the other checks have run', run.output);
    }),
  'a GPU task passes with stand-ins': async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synkti-gpu-'));
    await inAccount({ ...fakeGpu(folder), hasQuotas: false }, (account) =>
      expectEnd(account, account.start('--yes', '--only', 'gpu', '--gpus', 'L4'), 0, { gpu: 'passed' }),
    ).finally(() => rmSync(folder, { recursive: true }));
  },
  'Ctrl-C keeps the evidence, and deletes the rest': () =>
    inAccount({}, async (account) => {
      const run = account.start('--yes');
      await until(() => account.aws.instances().some(({ state }) => state === 'running'));
      run.signal('SIGINT');
      check((await run.code) === 130, 'the exit code is 130', run.output);
      check('job/nodes.json' in account.files(), 'the archive has the cluster');
      check(!Object.values(account.report().steps).includes('failed'), 'no step counts as failed', run.output);
      check(account.leftovers().length === 0, 'nothing is left', account.leftovers().join('\n'));
    }),
  '--clean-up removes a run that was killed': () =>
    inAccount({}, async (account) => {
      const run = account.start('--yes', '--only', 'job');
      await until(() => account.aws.instances().some(({ state }) => state === 'running'));
      run.signal('SIGKILL');
      check(
        (await account.start('--clean-up', '--dry-run').code) === 0 && account.leftovers().length > 0,
        'a dry run keeps it',
      );
      const cleaning = account.start('--clean-up');
      check((await cleaning.code) === 0 && account.leftovers().length === 0, 'nothing is left', cleaning.output);
    }),
  '--clean-up finds a run without a timer, and leaves other runs alone': () =>
    inAccount({}, async (account) => {
      const run = account.start('--yes', '--only', 'service');
      await until(() => run.output.includes('No request fails'));
      run.signal('SIGKILL');
      await deleteTimer(account);
      const isRunning = (): boolean => account.aws.instances().some(({ state }) => state === 'running');
      check((await account.start('--clean-up', '000000').code) === 0 && isRunning(), 'another ID selects nothing');
      const cleaning = account.start('--clean-up');
      check((await cleaning.code) === 0 && account.leftovers().length === 0, 'nothing is left', cleaning.output);
    }),
  'a run stops if its timer is gone': () =>
    inAccount({}, async (account) => {
      const run = account.start('--yes', '--only', 'job,service');
      await until(() => run.output.includes('creates a cluster'));
      await deleteTimer(account);
      check((await run.code) === 1 && /FAILED +timer: The timer stays/.test(run.output), 'it fails', run.output);
      check(account.aws.instances().length === 0, 'it launches no node', run.output);
      check(account.leftovers().length === 0, 'nothing is left', account.leftovers().join('\n'));
    }),
  "the timer removes a run that was killed, although Synkti's functions can do nothing": () =>
    inAccount({}, async ({ aws, start, leftovers }) => {
      // The function gets a deadline three minutes ahead instead of three hours.
      const create = aws.functions.create.bind(aws.functions);
      aws.functions.create = (settings) => {
        const { Variables = {} } = settings.Environment ?? {};
        const DEADLINE = new Date(Date.now() + 180_000).toISOString();
        return create(
          'DEADLINE' in Variables ? { ...settings, Environment: { Variables: { ...Variables, DEADLINE } } } : settings,
        );
      };
      const run = start('--yes', '--only', 'service');
      await until(() => run.output.includes('No request fails'));
      run.signal('SIGKILL');
      deny(aws, 'Fallback', '*');
      disableRules(aws, /Fallback/);
      check(
        aws.instances().some(({ state }) => state === 'running'),
        'the nodes outlive the command',
      );
      await until(() => leftovers().length === 0);
      say('PASS  the timer has removed everything, including itself');
    }),
};

async function onBootedNodes(): Promise<void> {
  buildImage('public.ecr.aws/nginx/nginx:1.29', 'CMD ["/bin/httpd", "-f", "-v", "-p", "80", "-h", "/"]');
  const boot = await openBoot(true);
  if (typeof boot === 'number') process.exit(boot);
  const steps = Object.fromEntries(Object.entries(ALL_PASSED).filter(([step]) => new RegExp(text).test(step)));
  const flags = ['--yes', '--only', Object.keys(steps).join()];
  await inAccount({ boot }, (account) => expectEnd(account, account.start(...flags), 0, steps));
}

const [kind = '', text = ''] = process.argv.slice(2);
const groups: Readonly<Record<string, Readonly<Record<string, () => Promise<void>>>>> = {
  faults: Object.fromEntries(Object.entries(FAULTS).map(([name, fault]) => [name, () => plantFault(name, fault)])),
  accounts: ACCOUNTS,
  boot: { [`${Object.keys(ALL_PASSED).join(', ')} pass on booted nodes`]: onBootedNodes },
};
const chosen = Object.entries(groups[kind] ?? {}).filter(([name]) => new RegExp(text).test(name));
check(chosen.length > 0, 'the arguments select a test');
downloadWheels();
// They mostly wait.
await inParallel(
  chosen,
  ([name, act]) =>
    act().then(
      () => say(`DONE  ${name}`),
      (error: Error) => {
        say(`FAIL  ${name}\n${error.stack}`);
        process.exitCode = 1;
      },
    ),
  { atOnce: 3 },
);
