/**
 * A tag of an image and a branch of a model can move. So the release record keeps what they meant in a version's trial,
 * and the later nodes of that version run the same: see agent/drivers/pinned-container.ts. Objects in S3 can change too. Nodes
 * cannot get their former content, so the record has only a digest of their listing.
 *
 * A node that runs something else, mostly because the recorded image was deleted, adds that as a substitute. It is
 * reported to the operator, but it is not part of the node's revision, so it starts no rollout.
 */
import { imagesOf, type WorkloadImage } from '../spec/images.ts';
import { digestOf, isTemplateCurrent, workloadsDigest } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import { several } from '../text/format.ts';
import { printable } from '../text/printable.ts';
import type { Pins, VersionPins } from './proven-version.ts';
import { isProofOf, type ProvenVersion, type ReleaseRecord, releaseState, workloadsOf } from './record.ts';
import { isRejected, judgedVersions } from './verdicts.ts';
import { hasTemplate, type LaunchTags } from './versions.ts';

/** @param name that of a workload, or of a sidecar as `workload.sidecar` */
export const pinKey = (subject: 'image' | 'model' | 'listing', name: string): string => `${subject}:${name}`;

/**
 * Returns the version whose pins a node must use, or undefined if the node resolves the tags itself. A version that
 * only has another AMI or other pools is the same program, and keeps the pins.
 *
 * @param workloads the digest of the workloads that the node runs
 */
export function pinnedVersion(
  node: LaunchTags,
  workloads: string,
  spec: Spec,
  record: ReleaseRecord | null,
): ProvenVersion | undefined {
  const same = judgedVersions(spec, record).filter(
    (version) => digestOf(version.revision) === workloads && hasTemplate(node, version),
  );
  const standing = same.filter((version) => !isRejected(version));
  const release = releaseState(spec, record);
  const hasDeployed = workloads === workloadsDigest(spec) && isTemplateCurrent(node, spec.launch);
  if (hasDeployed && release.state === 'pending' && (node.trial === workloads || release.former === null)) {
    return standing.find((version) => isProofOf(spec, version)) ?? (spec.launch.resolvesTags ? undefined : standing[0]);
  }
  // After `synkti update --again`, only the number of the template tells two versions apart.
  const exact =
    spec.launch.exactVersion && same.find(({ templateVersion }) => templateVersion === node.templateVersion);
  return exact || (standing[0] ?? same[0]);
}

/** Adds what a node runs to a version's pins. Returns null if that is nothing new. The first value of each key stays. */
export function withOwnPins({ pins = {}, substitutes = {} }: VersionPins, own: Pins): VersionPins | null {
  const news = Object.entries(own).filter(([key, value]) => pins[key] !== value && !(key in substitutes));
  if (news.length === 0) return null;
  const others = { ...substitutes, ...Object.fromEntries(news.filter(([key]) => key in pins)) };
  return { pins: { ...own, ...pins }, ...(Object.keys(others).length > 0 && { substitutes: others }) };
}

/** Returns the images of a version with their recorded digests. */
export const pinnedImages = (version: ProvenVersion): readonly WorkloadImage[] =>
  imagesOf({ workloads: workloadsOf(version) }).flatMap((one) => {
    const image = version.pins?.[pinKey('image', one.name)];
    return image === undefined ? [] : { ...one, image };
  });

/** Lists the entries with the names of their workloads. The texts come from a node, so they are made safe to print. */
export const pinEntries = (pins: Pins = {}) =>
  Object.entries(pins).map(([key, value]) => {
    const [subject = '', name = ''] = printable(key).split(':');
    return { key, subject, name, value: printable(value) };
  });

/** Names the digests and revisions of a version. The text is empty or starts with a space. */
export function pinsText({ pins }: VersionPins): string {
  const named = pinEntries(pins).map(
    ({ subject, name, value }) => `the ${subject} ${value.split('@').at(-1)} for ${name}`,
  );
  return named.length === 0 ? '' : ` The version has ${several(named, 3)}.`;
}
