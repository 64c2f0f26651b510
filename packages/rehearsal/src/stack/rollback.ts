/** Describes a deployment that has failed, and the cluster after CloudFormation has rolled it back. */
import { TAG } from '@synkti/core/cloud/tags';
import type { Spec } from '@synkti/core/spec/spec';
import type { AwsEmulator } from '@synkti/emulator';
import { createLook } from '../answers.ts';
import { exitText, failingWorkload, lastLogLines, serviceState } from '../service/service-log.ts';
import type { ChangeFact } from './facts.ts';
import type { Rollout } from './upgrade.ts';

/** Says why a node did not become healthy, from the log of its agent. */
export function unhealthyText(cloud: AwsEmulator, instanceId: string): string {
  const service = serviceState(cloud, [instanceId]);
  const exits = exitText(service);
  const why = exits === null ? (service.problem?.text ?? null) : `the ${exits}`;
  return `${instanceId} with the new version did not become healthy${why === null ? '' : `: ${why}`}`;
}

export function rolledBack(
  { problem, leftovers, atMs }: ChangeFact,
  {
    cloud,
    settings,
  }: { readonly cloud: AwsEmulator; readonly settings: { readonly workload: { readonly name: string } } },
): Rollout {
  const [reason = '', ...log] = (problem ?? '').split('\n');
  const tried = cloud
    .instances()
    .filter(({ tags, launchTimeMs }) => tags[TAG.trial] !== undefined && launchTimeMs >= atMs)
    .map(({ instanceId }) => instanceId);
  const exited = tried.filter((id) => serviceState(cloud, [id]).exits > 0);
  const workload = failingWorkload(cloud, tried) ?? settings.workload.name;
  const local = lastLogLines(cloud, workload, tried);
  // Without lines of a log between them, the reason already ends with the leftovers.
  const stuck = leftovers === undefined || log.length === 0 ? [] : [leftovers];
  return {
    doneMs: null,
    restored: 0,
    left: [],
    because: [`the deployment failed: ${reason}`, ...stuck, ...exited.map((id) => unhealthyText(cloud, id))],
    log: local.length > 0 ? local : log,
  };
}

/** Counts the slots that serve with the former version, and names the nodes that have another one. */
export function restoredSlots(
  { spec }: { readonly spec: Spec },
  cloud: AwsEmulator,
): Pick<Rollout, 'restored' | 'left'> {
  const view = createLook(cloud, spec.cluster, new Set())();
  if (view === null) return { restored: 0, left: [] };
  const others = view.nodes.filter((row) => row.condition !== 'ending' && row.old === true);
  const serves = view.slots.filter(({ nodes }) =>
    nodes.some((row) => row.condition === 'serving' && !others.includes(row)),
  );
  const left = others.map(
    ({ node }) => `slot ${node.slotLaunch?.slot} still has ${node.instanceId} with the new version`,
  );
  return { restored: serves.length, left };
}
