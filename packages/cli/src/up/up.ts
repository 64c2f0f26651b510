/** `synkti up`: the steps of `npm run deploy`, for an app that exists only while the command runs. */
import { isDeepStrictEqual } from 'node:util';
import { clusterNameIn } from '@synkti/client';
import {
  allowsNoNode,
  BOOTSTRAP_CHECK,
  checkPlan,
  examineAccount,
  gatherAccount,
  type Identity,
  readIdentity,
} from '@synkti/client/doctor';
import { callersPython } from '@synkti/client/local';
import {
  checkResources,
  checkVolumeKey,
  clusterNames,
  DEFAULT_NAME,
  emulateBootstrap,
  isRehearsal,
  namedSettings,
  planUp,
  readCost,
  type SettingFlags,
  type UpPlan,
  type UpRequest,
} from '@synkti/client/up';
import { UserError } from '@synkti/core/text/user-error';
import { readStack } from '../doctor/app.ts';
import { findingLines } from '../doctor/text.ts';
import type { ClusterFlags } from '../flags.ts';
import { ownPackage } from '../init/own-package.ts';
import { type CommandSession, printResult, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError } from '../terminal.ts';
import { type PreparedApp, prepareApp } from './cdk.ts';
import { agrees, linesText, placeText, tell } from './dialog.ts';
import { givesTasksMore, waitForOldNodes } from './old-nodes.ts';
import { commandOf, planLines, questionOf, taskLines } from './plan-text.ts';

export interface UpFlags extends ClusterFlags, SettingFlags {
  readonly yes?: boolean;
  readonly updateImage?: boolean;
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
  const named = namedSettings(flags, cluster);
  const ownPython = (await callersPython())?.version ?? null;
  const switches = { updatesImage: flags.updateImage === true, isConfirmed: flags.yes === true };
  const request = { cluster, named, release: own.version, ownPython, ...switches };
  return withSession(flags, async (session) => {
    const identity = await readIdentity(session);
    const plan = await planUp(session, request);
    const { action, after: record, image } = plan;
    const place = { cluster, account: identity.account, region: session.region };
    const notes = [
      ...(await checkResources(session, cluster, plan)),
      ...(await keyNotes(session, identity, request, plan)),
    ];
    const cost = await readCost(session, record);
    const lines = [...planLines(request, plan, placeText(session, identity.account), cost), ...notes];
    if (action === 'none') tell(session, ...lines, 'The cluster already has these settings. Nothing was changed.');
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
    printResult(session, { ...place, action, ...record, ...cost, ...(image && { image }) }, () => linesText(next));
    return 0;
  });
}

/**
 * An existing cluster gets only a note, because a grant or the key's policy can name its roles. So does a user who has
 * passed `--volume-key none`, and may add those later.
 *
 * @throws Error if the nodes of a new cluster could not start
 */
async function keyNotes(
  session: CommandSession,
  { account }: Identity,
  request: UpRequest,
  { action, after }: UpPlan,
): Promise<readonly string[]> {
  const command = (volumeKey: string): string => commandOf(request, { ...request.named, volumeKey });
  const { isUnusable, lines } = await checkVolumeKey(session, account, after, command);
  if (!isUnusable || request.named.volumeKey === null) return lines;
  if (action !== 'create')
    return [...lines, "If an enabled key's policy or a grant names the cluster's roles, you can ignore this."];
  throw new Error(['Nothing was deployed.', ...lines].join('\n'));
}

/** Returns false if the user has declined or canceled. */
async function deploy(deployment: Deployment, app: PreparedApp, signal: AbortSignal): Promise<boolean> {
  const { session, identity, plan, lines } = deployment;
  await checkAccount(deployment, app);
  tell(session, '', ...lines);
  if (!(await confirmPlan(deployment, signal))) return false;
  const needsBootstrap = plan.bootstrap !== 'ready';
  const isEmulated = needsBootstrap && (await isRehearsal(session));
  if (isEmulated) {
    tell(session, 'This is an emulator, so Synkti creates only the bucket and the parameter of the bootstrap.');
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
    tell(
      session,
      'Canceled. If CloudFormation has already started the deployment, it will finish it. Run this command again to see the result.',
    );
    return false;
  }
  if (givesTasksMore(plan)) await waitForOldNodes(session, deployment.request.cluster, signal);
  return true;
}

/** The question can stay open for hours, while colleagues deploy, bootstrap, or submit tasks. @throws UserError */
async function confirmPlan(deployment: Deployment, signal: AbortSignal): Promise<boolean> {
  const { session, request, plan, asks } = deployment;
  if (asks && !(await agrees(session, questionOf(plan), signal))) return false;
  const now = await planUp(session, request);
  const basisOf = ({ before, bootstrap, after }: UpPlan): unknown => [
    before,
    bootstrap,
    after.qualifier,
    after.permissionsBoundary,
  ];
  if (!isDeepStrictEqual(basisOf(now), basisOf(plan))) {
    throw new UserError(
      'Nothing was deployed, because the cluster or the CDK bootstrap has changed meanwhile.\nRun this command again.',
    );
  }
  const hasFirstTasks = plan.openTasks.length === 0 && now.openTasks.length > 0;
  if (!hasFirstTasks && now.unfit.every((name) => plan.unfit.includes(name))) return true;
  tell(session, 'New tasks were submitted in the meantime.', ...taskLines(now));
  return !asks || confirmPlan({ ...deployment, plan: now }, signal);
}

/** Prints what is not fine. @throws Error for any problem, except a missing bootstrap that the plan includes */
async function checkAccount({ session, identity, plan }: Deployment, { directory }: PreparedApp): Promise<void> {
  const stack = await readStack({ app: directory }, session.region, undefined, identity.account);
  // The plan has its own check of the key, which suggests a flag instead of an option of the construct.
  const facts = await gatherAccount(session, identity, { ...stack, usesDefaultKey: false });
  // Advice on quotas would only mislead a user who must first change the plan. An existing cluster can still be updated.
  const findings =
    plan.action === 'create' && allowsNoNode(facts.plan)
      ? checkPlan(facts).map((finding) => ({ ...finding, level: 'problem' as const }))
      : examineAccount(facts);
  const shown = findings
    .filter(({ level, check }) => level !== 'fine' && (check !== BOOTSTRAP_CHECK || plan.bootstrap === 'ready'))
    .map((finding) => ({ ...finding, fix: finding.fix && session.suggest(finding.fix) }));
  for (const line of findingLines(shown, terminalWidth(), session.colors)) writeError(`${line}\n`);
  if (shown.every(({ level }) => level !== 'problem')) return;
  throw new Error('Nothing was deployed. Fix the problem above, and run this command again.');
}

async function nextSteps(session: CommandSession, flags: UpFlags, cluster: string): Promise<string[]> {
  const isAlone = (await clusterNames(session)).length === 1;
  // The flags of `run` must precede the program.
  const run = session.suggest(`  synkti run${isAlone && flags.cluster === undefined ? '' : ` --cluster ${cluster}`}`);
  return [
    '',
    `The cluster "${cluster}" is ready. To run a program on it:`,
    `${run} train.py`,
    'To delete it:',
    session.suggest('  synkti down'),
  ];
}
