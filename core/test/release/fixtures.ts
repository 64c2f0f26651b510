import type { ProvenVersion, ReleaseRecord } from '../../release/record.ts';
import { wantedRevision } from '../../spec/revision.ts';
import type { Spec } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { EPOCH_MS, specOf } from '../fixtures.ts';

export const OLD = specOf({ launch: { ...specOf().launch, templateDigest: 'old' } });

/** The next deployment: other workloads, and another launch template if there is a digest. */
export function nextSpec(templateDigest?: string): Spec {
  const workloads = OLD.workloads.map((workload) => ({ ...workload, environment: { VERSION: '2' } }));
  const launch = templateDigest === undefined ? OLD.launch : { ...OLD.launch, templateVersion: 4, templateDigest };
  return { ...OLD, version: 2, workloads, launch };
}

export const versionOf = (spec: Spec): ProvenVersion => ({
  revision: wantedRevision(spec),
  templateId: spec.launch.templateId,
  templateVersion: spec.launch.templateVersion,
  templateDigest: spec.launch.templateDigest ?? null,
  instanceTypes: ['m7g.large', 'm6g.large'],
  workloads: spec.workloads,
  instanceId: 'i-1',
  atMs: wallMs(EPOCH_MS),
});

export const recordOf = (proven: Spec): ReleaseRecord => ({ proven: versionOf(proven), previous: null, trial: null });
