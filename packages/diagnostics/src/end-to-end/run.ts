/**
 * The end-to-end test. It deploys one cluster at a time, because a new account may run only four small nodes:
 *
 *     timer -> job -> evidence, deletion -> service, fallback, releases, CloudWatch -> evidence, deletion -> GPU -> ...
 *
 * Nothing that costs money is created before the timer has run, and the timer is deleted last.
 */

import { CreateServiceLinkedRoleCommand } from '@aws-sdk/client-iam';
import { VERSION } from '@synkti/aws/version';
import { UNCHECKED_DRY_RUN } from '@synkti/client/doctor';
import type { Outputs } from '@synkti/client/stacks';
import { emulateBootstrap, isRehearsal } from '@synkti/client/up';
import { timeText } from '@synkti/core/text/format';
import { type Denial, denialsIn, distinctDenials, readTrail, type TimedDenial } from '../archive/denials.ts';
import { PARTS, type Part, prefixOf } from './names.ts';
import { SERVICE_STEPS, testService } from './service.ts';
import { armTimer, removeRun, retire } from './stacks.ts';
import { testGpu, testJob } from './tasks.ts';
import { type CheckResult, expect, failureOf, type Measurement, type TestRun } from './test-run.ts';

export interface TestReport {
  readonly release: string;
  readonly run: string;
  readonly region: string;
  readonly startedAt: string;
  readonly endedAt: string;
  /** These have replaced the default types, because the account is on the Free plan. */
  readonly substitutedTypes: readonly string[] | null;
  /** A step has passed only if all of its checks have. */
  readonly steps: Readonly<Partial<Record<CheckResult['step'], CheckResult['verdict']>>>;
  readonly checks: readonly CheckResult[];
  readonly deniedCalls: readonly Denial[];
  /** Why CloudTrail could not be read, in which case the denied calls come only from logs. */
  readonly trailProblem: string | null;
  readonly times: readonly Measurement[];
}

/** @param save is called whenever the archive has new evidence, because the command may not live until the end */
export async function runTest(test: TestRun, deadline: Date, save: (report: TestReport) => void): Promise<TestReport> {
  const { plan, session } = test;
  const startedMs = Date.now();
  let timer: Outputs = {};
  const isArmed = await test.check('timer', 'A timer is ready to delete everything', async () => {
    await bootstrap(test);
    if (plan.obstacles.interruptions === undefined) await createRoleOfFis(test);
    timer = await armTimer(test, deadline);
    test.fisRole = timer.FisRole ?? '';
    return `It will do so at ${timeText(deadline.getTime())} UTC.`;
  });
  const work: Readonly<Record<Part, () => Promise<void>>> = {
    job: () => testJob(test),
    web: () => testService(test, timer),
    gpu: () => testGpu(test),
  };
  for (const part of PARTS) {
    const steps = plan.steps.filter((step) => (part === 'web' ? SERVICE_STEPS.includes(step) : step === part));
    if (!isArmed)
      for (const step of steps) await test.check(step, 'The step runs', async () => '', 'there is no timer');
    if (!isArmed || steps[0] === undefined) continue;
    // A fault of the test itself must not end the run either.
    const record = (step: CheckResult['step']) => (error: unknown) =>
      test.check(step, `The test of the ${part} cluster runs to its end`, () => Promise.reject(error));
    await work[part]().catch(record(steps[0]));
    await retire(test, part, () => save(reportOf(test, startedMs))).catch(record('deletion'));
  }
  await test.check('deletion', 'Nothing that the test created is left', () => removeRun(test, plan.run).then(() => ''));
  const trail: TimedDenial[] = [];
  test.options.onStart('Reading the denied calls from CloudTrail');
  const trailProblem = await readTrail(session, prefixOf(plan.run), startedMs, trail).then(
    () => null,
    (error: unknown) => session.explain(error).message,
  );
  await test.check('permissions', 'AWS has denied no call of the agents or the functions', async () => {
    const denied = unexpectedDenials(test, trail).map(({ action, caller }) => `${action} to ${caller}`);
    expect(denied.length === 0, `It has denied ${denied.join(', ')}.`);
    return '';
  });
  const report = reportOf(test, startedMs, trail, trailProblem);
  save(report);
  return report;
}

/** The plan has said that this will happen. */
async function bootstrap(test: TestRun): Promise<void> {
  const { session, plan, programs } = test;
  if (plan.bootstrap === 'ready') return;
  if (await isRehearsal(session)) return emulateBootstrap(session, plan.account);
  const ended = await programs.cdk(null, ['bootstrap', `aws://${plan.account}/${plan.region}`], {
    signal: test.limit(15),
  });
  if (ended.code !== 0) throw failureOf('cdk bootstrap', ended);
}

/** The first experiment would create this role, and can fail before IAM has spread it. It often exists already. */
async function createRoleOfFis({ session }: TestRun): Promise<void> {
  const iam = await session.client('iam');
  await iam.send(new CreateServiceLinkedRoleCommand({ AWSServiceName: 'fis.amazonaws.com' })).catch(() => {});
}

/** The test's policy allows no launch, so EC2 denies the dry run of `synkti up`. That is no fault. */
const DENIED_DRY_RUN = new RegExp(`${UNCHECKED_DRY_RUN}[^"]*"[^"]*"`, 'g');

function loggedDenials({ checks, files, programs }: TestRun): Denial[] {
  const outputs = programs.transcript.map((text) => text.replace(DENIED_DRY_RUN, ''));
  return denialsIn(JSON.stringify([checks, files, outputs]));
}

/**
 * A role lacks permissions while its stack is created or deleted, so CloudTrail counts only for the time between. The logs were
 * collected before the deletion. There, the denials of the `lifecycle` function don't count, because it waits for new permissions.
 */
function unexpectedDenials(test: TestRun, trail: readonly TimedDenial[]): Denial[] {
  const lifetimes = Object.values(test.lifetimes);
  return distinctDenials([
    ...loggedDenials(test).filter(
      ({ caller }) => caller?.startsWith(prefixOf(test.plan.run)) && !caller.includes('Lifecycle'),
    ),
    ...trail.filter(({ atMs }) => lifetimes.some(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs)),
  ]);
}

function reportOf(
  test: TestRun,
  startedMs: number,
  trail: readonly Denial[] = [],
  trailProblem: string | null = 'It is read last.',
): TestReport {
  const { plan, checks, times } = test;
  const verdictOf = (step: CheckResult['step']): CheckResult['verdict'] => {
    const verdicts = checks.filter((check) => check.step === step).map(({ verdict }) => verdict);
    return verdicts.includes('failed') ? 'failed' : verdicts.includes('skipped') ? 'skipped' : 'passed';
  };
  const steps = [...new Set(checks.map(({ step }) => step))].sort(
    (a, b) => Number(a === 'deletion') - Number(b === 'deletion'),
  );
  return {
    release: VERSION,
    run: plan.run,
    region: plan.region,
    startedAt: new Date(startedMs).toISOString(),
    endedAt: new Date().toISOString(),
    substitutedTypes: plan.freeTypes,
    steps: Object.fromEntries(steps.map((step) => [step, verdictOf(step)])),
    checks,
    deniedCalls: distinctDenials([...loggedDenials(test), ...trail.map(({ action, caller }) => ({ action, caller }))]),
    trailProblem,
    times,
  };
}
