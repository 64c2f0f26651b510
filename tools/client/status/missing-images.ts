/** Finds the images that running nodes no longer need, but without which no new node can start. */
import { imagesOf } from '../../../core/spec/images.js';
import type { Spec } from '../../../core/spec/spec.js';
import { MINUTE_MS } from '../../../core/units.js';
import type { Session } from '../account/session.js';
import { readContainerImages, readImage, readTemplate } from '../doctor/gather.js';
import { type ClusterView, type Issue, issueOf, LEVELS } from '../view/view.js';

/** Registries limit their requests, so a command that repeats its reads asks only once a minute. */
const lastReads = new WeakMap<Session, { readonly atMs: number; readonly issues: Promise<Issue[]> }>();

/** Only a clear answer counts as missing. `synkti doctor` says why an image could not be checked. */
export async function withMissingImages(session: Session, view: ClusterView): Promise<ClusterView> {
  const { spec, atMs } = view;
  const last = lastReads.get(session);
  const read = last !== undefined && atMs - last.atMs < MINUTE_MS ? last : { atMs, issues: readIssues(session, spec) };
  lastReads.set(session, read);
  const issues = [...view.issues, ...(await read.issues)];
  return { ...view, issues: issues.sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level)) };
}

async function readIssues(session: Session, spec: Spec): Promise<Issue[]> {
  const found = await Promise.allSettled([missingContainerImages(session, spec), missingMachineImage(session, spec)]);
  return found
    .flatMap((one) => (one.status === 'fulfilled' ? one.value : []))
    .map((text) => issueOf('missing-image', text));
}

async function missingContainerImages(session: Session, spec: Spec): Promise<string[]> {
  const answers = await readContainerImages(session, spec);
  return imagesOf(spec).flatMap(({ name, image }) => {
    const answer = answers.get(image);
    return answer?.ok === true && !answer.value
      ? `The registry lacks the image of ${name}, ${image}, so no new node can start. Push the image again, or deploy one that exists.`
      : [];
  });
}

async function missingMachineImage(session: Session, spec: Spec): Promise<string[]> {
  const imageId = (await readTemplate(session, spec))?.imageId ?? null;
  if (imageId === null) return [];
  const state = (await readImage(session, imageId))?.state ?? 'deregistered';
  if (state !== 'deregistered' && state !== 'disabled') return [];
  return [
    `The AMI ${imageId} is gone or not shared with this account, so no new node can start. Deploy one that exists.`,
  ];
}
