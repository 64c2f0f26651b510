/** Counts the nodes of each version. A version is a launch template together with the workloads. */
import { versionName } from '@synkti/core/release/node-versions';
import { digestOf, isTemplateCurrent, workloadsDigest } from '@synkti/core/spec/revision';
import { countText } from '@synkti/core/text/format';
import { type NodeRow, type Observed, servesOnTrial } from './view.ts';

type View = Pick<Observed, 'spec' | 'nodes' | 'release' | 'rollout' | 'isRestored' | 'provenVersions'>;

export interface VersionRow {
  /** True for the version of the spec. */
  readonly isCurrent: boolean;
  /** Null: the nodes have no tag for it. */
  readonly templateVersion: number | null;
  /** The digest of the workloads. Null: the nodes have not reported it. */
  readonly workloads: string | null;
  /** The nodes that boot, serve, or drain. */
  readonly nodes: number;
  readonly serving: number;
}

/** The version of the spec comes first, even without nodes. The others follow from the newest template to the oldest. */
export function versionsOf({ spec, nodes, release, provenVersions }: View): VersionRow[] {
  const live = nodes.filter(({ condition }) => condition !== 'ending');
  const count = (rows: readonly NodeRow[]): Pick<VersionRow, 'nodes' | 'serving'> => ({
    nodes: rows.length,
    serving: rows.filter((row) => row.condition === 'serving' || servesOnTrial(row)).length,
  });
  // A node reports its workloads only when it serves. Until a version has proved itself, only its trial nodes get it.
  const former = (release?.state === 'proven' ? provenVersions?.[1] : release?.former) ?? null;
  const provenMs = release?.state === 'proven' ? release.version.atMs : Number.POSITIVE_INFINITY;
  const isFormer = ({ node, condition }: NodeRow): boolean =>
    former !== null &&
    condition === 'booting' &&
    node.workloads == null &&
    node.trial == null &&
    node.launchTimeMs < provenMs;
  const formerDigest = former === null ? null : digestOf(former.revision);
  const originOf = (row: NodeRow): Pick<VersionRow, 'templateVersion' | 'workloads'> => ({
    templateVersion: row.node.templateVersion,
    workloads: row.node.workloads ?? row.node.trial ?? (isFormer(row) ? formerDigest : null),
  });
  const keyOf = (row: NodeRow): string => JSON.stringify(originOf(row));
  const old = live.filter((row) => row.old === true || (isFormer(row) && formerDigest !== workloadsDigest(spec)));
  const others = [...new Map(old.map((row) => [keyOf(row), originOf(row)]))].map(([key, origin]) => ({
    isCurrent: false,
    ...origin,
    ...count(old.filter((row) => keyOf(row) === key)),
  }));
  const current = { isCurrent: true, templateVersion: spec.launch.templateVersion, workloads: workloadsDigest(spec) };
  return [
    { ...current, ...count(live.filter((row) => !old.includes(row))) },
    ...others.sort((a, b) => (b.templateVersion ?? 0) - (a.templateVersion ?? 0)),
  ];
}

/** The nodes of the version that was rolled back. A node can also be outdated by its type or its subnet. */
export const rejectedNodes = ({ spec, nodes, isRestored }: View): NodeRow[] =>
  nodes.filter(
    ({ node, old, condition }) =>
      isRestored === true &&
      old === true &&
      condition !== 'ending' &&
      ((node.workloads ?? node.trial ?? workloadsDigest(spec)) !== workloadsDigest(spec) ||
        !isTemplateCurrent(node, spec.launch)),
  );

export const isRollingBack = (view: View): boolean => rejectedNodes(view).length > 0;

/** @param cause whole sentences */
export function delayedRollbackText(view: View, cause: string): string {
  const left = countText(rejectedNodes(view).length, 'node still has', 'nodes still have');
  return `The rollback is delayed, and ${left} the rejected version. ${cause} The agents keep trying, with pauses.`;
}

/** The words for the version of the spec, and for the others. After a failure, "new" and "old" would mislead. */
function labelsOf(view: View): readonly [current: string, other: string] {
  if (isRollingBack(view)) return ['Previous', view.rollout?.phase === 'failed' ? 'Failed' : 'Rolled-back'];
  return view.release?.state === 'failed' ? ['Failed', 'Previous'] : ['New', 'Old'];
}

/** One line for each version, or none if all nodes have the version of the spec. */
export function versionLines(view: View): string[] {
  const versions = versionsOf(view);
  if (versions.length === 1) return [];
  const [current, other] = labelsOf(view);
  return versions.map(({ isCurrent, templateVersion, workloads, nodes, serving }) => {
    const origin = versionName(templateVersion, workloads);
    return `${isCurrent ? current : other} version (${origin}): ${countText(nodes, 'node')}, ${serving} serving`;
  });
}
