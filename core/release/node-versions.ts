/** Names versions for users, and tells from a node's tags which one it runs. Events and the dashboard show these names. */
import type { NodeView } from '../cloud/calls.ts';
import { imagesOf } from '../spec/images.ts';
import { revisionWith, workloadsDigest } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import { isMachineCurrent } from './drift.ts';
import { type ProvenVersion, type ReleaseRecord, workloadsOf } from './record.ts';

/** A version as events describe it, so the field names are part of their format. */
export interface NamedVersion {
  /** The same words as in `synkti status`. */
  readonly name: string;
  readonly templateVersion: number;
  /** The digest of the workloads. A rollback keeps it, whereas the template gets a new number. */
  readonly workloads: string;
  readonly images: readonly string[];
}

export const versionName = (templateVersion: number | null | undefined, workloads: string | null): string =>
  `template ${templateVersion ?? 'unknown'}, workloads ${workloads ?? 'unknown'}`;

function namedVersion(templateVersion: number, spec: Pick<Spec, 'workloads'>): NamedVersion {
  const workloads = workloadsDigest(spec);
  const images = imagesOf(spec).map(({ image }) => image);
  return { name: versionName(templateVersion, workloads), templateVersion, workloads, images };
}

export const versionOfSpec = (spec: Spec): NamedVersion => namedVersion(spec.launch.templateVersion, spec);

/** Describes a proven version as events and the dashboard show it. */
export const versionOfProof = (version: ProvenVersion): NamedVersion =>
  namedVersion(version.templateVersion, { workloads: workloadsOf(version) });

/**
 * Returns the digest of a node's workloads, or null until it serves. Only a node on trial has it from its launch on.
 */
export const workloadsOfNode = (node: NodeView): string | null => node.workloads ?? node.trial ?? null;

/** Returns the revision that a node's tags show. Its part for the workloads is empty while those are unknown. */
export const revisionOfNode = (node: NodeView): string =>
  revisionWith({ templateVersion: null, ...node }, workloadsOfNode(node) ?? '');

/** True if the node's tags show that an update has to replace it. */
export const isOutdatedNode = (node: NodeView, spec: Spec, record: ReleaseRecord | null | undefined): boolean =>
  !isMachineCurrent(node, spec, record) || (workloadsOfNode(node) ?? workloadsDigest(spec)) !== workloadsDigest(spec);
