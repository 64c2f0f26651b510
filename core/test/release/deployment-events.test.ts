import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { type DeploymentFacts, followDeployment, type WatchedDeployment } from '../../release/deployment-events.ts';
import type { ReleaseRecord } from '../../release/record.ts';
import { wantedRevision, workloadsDigest } from '../../spec/revision.ts';
import type { Spec } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { node } from '../fallback/scene.ts';
import { EPOCH_MS } from '../fixtures.ts';
import { nextSpec, OLD, recordOf, versionOf } from './fixtures.ts';

const minute = (count: number) => wallMs(EPOCH_MS + count * 60_000);
const V1: Spec = { ...OLD, changedMs: minute(-5) };
const V2: Spec = { ...nextSpec(), changedMs: minute(10) };
const RESTORED: Spec = { ...V1, version: 3, changedMs: minute(20) };
const PROVEN_V2: ReleaseRecord = {
  proven: { ...versionOf(V2), atMs: minute(12) },
  previous: versionOf(V1),
  trial: null,
};
const FAILED_V2: ReleaseRecord = {
  ...recordOf(V1),
  trial: {
    revision: wantedRevision(V2),
    specVersion: 2,
    hasFailed: true,
    atMs: minute(12),
    reason: 'It exited.',
    workload: 'web',
    check: null,
    log: ['a secret'],
    instanceId: null,
  },
};

const nodesOf = (...specs: readonly Spec[]): NodeView[] =>
  specs.map((spec, slot) => {
    const { templateVersion, templateDigest = null } = spec.launch;
    return node(slot, 1, { templateVersion, templateDigest, workloads: workloadsDigest(spec) });
  });

/** Returns a function for the next look at a cluster that runs the first version. */
function watcher() {
  let known: WatchedDeployment | null = null;
  const look = (change: Partial<DeploymentFacts>) => {
    const facts = { spec: V1, nodes: nodesOf(V1, V1), record: recordOf(V1), wallMs: minute(15), stack: null };
    const { deployment, events } = followDeployment(known, { ...facts, ...change });
    known = deployment;
    return events.map(({ name, detail }): Record<string, unknown> => ({ name, ...detail }));
  };
  expect(look({ wallMs: minute(75) })).toEqual([]);
  return look;
}

const named = (spec: Spec) => ({ workloads: workloadsDigest(spec) });

