/** Finds the version of a stack that runs in production, so that a rehearsal can deploy the current app over it. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readText } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { CATALOGUE } from '@synkti/emulator';
import type { DeployedApp } from '../scenario/plan.ts';
import { type Choice, type FoundStack, stackOfAssembly, stackOfTemplate, stacksIn } from './assembly.ts';

export type AppSource = Pick<FoundStack, 'template' | 'assetsDir' | 'before'>;

/** The versions of a stack between which a rehearsal changes. */
export interface Upgrade extends Readonly<Record<DeployedApp, FoundStack>> {
  readonly rollsBack: boolean;
}

/**
 * Reads the stack in the folder of `--upgrade-from`, the output of `cdk synth` for the version in production.
 *
 * @throws UserError if a deployment of the current app would not update this stack
 */
export function formerStack(folder: string, current: FoundStack, choice: Choice): FoundStack {
  const flag = `--upgrade-from ${folder}`;
  if (!existsSync(folder)) throw new UserError(`${flag}: the folder does not exist. ${EXPECTED}`);
  const former = read(folder, flag, current, choice);
  if (former.name !== current.name) {
    throw new UserError(
      `${flag} contains the stack ${former.name}, but the app deploys ${current.name}. CloudFormation would create a second stack with a new cluster, and keep the former one. Use the same stack name.`,
    );
  }
  if (former.region !== current.region) {
    throw new UserError(
      `${flag} contains the stack for ${former.region}, but the app deploys it to ${current.region}. CloudFormation would create a second stack there.`,
    );
  }
  const { cluster } = former.cluster;
  const names = current.places.clusters.map((one) => one.cluster);
  if (!names.includes(cluster)) {
    throw new UserError(
      `${flag} contains the cluster ${cluster}, but the app has ${names.join(', ')}. The deployment would delete ${cluster} with all its nodes and tasks. Set clusterName: '${cluster}'.`,
    );
  }
  return former;
}

const assemblyIn = (folder: string): string | undefined =>
  [folder, join(folder, 'cdk.out')].find((one) => existsSync(join(one, 'manifest.json')));

/**
 * Returns the Region of the version in production, if all of its stacks have the same. An app that takes its Region from
 * the user's settings must be synthesized for that one, or it would count as a second stack in another Region.
 */
export function formerRegion(folder: string | undefined): string | undefined {
  const directory = folder === undefined ? undefined : assemblyIn(folder);
  const regions = new Set(directory === undefined ? [] : stacksIn(directory).map(({ region }) => region));
  return regions.size === 1 ? [...regions][0] : undefined;
}

const EXPECTED = 'Use the cdk.out folder of the version that runs in production.';

function read(folder: string, flag: string, { name }: FoundStack, choice: Choice): FoundStack {
  if (statSync(folder).isFile()) return stackOfTemplate(folder, choice);
  const directory = assemblyIn(folder);
  if (directory === undefined) throw new UserError(`${flag}: the folder has no manifest.json. ${EXPECTED}`);
  if (filesOf(directory, /\.template\.json$/).some((text) => NEWER.test(text))) {
    throw new UserError(
      `${flag} was made with a newer release of Synkti, and this release cannot read its clusters. Update the package synkti in your app.`,
    );
  }
  try {
    return stackOfAssembly(directory, { ...choice, stack: name });
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    try {
      // The only stack with a cluster has another name.
      return stackOfAssembly(directory, { ...choice, stack: null });
    } catch {
      throw new UserError(`${flag}: ${messageOf(error)} ${EXPECTED}`);
    }
  }
}

/** The start of a spec in a template, with a higher format version than that of this release. */
const NEWER = /"\{\\"format\\":(?!1,)\d+,\\"version/;

const filesOf = (folder: string, name: RegExp): string[] =>
  readdirSync(folder).flatMap((file) => (name.test(file) ? [readText(join(folder, file), '--upgrade-from')] : []));

/** The emulator has no types below `large`. Most of them have this memory. */
const SMALL_MIB: Readonly<Record<string, number>> = { nano: 512, micro: 1_024, small: 2_048, medium: 4_096 };

/** Undefined: no type is known. */
const smallestOf = (types: readonly string[]) =>
  types
    .flatMap((instanceType) => {
      const memoryMiB = SMALL_MIB[instanceType.split('.')[1] ?? ''];
      const small = memoryMiB === undefined ? [] : { instanceType, vCpus: 1, memoryMiB };
      return CATALOGUE.get(instanceType) ?? small;
    })
    .sort((a, b) => a.memoryMiB - b.memoryMiB || a.vCpus - b.vCpus)[0];

/** Changes that a rehearsal cannot judge, because all nodes share this machine, or that need a change of the service. */
export function changesToCheck({ former, current }: Upgrade): string[] {
  const { cluster } = former.cluster;
  const after = current.places.clusters.find((one) => one.cluster === cluster) ?? current.cluster;
  const [from, to] = [former.cluster, after].map(({ pools }) => smallestOf(pools.map((pool) => pool.instanceType)));
  const shrinks = from !== undefined && to !== undefined && (to.vCpus < from.vCpus || to.memoryMiB < from.memoryMiB);
  return [
    ...(shrinks
      ? [
          `Check this change: the smallest instance type is ${to.instanceType} instead of ${from.instanceType}. A rehearsal does not limit the nodes to its processors and memory.`,
        ]
      : []),
    ...after.workloads.flatMap(({ name, port }) => {
      const before = former.cluster.workloads.find((one) => one.name === name);
      return before === undefined || before.port === port
        ? []
        : [`Check this change: ${name} must listen on port ${port} instead of ${before.port}.`];
    }),
  ];
}

/** How the nodes followed a deployment. */
export interface Rollout {
  /** When every slot had a healthy node of the deployed version. Null: never. */
  readonly doneMs: number | null;
  /** Present if the deployment failed: the number of slots that serve with the former version at the end. */
  readonly restored?: number;
  /** The nodes of the other version at the end, by slot. */
  readonly left: readonly string[];
  /** Why the update stopped. */
  readonly because: readonly string[];
  /** The last lines of the log of a node that did not become healthy. */
  readonly log: readonly string[];
}
