/** Adds the images and models that this node runs to the release record: see release/pins.ts. */
import { pinnedVersion, withOwnPins } from '../../release/pins.ts';
import type { Pins, VersionPins } from '../../release/proven-version.ts';
import { isProofOf, type ProvenVersion, type ReleaseRecord } from '../../release/record.ts';
import { digestOf, isCurrent } from '../../spec/revision.ts';
import type { ReadonlyState } from '../access.ts';

const ownPins = ({ workloads }: ReadonlyState): Pins =>
  Object.assign({}, ...[...workloads.values()].map(({ status }) => (status.health === 'healthy' ? status.pins : null)));

/** Returns the version whose pins this node must use, if there is one. */
export const versionToPin = ({ identity, revision, spec, release }: ReadonlyState): ProvenVersion | undefined =>
  pinnedVersion(identity, digestOf(revision), spec, release.record);

/** Returns the pins of the version that this node proves. */
export function pinsOfProof(state: ReadonlyState): VersionPins {
  const { pins, substitutes } = versionToPin(state) ?? {};
  const inherited = { ...(pins && { pins }), ...(substitutes && { substitutes }) };
  return withOwnPins(inherited, ownPins(state)) ?? inherited;
}

/** Adds a substitute, or the pins of replicas that did not run on the node with the proof. Returns null if there are none. */
export function withReportedPins(state: ReadonlyState, known: ReleaseRecord): ReleaseRecord | null {
  const { spec, revision } = state;
  const { proven } = known;
  const change = proven && withOwnPins(proven, ownPins(state));
  if (!proven || !change || versionToPin(state)?.atMs !== proven.atMs) return null;
  // The nodes that `synkti update --again` has yet to replace run other images by right, even before they know of it.
  if (spec.version < (proven.judged?.specVersion ?? 0)) return null;
  return isProofOf(spec, proven) && !isCurrent(revision, spec) ? null : { ...known, proven: { ...proven, ...change } };
}
