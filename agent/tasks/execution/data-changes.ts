/** Gives a resumed task the data in S3 that its checkpoint was made with: see core/tasks/queue/data/data-versions.ts. */

import { createHash } from 'node:crypto';
import { changedInputsText } from '@synkti/core/tasks/queue/checkpoints/ways-on';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import {
  changedDataText,
  compareData,
  type DataVersion,
  type DataVersions,
  dataVersionsKey,
  MAX_NAMED_OBJECTS,
  MAX_VERSIONS_TEXT,
  parseDataVersions,
  writeDataVersions,
} from '@synkti/core/tasks/queue/data/data-versions';
import { manifestKey } from '@synkti/core/tasks/queue/keys';
import { resumePoint } from '@synkti/core/tasks/queue/leases';
import { messageOf } from '@synkti/core/text/error-message';
import { type DataListing, listingDigest } from '../inputs/data.ts';
import type { ExecutionContext } from './execution-options.ts';

/** The task would resume with other inputs than its checkpoint was made with. A retry would find the same ones. */
export class InputsChanged extends Error {}

/** Returns the version of an S3 prefix: a digest of its paths and ETags, with their list if that is short. */
export function describeData(url: string, listed: DataListing['objects']): DataVersion {
  const objects = listed.map(({ path, etag }) => ({ path, etag }));
  const digest = createHash('sha256').update(JSON.stringify(objects)).digest('hex');
  const newestMs = listed.reduce((newest, { modifiedMs }) => Math.max(newest, Math.ceil(modifiedMs)), 0);
  return { url, digest, newestMs, ...(objects.length <= MAX_NAMED_OBJECTS && { objects }) };
}

/**
 * Returns the objects that a resumed task began with, without those that were added since.
 * @throws InputsChanged if one of them was replaced or deleted
 */
export async function asAtCheckpoint(
  options: ExecutionContext,
  url: string,
  listing: DataListing,
  signal: AbortSignal,
): Promise<DataListing> {
  const { spec, restore } = options;
  if (restore === null || spec.suspend === true) return listing;
  const before = (await readCheckpointDataVersions(options, signal))?.data.find((one) => one.url === url);
  if (before === undefined) return listing;
  const refuse = ({ objects }: DataListing): never => {
    throw new InputsChanged(changedInputsText(changedDataText(before, describeData(url, objects)), spec));
  };
  const paths = before.objects && new Set(before.objects.map(({ path }) => path));
  const objects = listing.objects.filter(
    ({ path, modifiedMs }) => paths?.has(path) ?? modifiedMs <= (before.newestMs ?? modifiedMs),
  );
  if (describeData(url, objects).digest !== before.digest) refuse(listing);
  return {
    ...listing,
    objects,
    version: listingDigest(objects),
    listAgain: (next) => listing.listAgain(next).then(refuse),
  };
}

/**
 * Adds notes on how the data has changed since the checkpoint, and stores its versions for the next execution. It never
 * rejects. It skips a task with `suspend`, whose image has its own rule for changed data.
 */
export async function noteDataChanges(
  options: ExecutionContext,
  data: readonly DataVersion[],
  signal: AbortSignal,
): Promise<void> {
  const { spec, fencingToken, uploader, note } = options;
  if (data.length === 0 || spec.checkpoint === null || spec.suspend === true) return;
  try {
    const versions = compareData(await readCheckpointDataVersions(options, signal), data);
    for (const text of versions.changes) note(text);
    await uploader.putJson(dataVersionsKey(manifestKey(spec, fencingToken, 1)), writeDataVersions(versions), signal);
  } catch (error) {
    if (!signal.aborted) note(`The node cannot tell whether the data changes between executions: ${messageOf(error)}.`);
  }
}

/**
 * Returns the versions that are stored with the checkpoint that the execution starts from, or null if there are none.
 */
async function readCheckpointDataVersions(
  options: ExecutionContext,
  signal: AbortSignal,
): Promise<DataVersions | null> {
  const { spec, restore, findRecord, transfer, downloader } = options;
  const source = restore === null ? sourceOf(spec) : null;
  const record = source && (await findRecord?.(source));
  const checkpoint = record ? resumePoint(record.lease, record.spec) : restore;
  if (checkpoint === null || checkpoint.bytes === 0) return null;
  const key = dataVersionsKey(checkpoint.manifest);
  if ((await transfer.list(null, key, null, signal)).objects.length === 0) return null;
  const parsed = parseDataVersions(await downloader.readText(key, MAX_VERSIONS_TEXT, signal));
  if (parsed.ok) return parsed.value;
  throw new Error(parsed.error);
}