describe('the events of a deployment', () => {
  it('report a first one whose state was never stored, but not the lost state of a later one', () => {
    const facts = { spec: V1, nodes: nodesOf(V1), record: recordOf(V1), wallMs: minute(15), stack: null };
    expect(followDeployment(null, facts).events.at(-1)?.name).toBe('DeploymentCompleted');
    expect(followDeployment(null, { ...facts, spec: { ...V1, version: 2 } }).events).toEqual([]);
  });

  it('report its start, and its end once the last node has the version', () => {
    const look = watcher();
    expect(look({ spec: V2 })).toMatchObject([
      { name: 'DeploymentStarted', deployedVersion: named(V2), previousVersion: named(V1), isRollback: false },
    ]);
    expect(look({ spec: V2, record: PROVEN_V2, nodes: nodesOf(V2, V1) })).toEqual([]);
    const done = { spec: V2, record: PROVEN_V2, nodes: nodesOf(V2, V2) };
    expect(look(done)).toMatchObject([{ name: 'DeploymentCompleted', isTested: true }]);
    expect(look(done)).toEqual([]);
  });

  it.each([
    [
      [V2, V2],
      ['DeploymentCompleted', 'DeploymentStarted'],
    ],
    [[V2, V1], ['DeploymentStarted']],
  ])('complete an overtaken one only if all nodes had its version (%#)', (specs, names) => {
    const look = watcher();
    look({ spec: V2 });
    const spec = { ...nextSpec('newer'), changedMs: minute(14) };
    expect(look({ spec, record: PROVEN_V2, nodes: nodesOf(...specs) }).map(({ name }) => name)).toEqual(names);
  });

  it('say that older nodes keep their machine image', () => {
    const withImage = (templateVersion: number, image: string): Spec => ({
      ...V2,
      launch: { ...V2.launch, templateVersion, templateDigest: `same-ami-${image}` },
    });
    const [former, spec] = [withImage(4, 'a'), withImage(5, 'b')];
    const record = { ...PROVEN_V2, proven: { ...versionOf(spec), atMs: minute(12) } };
    const reasonWith = (...specs: Spec[]) => watcher()({ spec, record, nodes: nodesOf(...specs) }).at(-1)?.reason;
    expect(reasonWith(spec, former)).toMatch(/^Older nodes keep their machine image/);
    expect(reasonWith(spec, spec)).toBe('All nodes run it.');
  });

  it('leave a failure to the stack that waits, and contain no log', () => {
    const look = watcher();
    look({ spec: V2, stack: { awaitedUntilMs: minute(30) } });
    expect(look({ spec: V2, record: FAILED_V2 })).toEqual([]);
    const events = look({ spec: V2, record: FAILED_V2, stack: { failure: 'No node.', rollsBack: true } });
    expect(events).toMatchObject([
      { name: 'DeploymentFailed', reason: 'It exited.', rollbackTo: named(V1), isRollingBack: true },
    ]);
    expect(JSON.stringify(events)).not.toContain('secret');
  });

  it('report the failure anyway if the stack has stopped waiting without a word', () => {
    const look = watcher();
    look({ spec: V2, stack: { awaitedUntilMs: minute(14) } });
    expect(look({ spec: V2, record: FAILED_V2 })).toMatchObject([{ name: 'DeploymentFailed', isRollingBack: false }]);
  });

  it('report a new attempt at a version that has failed', () => {
    const look = watcher();
    look({ spec: V2 });
    expect(look({ spec: V2, record: FAILED_V2 })).toMatchObject([{ name: 'DeploymentFailed' }]);
    const again = { ...V2, version: 3, changedMs: minute(14) };
    expect(look({ spec: again, record: FAILED_V2 })).toMatchObject([{ name: 'DeploymentStarted' }]);
  });

  it('do not take scaling for a deployment', () => {
    const scaled = { ...V1, version: 2, desired: V1.desired + 1, changedMs: minute(14) };
    expect(watcher()({ spec: scaled })).toEqual([]);
  });

  it('count a canceled one as failed, and its rollback as a deployment', () => {
    const look = watcher();
    look({ spec: V2 });
    expect(look({ spec: RESTORED })).toMatchObject([
      { name: 'DeploymentFailed', deployedVersion: named(V2), rollbackTo: named(V1) },
      { name: 'DeploymentStarted', isRollback: true },
      { name: 'DeploymentCompleted', isRollback: true },
    ]);
  });

  it('complete one that had reached all nodes when the next one came', () => {
    const look = watcher();
    look({ spec: V2 });
    const third = { ...nextSpec('third'), version: 3, changedMs: minute(20) };
    expect(look({ spec: third, record: PROVEN_V2, nodes: nodesOf(V2, V2) })).toMatchObject([
      { name: 'DeploymentCompleted', deployedVersion: named(V2) },
      { name: 'DeploymentStarted', isRollback: false },
    ]);
  });

  it('do not take a spec that was read before it for a rollback', () => {
    const look = watcher();
    look({ spec: V2 });
    expect(look({ spec: V1 })).toEqual([]);
  });

  it('do not blame it if a version that has worked fails after a start from zero', () => {
    const look = watcher();
    const done = { spec: V2, record: PROVEN_V2, nodes: nodesOf(V2, V2) };
    look(done);
    expect(look({ ...done, record: { ...FAILED_V2, proven: null, forgotten: wantedRevision(V2) } })).toEqual([]);
  });
});
