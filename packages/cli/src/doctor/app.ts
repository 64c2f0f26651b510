/** `synkti doctor --app`: checks an account for a CDK app that need not be deployed. */

import {
  BOOTSTRAP_CHECK,
  examineAccount,
  type Finding,
  gatherAccount,
  type PlannedCluster,
  type PlannedStack,
  readIdentity,
} from '@synkti/client/doctor';
import { UserError } from '@synkti/core/text/user-error';
import { type ClusterSketch, placesOf, stackOfAssembly, synthesizeWithProgress } from '@synkti/rehearsal/app';
import type { ClusterFlags } from '../flags.ts';
import { printResult, withSession } from '../session.ts';
import { terminalWidth } from '../table.ts';
import { writeError } from '../terminal.ts';
import { networkOf, usesDefaultKey } from './resources.ts';
import { doctorText } from './text.ts';

export interface AppFlags extends ClusterFlags {
  readonly app: string | true;
  readonly stack?: string;
}

/** A script can offer the bootstrap after this exit code, and then deploy. */
const NEEDS_ONLY_BOOTSTRAP = 3;

/** @returns the exit code */
export const diagnoseApp = (flags: AppFlags): Promise<number> =>
  withSession(flags, async (session) => {
    const { region, colors } = session;
    // Without credentials, no check can run, so the user need not wait for the synthesis.
    const identity = await readIdentity(session);
    const stack = await readStack(flags, region, (text) => writeError(`${text}\n`), identity.account);
    const findings = examineAccount(await gatherAccount(session, identity, stack));
    printResult(session, { account: identity.account, region, findings }, () =>
      doctorText(findings, terminalWidth(), colors),
    );
    return exitCodeOf(findings);
  });

export function exitCodeOf(findings: readonly Finding[]): number {
  const problems = findings.filter(({ level }) => level === 'problem');
  if (problems.length === 0) return 0;
  return problems.every(({ check }) => check === BOOTSTRAP_CHECK) ? NEEDS_ONLY_BOOTSTRAP : 1;
}

/**
 * @param report prints one line of progress
 * @param account of the credentials. Without it, an app that follows them would get the account of an earlier deployment.
 * @throws UserError
 */
export async function readStack(
  { app, stack, cluster }: AppFlags,
  region: string,
  report: (text: string) => void = () => {},
  account?: string,
): Promise<PlannedStack> {
  const made = await synthesizeWithProgress(app === true ? null : app, region, report, { account });
  try {
    const choice = { stack: stack ?? null, cluster: cluster ?? null, parameters: {}, region };
    const found = stackOfAssembly(made.directory, choice);
    if (found.region !== region) {
      throw new UserError(`The stack ${found.name} is for ${found.region}. Add --region ${found.region}.`);
    }
    const subnetIds = placesOf(found.template, { region }).subnets.map(({ subnetId }) => subnetId);
    return {
      account: found.account ?? null,
      clusters: (cluster === undefined ? found.places.clusters : [found.cluster]).map(plannedCluster),
      bootstrap: found.bootstrap ?? null,
      hasLoadBalancer: JSON.stringify([found.before, found.template]).includes(
        '"AWS::ElasticLoadBalancingV2::LoadBalancer"',
      ),
      network: networkOf([...found.before, found], subnetIds),
      usesDefaultKey: usesDefaultKey(found),
    };
  } finally {
    made.remove();
  }
}

function plannedCluster(sketch: ClusterSketch): PlannedCluster {
  const { cluster, desired, max = desired, scaling, onDemandBase, onDemandAfter = null, pools, requirements } = sketch;
  return {
    name: cluster,
    desired,
    scaling: scaling && { ...scaling, max },
    launch: { onDemandBase, onDemandAfter },
    types: requirements ?? [...new Set(pools.map(({ instanceType }) => instanceType))],
  };
}
