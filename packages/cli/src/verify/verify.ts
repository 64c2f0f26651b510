/** One run: plan, consent, stack, experiments, report, cleanup. */

import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { GetCallerIdentityCommand } from '@aws-sdk/client-sts';
import { deniedSentence } from '@synkti/aws/failure';
import { findSubnets } from '@synkti/client/stacks';
import { completeCommands, wrap } from '@synkti/client/terminal';
import { isLoopback } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { countText, timeText } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import {
  AWS_PACE,
  balancer,
  boot,
  cleanUp,
  clock,
  conditions,
  createStack,
  EMULATOR_PACE,
  EXPERIMENTS,
  type Experiment,
  type ExperimentName,
  type ExperimentResult,
  estimate,
  type Findings,
  findOwnStack,
  Lab,
  type Line,
  lag,
  linesOf,
  type Pace,
  parameters,
  pools,
  type Report,
  reportOf,
  STACK,
  Stopped,
  TAG,
  templateFor,
  tokens,
  Unclear,
  type VerifyEnvironment,
  volumes,
  withCommand,
} from '@synkti/diagnostics/experiments';
import { confirm } from '../actions/confirm.ts';
import type { Colors, SessionFlags } from '../flags.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeOut } from '../terminal.ts';

const WORK: Readonly<Record<ExperimentName, (lab: Lab) => Promise<Findings>>> = {
  parameters,
  clock,
  tokens,
  pools,
  volumes,
  conditions,
  lag,
  boot,
  balancer,
};

export interface VerifyFlags extends SessionFlags {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly cleanUp?: boolean;
  readonly output: string;
}

const SIGNALS = {
  first: 'stopping, and removing everything that was created. This takes some minutes.',
  second: 'stopped immediately. To remove the rest, run:\n  synkti verify-aws --clean-up',
};

/** @returns the exit code. @throws UserError, AwsFailure */
export const verifyAws = (flags: VerifyFlags, names: readonly ExperimentName[]): Promise<number> =>
  stoppable(
    (signal) =>
      withSession(flags, (session) =>
        run(session, flags, names, signal).catch((error: unknown) => {
          const denied = deniedSentence(error);
          throw denied === null ? error : new UserError(withCommand(denied), { cause: error });
        }),
      ),
    { ...SIGNALS, second: completeCommands(SIGNALS.second, flags) },
  );

async function run(
  session: CommandSession,
  flags: VerifyFlags,
  names: readonly ExperimentName[],
  signal: AbortSignal,
): Promise<number> {
  const say = (text: string): void => void (session.json || writeOut(`${text}\n`));
  const pace = session.endpoint !== null && isLoopback(session.endpoint) ? EMULATOR_PACE : AWS_PACE;
  if (flags.cleanUp === true) {
    say(`Removing everything that synkti verify-aws created in ${session.region}.`);
    await cleanUp(session, pace);
    say('Nothing is left.');
    return 0;
  }
  const place = await readEnvironment(session, names);
  const leftBehind = await findOwnStack(session);
  say(planText({ names, place, leftBehindAt: leftBehind?.CreationTime ?? null }));
  if (flags.dryRun === true) return 0;
  if (flags.yes !== true && !(await confirm(session, 'Run the experiments?', signal))) {
    say('Nothing was done.');
    return signal.aborted ? 130 : 1;
  }
  if (leftBehind !== null) await cleanUp(session, pace);
  const startedAt = new Date().toISOString();
  const results: ExperimentResult[] = [];
  const onResult = (result: ExperimentResult): void => {
    results.push(result);
    say(linesText(result, session.colors));
  };
  // The error is held back, so that the results are saved and nothing that costs money is left after a failure.
  let failure: { readonly error: unknown } | null = null;
  try {
    await experiment(session, { names, place, pace, signal, say, onResult });
  } catch (error) {
    failure = { error };
  }
  const report = reportOf(session.region, startedAt, results);
  if (results.length > 0) write(flags.output, report);
  say('Removing everything that was created.');
  try {
    await cleanUp(session, pace);
  } catch (error) {
    if (failure === null) throw error;
    // Both matter: the first error says why the run ended, this one what is left.
    writeError(`synkti: ${session.suggest(session.explain(error).message)}\n`);
  }
  if (signal.aborted || failure?.error instanceof Stopped) return 130;
  if (failure !== null) throw failure.error;
  if (session.json) writeOut(`${JSON.stringify(report, null, 2)}\n`);
  say(
    `Nothing is left. For rehearsals with these answers: synkti rehearse --aws-behavior ${shellWord(String(flags.output))}`,
  );
  return results.flatMap(linesOf).some(({ result }) => result === 'unclear') ? 1 : 0;
}

interface Work {
  readonly names: readonly ExperimentName[];
  readonly place: VerifyEnvironment;
  readonly pace: Pace;
  readonly signal: AbortSignal;
  readonly say: (text: string) => void;
  readonly onResult: (result: ExperimentResult) => void;
}

async function experiment(session: CommandSession, { names, place, pace, signal, say, onResult }: Work): Promise<void> {
  const runId = `verify-${randomBytes(6).toString('hex')}`;
  const needsStack = names.some((name) => name !== 'parameters');
  if (needsStack) say('Creating the stack.');
  const outputs = needsStack ? await createStack(session, templateFor(place, runId, names), runId, signal) : {};
  const lab = new Lab({ session, signal, pace, run: runId, subnetIds: place.subnetIds, outputs });
  try {
    // One after the other: new accounts may run only a few instances at the same time.
    for (const name of names) {
      say(`${EXPERIMENTS[name].question}`);
      onResult(await resultOf(session, name, lab));
    }
  } finally {
    await lab.close();
  }
}

