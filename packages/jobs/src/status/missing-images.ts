/** Finds the images that running nodes no longer need, but without which no new node can start. */

import type { Session } from '@synkti/client';
import { readContainerImages, readImage, readTemplate } from '@synkti/client/doctor';
import { type ClusterView, type Issue, issueOf, LEVELS, untriedImageIssue } from '@synkti/client/view';
import { pinKey, pinnedImages } from '@synkti/core/release/pins';
import { imagesOf, type WorkloadImage } from '@synkti/core/spec/images';
import type { Spec } from '@synkti/core/spec/spec';
import { printable } from '@synkti/core/text/printable';
import { MINUTE_MS } from '@synkti/core/units';

/** Registries limit their requests, so a command that repeats its reads asks only once a minute. */
const lastReads = new WeakMap<Session, { readonly atMs: number; readonly issues: Promise<Issue[]> }>();

/** Only a clear answer counts as missing. `synkti doctor` says why an image could not be checked. */
export async function withMissingImages(session: Session, view: ClusterView): Promise<ClusterView> {
  const { atMs } = view;
  const last = lastReads.get(session);
  const read = last !== undefined && atMs - last.atMs < MINUTE_MS ? last : { atMs, issues: readIssues(session, view) };
  lastReads.set(session, read);
  const issues = [...view.issues, ...(await read.issues)];
  return { ...view, issues: issues.sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level)) };
}

async function readIssues(session: Session, view: ClusterView): Promise<Issue[]> {
  const found = await Promise.allSettled([
    missingContainerImages(session, view),
    missingMachineImage(session, view.spec),
  ]);
  return found.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
}

async function missingContainerImages(session: Session, { spec, provenVersions }: ClusterView): Promise<Issue[]> {
  const [proven] = provenVersions ?? [];
  // A substitute has its own issue.
  const pinned = proven ? pinnedImages(proven).filter(({ name }) => !proven.substitutes?.[pinKey('image', name)]) : [];
  const answers = await readContainerImages(session, [...imagesOf(spec), ...pinned]);
  const isMissing = ({ image }: WorkloadImage): boolean => {
    const answer = answers.get(image);
    return answer?.ok === true && !answer.value;
  };
  const missing = imagesOf(spec).filter(isMissing);
  const lost = pinned.filter((one) => isMissing(one) && !missing.some(({ name }) => name === one.name));
  return [
    ...missing.map(({ name, image }) =>
      issueOf(
        'missing-image',
        `The registry lacks the image of ${name}, ${image}, so no new node can start. Push the image again, or deploy one that exists.`,
      ),
    ),
    ...lost.map(({ name, image }) =>
      untriedImageIssue(
        spec,
        `The registry lacks the image of ${name} that has passed the trial, ${printable(image)}, so new nodes run what its tag means now.`,
      ),
    ),
  ];
}

async function missingMachineImage(session: Session, spec: Spec): Promise<Issue[]> {
  const imageId = (await readTemplate(session, spec))?.imageId ?? null;
  if (imageId === null) return [];
  const state = (await readImage(session, imageId))?.state ?? 'deregistered';
  if (state !== 'deregistered' && state !== 'disabled') return [];
  const text = `The AMI ${imageId} is gone or not shared with this account, so no new node can start. Deploy one that exists.`;
  return [issueOf('missing-image', text)];
}
