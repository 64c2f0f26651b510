/** Uploads the objects that describe the states of a save. They come after the contents, so an incomplete checkpoint has none. */
import { FORMAT } from '@synkti/core/formats';
import { detailsKey, writeDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { quietSeq, statesKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { writeManifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { manifestKey } from '@synkti/core/tasks/queue/keys';
import { MAX_MANIFEST_TEXT } from '@synkti/core/tasks/queue/parse';
import { type CheckpointRef, type Run, taskKey } from '@synkti/core/tasks/queue/task';
import type { Uploader } from '../bucket/upload.ts';
import { totalBytes } from '../files/file-info.ts';
import type { StoredState, StoredStates } from './stored-state.ts';

interface ManifestTarget {
  readonly task: Run;
  readonly fencingToken: number;
  readonly uploader: Uploader;
  readonly seq: number;
  readonly signal: AbortSignal;
}

export class ListTooLong extends Error {}

/** Uploads a manifest for each state and, if there are two, the object that pairs them. Returns the newest one. */
export async function uploadManifests(
  states: StoredStates,
  isConfirmed: boolean,
  target: ManifestTarget,
): Promise<CheckpointRef> {
  const quiet = states.quiet && (await uploadManifest(states.quiet, false, { ...target, seq: quietSeq(target.seq) }));
  const newest = await uploadManifest(states.newest, isConfirmed, target);
  if (quiet !== null)
    await target.uploader.putJson(statesKey(newest.manifest), JSON.stringify({ newest, quiet }), target.signal);
  return newest;
}

async function uploadManifest(
  { details, doneMs, ...contents }: StoredState,
  isConfirmed: boolean,
  { task, fencingToken, uploader, seq, signal }: ManifestTarget,
): Promise<CheckpointRef> {
  const writer = { task: taskKey(task), fencingToken, seq };
  const text = writeManifest({ format: FORMAT.chunkedManifest, ...writer, ...contents, isConfirmed });
  const detailsText = writeDetails(details);
  if (Math.max(Buffer.byteLength(text), Buffer.byteLength(detailsText)) > MAX_MANIFEST_TEXT) {
    throw new ListTooLong('the list of files is too long');
  }
  const manifest = manifestKey(task, fencingToken, seq);
  // The details come first, because a restore would go on without them.
  await uploader.putJson(detailsKey(manifest), detailsText, signal);
  await uploader.putJson(manifest, text, signal);
  return { fencingToken, seq, manifest, bytes: totalBytes(contents.files), progress: null, doneMs };
}
