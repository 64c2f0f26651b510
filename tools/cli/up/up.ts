/** `synkti up`: the steps of `npm run deploy`, for an app that exists only while the command runs. */
import { isDeepStrictEqual } from 'node:util';
import { UserError } from '../../../core/text/user-error.js';
import { clusterNameIn } from '../../client/cluster/open.js';
import { BOOTSTRAP_CHECK, examineAccount } from '../../client/doctor/account-checks.js';
import { type Identity, readIdentity } from '../../client/doctor/gather.js';
import { gatherAccount } from '../../client/doctor/gather-account.js';
import { callersPython } from '../../client/local/python.js';
import { readCost } from '../../client/up/cost.js';
import { emulateBootstrap, isRehearsal } from '../../client/up/emulated-bootstrap.js';
import { planUp, type UpPlan, type UpRequest } from '../../client/up/plan.js';
import { DEFAULT_NAME, namedSettings, type SettingFlags } from '../../client/up/settings.js';
import { clusterNames } from '../../client/up/stack.js';
import { readStack } from '../doctor/app.js';
import { findingLines } from '../doctor/text.js';
import type { ClusterFlags } from '../flags.js';
import { ownPackage } from '../init/own-package.js';
import { type CommandSession, printResult, withSession } from '../session.js';
import { stoppable } from '../signals.js';
import { terminalWidth } from '../table.js';
import { writeError } from '../terminal.js';
import { type PreparedApp, prepareApp } from './cdk.js';
import { agrees, linesText, placeText, tell } from './dialog.js';
import { planLines, questionOf } from './plan-text.js';

const BOOTSTRAP =
  'First, this bootstraps the CDK in the account and Region: a stack with a bucket for uploads, and with IAM roles that deploy as an administrator. It stays when you delete the cluster.';

export interface UpFlags extends ClusterFlags, SettingFlags {
  readonly yes?: boolean;
}

interface Deployment {
  readonly session: CommandSession;
  readonly identity: Identity;
  readonly request: UpRequest;
  readonly plan: UpPlan;
  /** These lines describe the plan. */
  readonly lines: readonly string[];
  readonly asks: boolean;
}

/** @returns the exit code */
export async function up(flags: UpFlags, own = ownPackage(), prepare = prepareApp): Promise<number> {
  const cluster = clusterNameIn(flags) ?? DEFAULT_NAME;
  const named = namedSettings(flags);
  const request = { cluster, named, release: own.version, ownPython: (await callersPython())?.version ?? null };
  return withSession(flags, async (session) => {
    const identity = await readIdentity(session);
    const plan = await planUp(session, request);
    const { action, after: record } = plan;
    const place = { cluster, account: identity.account, region: session.region };
    const cost = await readCost(session, record);
    const lines = planLines(request, plan, placeText(session, identity.account), cost);
    if (action === 'none') tell(session, ...lines, 'It already has these settings. Nothing was changed.');
    else {
      const deployment = { session, identity, request, plan, lines, asks: flags.yes !== true };
      const code = await stoppable(async (signal) => {
        try {
          const app = await prepare({ ...place, record }, own, signal);
          if (await deploy(deployment, app, signal).finally(app.remove)) return 0;
        } catch (error) {
          if (!signal.aborted) throw error;
        }
        return signal.aborted ? 130 : 1;
      });
      if (code !== 0) return code;
    }
    const next = await nextSteps(session, flags, cluster);
    printResult(session, { ...place, action, ...record, ...cost }, () => linesText(next));
    return 0;
  });
}

/** Returns false if the user has declined or canceled. */
async function deploy(deployment: Deployment, app: PreparedApp, signal: AbortSignal): Promise<boolean> {
  const { session, identity, request, plan, lines, asks } = deployment;
  const needsBootstrap = await checkAccount(deployment, app);
  tell(session, '', ...lines, ...(needsBootstrap ? [BOOTSTRAP] : []));
  if (plan.action === 'create') tell(session, 'The stack has its own VPC, bucket, Lambda functions, and IAM roles.');
  if (asks && !(await agrees(session, questionOf(plan), signal))) return false;
  // The question can stay open for hours, while colleagues deploy or submit tasks.
  if (!isDeepStrictEqual((await planUp(session, request)).before, plan.before)) {
    throw new UserError('Nothing was deployed, because the cluster has changed meanwhile.\nRun this command again.');
  }
  const isEmulated = needsBootstrap && (await isRehearsal(session));
  if (isEmulated) {
    tell(session, 'In a rehearsal, a bucket and a parameter stand in for the bootstrap.');
    await emulateBootstrap(session, identity.account);
  }
  const steps = [
    ...(needsBootstrap && !isEmulated ? [['bootstrap', `aws://${identity.account}/${session.region}`]] : []),
    // A change set that is never executed would leave a stack without a template, which `down` would refuse.
    ['deploy', `--app=${app.directory}`, '--method=direct', '--require-approval=never'],
  ];
  for (const words of steps) {
    if (await app.cdk(session, ...words)) continue;
    if (!signal.aborted) throw new Error(`cdk ${words[0]} failed. Fix the error above, and run this command again.`);
    tell(session, 'Canceled. If CloudFormation has begun, it continues. Run this command again to see the result.');
    return false;
  }
  return true;
}

/** Prints what is not fine, and returns whether the account needs the bootstrap. @throws Error for any other problem */
async function checkAccount({ session, identity }: Deployment, { directory }: PreparedApp): Promise<boolean> {
  const stack = await readStack({ app: directory }, session.region, undefined, identity.account);
  const findings = examineAccount(await gatherAccount(session, identity, stack));
  const bootstrap = findings.find(({ check, level }) => check === BOOTSTRAP_CHECK && level === 'problem');
  const shown = findings
    .filter((finding) => finding.level !== 'fine' && finding !== bootstrap)
    .map((finding) => ({ ...finding, fix: finding.fix && session.suggest(finding.fix) }));
  for (const line of findingLines(shown, terminalWidth(), session.colors)) writeError(`${line}\n`);
  if (shown.every(({ level }) => level !== 'problem')) return bootstrap !== undefined;
  throw new Error('Nothing was deployed. Fix the problem above, and run this command again.');
}

async function nextSteps(session: CommandSession, flags: UpFlags, cluster: string): Promise<string[]> {
  const isAlone = (await clusterNames(session)).length === 1;
  // The flags of `run` must precede the program.
  const run = session.suggest(`  synkti run${isAlone && flags.cluster === undefined ? '' : ` --cluster ${cluster}`}`);
  return [
    '',
    `The cluster "${cluster}" is ready. To run a program, and to delete the cluster:`,
    `${run} train.py`,
    session.suggest('  synkti down'),
  ];
}
