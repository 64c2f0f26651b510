/** Parses the task queue's objects in the bucket, whose formats task.ts defines. An error is one sentence. */

import type { Result } from '../../result.ts';
import { Problem } from '../../spec/field.ts';
import { withExtras } from '../../stored/tasks/repeated-key.ts';
import { type Manifest, manifest } from './checkpoints/manifest.ts';
import { readBounded } from './fields.ts';
import { type Lease, lease, recordedTaskSpec, type TaskRecord, type TaskSpec, taskSpec } from './task.ts';

// These are maximum lengths in characters. They allow for JSON escapes, which turn one byte of output into up to six.
export const MAX_SPEC_TEXT = 131_072;
const MAX_LEASE_TEXT = 131_072;
export const MAX_RECORD_TEXT = MAX_SPEC_TEXT + MAX_LEASE_TEXT;
export const MAX_MANIFEST_TEXT = 67_108_864;

export const parseTaskSpec = (text: string): Result<TaskSpec> => readBounded('task', text, MAX_SPEC_TEXT, taskSpec);

export const parseLease = (text: string): Result<Lease> =>
  readBounded('lease', text, MAX_LEASE_TEXT, (field) => withExtras(lease(field), text));

export const parseManifest = (text: string): Result<Manifest> =>
  readBounded('manifest', text, MAX_MANIFEST_TEXT, (field) => manifest(field, text));

/** Parses a line of a journal, or the object of a failed task. */
export const parseRecordLine = (text: string): Result<TaskRecord> =>
  readBounded('record', text, MAX_RECORD_TEXT, (field) => {
    const record = { spec: recordedTaskSpec(field.at('spec')), lease: withExtras(lease(field.at('lease')), text) };
    if (record.spec.id !== record.lease.id || record.spec.run !== record.lease.run) {
      throw new Problem(`${field.name}: the task and the lease do not belong together.`);
    }
    return record;
  });
