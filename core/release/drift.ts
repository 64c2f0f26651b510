/**
 * Compares a node with the parts of a deployment that its launch tags do not settle:
 *
 * - A node whose instance type or subnet the spec lacks is outdated. Adding a type or a subnet outdates no node.
 * - A new machine image that AWS published under the same name outdates all nodes only until it has proved itself. So
 *   an update replaces one node. In a service, the others then follow in their turns (launches/candidates.ts).
 *
 * Each node expresses the result in the revision that it publishes. Its peers, of whichever release, need no other fact.
 */
import {
  digestOf,
  displaced,
  hasPool,
  isTemplateCurrent,
  type NodePool,
  revisionOf,
  withoutImage,
  workloadsDigest,
} from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import type { ProvenVersion, ReleaseRecord } from './record.ts';
import { acceptedVersions, isGood, isRejected, judgedVersions } from './verdicts.ts';

interface LaunchedNode extends NodePool {
  readonly templateVersion?: number | null | undefined;
  readonly templateDigest?: string | null | undefined;
}

/**
 * Returns the digest of the template that a node counts as having. That is its own, unless a version that differs only
 * in a newer machine image has proved itself.
 */
function effectiveTemplateDigest(node: LaunchedNode, spec: Spec, versions: readonly ProvenVersion[]): string | null {
  const { templateVersion = null, templateDigest = null } = node;
  const hasOnlyNewerImage = (version: ProvenVersion): boolean =>
    version.templateVersion > (templateVersion ?? 0) &&
    withoutImage(version.templateDigest) === withoutImage(templateDigest);
  const standsFor = templateDigest === spec.launch.templateDigest ? null : versions.find(hasOnlyNewerImage);
  return standsFor?.templateDigest ?? templateDigest;
}

/**
 * Returns the revision that a node publishes. It is marked as displaced if the spec lacks the node's pool, and it
 * ignores a newer machine image that has proved itself.
 *
 * @param own the workloads that the node runs
 */
export function effectiveRevision(
  node: LaunchedNode,
  own: Pick<Spec, 'workloads'>,
  spec: Spec,
  record: ReleaseRecord | null,
): string {
  const versions = acceptedVersions(record).filter(({ revision }) => digestOf(revision) === workloadsDigest(own));
  const templateDigest = effectiveTemplateDigest(node, spec, versions);
  const revision = revisionOf({ templateVersion: node.templateVersion ?? null, templateDigest }, own);
  return hasPool(spec.launch, node) ? revision : displaced(revision, node);
}

/**
 * True if a node's template and pool are current. It applies the same rules for callers that see only what EC2 lists,
 * so it leaves out the workloads.
 * @param record undefined if it could not be read. Any machine image then counts as current.
 */
export function isMachineCurrent(node: LaunchedNode, spec: Spec, record: ReleaseRecord | null | undefined): boolean {
  const { templateVersion = null, templateDigest } = node;
  if (!isTemplateCurrent({ templateVersion, templateDigest }, spec.launch) || !hasPool(spec.launch, node)) return false;
  if (record === undefined || templateVersion === spec.launch.templateVersion) return true;
  return effectiveTemplateDigest(node, spec, acceptedVersions(record)) === spec.launch.templateDigest;
}

/** True if two digests belong to templates that differ only in their machine image. */
export const differsOnlyInImage = (a: string | null | undefined, b: string | null | undefined): boolean =>
  (a ?? null) !== (b ?? null) && withoutImage(a) === withoutImage(b);

/** True if the spec has the good version that the cluster runs, but with another machine image. */
export function hasOnlyNewImage(spec: Spec, record: ReleaseRecord | null): boolean {
  const last = judgedVersions(spec, record).find((version) => !isRejected(version));
  return (
    last !== undefined &&
    isGood(last) &&
    spec.launch.exactVersion !== true &&
    differsOnlyInImage(last.templateDigest, spec.launch.templateDigest) &&
    digestOf(last.revision) === workloadsDigest(spec) &&
    (last.pool === undefined || hasPool(spec.launch, last.pool))
  );
}