/** Records a failure as the experiment's result, so that the other experiments still run. @throws Stopped */
async function resultOf(session: CommandSession, name: ExperimentName, lab: Lab): Promise<ExperimentResult> {
  try {
    return { name, ...(await WORK[name](lab)), problem: null };
  } catch (error) {
    if (error instanceof Stopped) throw error;
    const problem = error instanceof Unclear ? error.message : messageOf(session.explain(error));
    return { name, problem };
  }
}

/** Does not throw, because the cleanup follows, and an unwritable path must not leave instances running. */
function write(path: string, report: Report): void {
  try {
    writeFileSync(path, `${JSON.stringify(report, null, 2)}\n`);
  } catch (error) {
    writeError(`synkti: Cannot write ${path}: ${messageOf(error)}. Use --output with another path.\n`);
  }
}

async function readEnvironment(session: CommandSession, names: readonly ExperimentName[]): Promise<VerifyEnvironment> {
  const [sts, ec2] = await Promise.all([session.client('sts'), session.client('ec2')]);
  const { Account = '', Arn = '' } = await sts.send(new GetCallerIdentityCommand({}));
  const subnets = await findSubnets(ec2, 'default-for-az', ['true']);
  const needsSubnets = names.some((name) => EXPERIMENTS[name].instanceMinutes > 0);
  if (needsSubnets && subnets.length < 2) {
    throw new UserError(
      `${session.region} has no default VPC with two subnets. Create one with "aws ec2 create-default-vpc", use another --region, or use --only parameters,clock.`,
    );
  }
  // The emulator calls every user root, so this check applies only to AWS.
  if (needsSubnets && session.endpoint === null && Arn.endsWith(':root')) {
    throw new UserError('The root user cannot assume roles. Use the credentials of an IAM user or role, or --profile.');
  }
  return {
    partition: Arn.split(':')[1] ?? 'aws',
    account: Account,
    region: session.region,
    caller: Arn,
    vpcId: subnets[0]?.vpcId ?? '',
    subnetIds: subnets.map(({ id }) => id).sort(),
    clientAddress: names.includes('balancer') ? await ownAddress(session) : null,
  };
}

/** AWS's own service says which address a request comes from, so that the load balancer is open to this machine only. */
async function ownAddress({ endpoint }: CommandSession): Promise<string> {
  if (endpoint !== null && isLoopback(endpoint)) return '127.0.0.1';
  try {
    const answer = await fetch('https://checkip.amazonaws.com/', { signal: AbortSignal.timeout(10_000) });
    const address = (await answer.text()).trim();
    if (/^\d{1,3}(\.\d{1,3}){3}$/.test(address)) return address;
  } catch (error) {
    throw new UserError(
      'This machine cannot reach checkip.amazonaws.com, which the load balancer experiment needs. Leave it out with --only.',
      { cause: error },
    );
  }
  throw new UserError('This machine has no public IPv4 address. Leave the balancer experiment out with --only.');
}

interface Plan {
  readonly names: readonly ExperimentName[];
  readonly place: VerifyEnvironment;
  /** When a run created the stack that still exists; null: there is none. */
  readonly leftBehindAt: Date | null;
}

/** What will happen, before it does. */
export function planText({ names, place, leftBehindAt }: Plan, width = terminalWidth()): string {
  const { usd, minutes } = estimate(names);
  const lines = (text: string, head = ''): string[] => wrap(text, width, head);
  return [
    ...lines(`${countText(names.length, 'experiment')} in account ${place.account}, ${place.region}:`),
    ...names.flatMap((name) => {
      const { question, proves, leavesOpen }: Experiment = EXPERIMENTS[name];
      return [
        ...lines(question, `  ${name.padEnd(11)} `),
        ...lines(`Proves: ${proves}.`, ' '.repeat(14)),
        ...lines(`Leaves open: ${leavesOpen}.`, ' '.repeat(14)),
      ];
    }),
    ...lines(`about $${(Math.ceil(usd * 100) / 100).toFixed(2)} (list prices of us-east-1)`, 'Cost:     '),
    ...lines(`about ${countText(minutes, 'minute')}`, 'Duration: '),
    ...lines(
      `one stack, ${STACK}, and small instances with the tag ${TAG}. The command deletes both at the end, also after Ctrl-C. It changes nothing else.`,
      'Creates:  ',
    ),
    ...(leftBehindAt === null
      ? []
      : lines(
          `the resources of a run from ${timeText(leftBehindAt.getTime())} UTC. If that run is still active, wait until it ends.`,
          'Deletes:  ',
        )),
  ].join('\n');
}

const HEADS = { holds: 'HOLDS   ', differs: 'DIFFERS ', unclear: 'UNCLEAR ', measured: 'MEASURED' } as const;

function linesText(result: ExperimentResult, colors: Colors): string {
  const paint: Readonly<Record<Line['result'], (text: string) => string>> = {
    holds: colors.green,
    differs: colors.yellow,
    unclear: colors.red,
    measured: colors.dim,
  };
  return linesOf(result)
    .map(({ result: kind, text }) => `  ${paint[kind](HEADS[kind])}  ${text}`)
    .join('\n');
}
