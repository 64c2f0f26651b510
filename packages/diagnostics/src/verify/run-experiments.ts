/** Finds out where the experiments can run, and runs them. */

import { randomBytes } from 'node:crypto';
import { GetCallerIdentityCommand } from '@aws-sdk/client-sts';
import type { Session } from '@synkti/client';
import { findSubnets } from '@synkti/client/stacks';
import { isLoopback } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { EXPERIMENTS, type ExperimentName } from './experiments.ts';
import { AWS_PACE, EMULATOR_PACE, Lab, type Pace, Stopped, Unclear } from './lab.ts';
import type { ExperimentResult, Findings } from './report.ts';
import { conditions, pools, tokens } from './run/fleet.ts';
import { clock, parameters } from './run/free.ts';
import { balancer, boot, lag } from './run/instances.ts';
import { volumes } from './run/volumes.ts';
import { createStack } from './stack.ts';
import { templateFor, type VerifyEnvironment } from './template.ts';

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

export const paceOf = ({ endpoint }: Session): Pace =>
  endpoint !== null && isLoopback(endpoint) ? EMULATOR_PACE : AWS_PACE;

interface Work {
  readonly names: readonly ExperimentName[];
  readonly place: VerifyEnvironment;
  readonly pace: Pace;
  readonly signal: AbortSignal;
  readonly say: (text: string) => void;
  readonly onResult: (result: ExperimentResult) => void;
}

/** Creates the stack that they need. The caller must call `cleanUp` afterwards, also after an error. @throws Stopped */
export async function runExperiments(
  session: Session,
  { names, place, pace, signal, say, onResult }: Work,
): Promise<void> {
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
async function resultOf(session: Session, name: ExperimentName, lab: Lab): Promise<ExperimentResult> {
  try {
    return { name, ...(await WORK[name](lab)), problem: null };
  } catch (error) {
    if (error instanceof Stopped) throw error;
    const problem = error instanceof Unclear ? error.message : messageOf(session.explain(error));
    return { name, problem };
  }
}

/** @throws UserError if the account or this machine can't run these experiments */
export async function readEnvironment(session: Session, names: readonly ExperimentName[]): Promise<VerifyEnvironment> {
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
async function ownAddress({ endpoint }: Session): Promise<string> {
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
