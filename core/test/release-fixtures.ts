/** Release records for the tests of their readers. */
import type { ProvenVersion, ReleaseRecord, Trial } from '../release/record.ts';
import { wantedRevision } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import { wallMs } from '../time.ts';
import { EPOCH_MS } from './fixtures.ts';

export const provenOf = (spec: Spec): ProvenVersion => ({
  revision: wantedRevision(spec),
  templateId: spec.launch.templateId,
  templateVersion: spec.launch.templateVersion,
  templateDigest: null,
  instanceTypes: ['m7g.large'],
  workloads: spec.workloads,
  instanceId: 'i-0-1',
  atMs: wallMs(EPOCH_MS),
});

/** By default, the version of the spec has failed. */
export const trialOf = (spec: Spec, change: Partial<Trial> = {}): Trial => ({
  revision: wantedRevision(spec),
  specVersion: spec.version,
  hasFailed: true,
  reason: 'The workload api exited 3 times in a row.',
  workload: 'api',
  check: null,
  log: [],
  instanceId: 'i-0-2',
  atMs: wallMs(EPOCH_MS),
  ...change,
});

export const recordOf = (parts: Partial<ReleaseRecord>): ReleaseRecord => ({
  proven: null,
  previous: null,
  trial: null,
  ...parts,
});
