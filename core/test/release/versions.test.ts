import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { repairFromTag, repairTag } from '../../cloud/repair-tag.ts';
import { fillSlots } from '../../launches/fill.ts';
import { parseRelease, parseReleaseOrNull, releaseState, releaseText, type Trial } from '../../release/record.ts';
import { provenSpec, specToRun } from '../../release/versions.ts';
import { wantedRevision, workloadsDigest } from '../../spec/revision.ts';
import { monoMs, wallMs } from '../../time.ts';
import { ok, play } from '../fallback/play.ts';
import { EPOCH_MS, failure, nodeViewOf, slotLaunchOf } from '../fixtures.ts';
import { nextSpec, OLD, recordOf, versionOf } from './fixtures.ts';

const RECORD = recordOf(OLD);
const NEW = nextSpec('new');

describe('the state of a release', () => {
  const trial: Trial = {
    revision: wantedRevision(NEW),
    specVersion: 2,
    hasFailed: true,
    reason: 'It exits.',
    workload: 'api',
    check: null,
    log: ['no setting'],
    instanceId: 'i-2',
    atMs: wallMs(EPOCH_MS),
  };

  it.each([
    ['a first deployment', OLD, null, 'pending'],
    ['a change that needs no new node', { ...OLD, version: 5, desired: 9 }, RECORD, 'proven'],
    ['a rollback', { ...OLD, version: 3, launch: { ...OLD.launch, templateVersion: 5 } }, RECORD, 'proven'],
    ['a new version', NEW, RECORD, 'pending'],
    ['a version that has failed', NEW, { ...RECORD, trial }, 'failed'],
    ['the same version in a later deployment', { ...NEW, version: 4 }, { ...RECORD, trial }, 'pending'],
  ])('of %s', (_, spec, record, state) => {
    expect(releaseState(spec, record).state).toBe(state);
  });

  it('is read back with the fields of later releases, and a damaged record counts as missing', () => {
    const record = { ...RECORD, trial, later: 1 };
    expect(parseRelease(releaseText(record))).toEqual({ ok: true, value: record });
    expect(parseReleaseOrNull({ text: releaseText(record).replace('"process"', '"rocket"') })).toBeNull();
  });
});

describe('the workloads of a starting agent', () => {
  const sameTemplate = nextSpec();
  const proven = { proven: versionOf(NEW), previous: versionOf(OLD), trial: null };

  it.each([
    ['the former ones without a trial tag', OLD.launch, sameTemplate, RECORD, OLD],
    ['the new ones with it', { ...OLD.launch, trial: workloadsDigest(NEW) }, sameTemplate, RECORD, NEW],
    ['the former ones with the tag of another version', { ...OLD.launch, trial: 'x' }, sameTemplate, RECORD, OLD],
    ['the former ones on the former template, also after the proof', OLD.launch, NEW, proven, OLD],
    ['the new ones on the new template', NEW.launch, NEW, RECORD, NEW],
    ['the new ones without a record', OLD.launch, sameTemplate, null, NEW],
  ])('are %s', (_, node, spec, record, expected) => {
    expect(workloadsDigest(specToRun(node, spec, record))).toBe(workloadsDigest(expected));
  });
});

it('launches the former template with the instance types that fit its image', () => {
  const pools = [{ instanceType: 'm7i.large', zone: 'us-east-1c', subnetId: 'subnet-c' }];
  const { launch } = provenSpec({ ...NEW, launch: { ...NEW.launch, pools } }, RECORD);
  expect(launch).toMatchObject({ templateVersion: 3, templateDigest: 'old' });
  expect(launch.pools.map((pool) => `${pool.instanceType} ${pool.subnetId}`)).toEqual([
    'm7g.large subnet-c',
    'm6g.large subnet-c',
  ]);
});

describe('a function that fills a slot before the proof', () => {
  function launches(ended: readonly NodeView[], rejected: number | null = null): string[] {
    const action = { type: 'fill', slotLaunch: slotLaunchOf(0, 9), kind: 'required' } as const;
    const { calls } = play(fillSlots([action], NEW, { untilMs: monoMs(60_000), configRetryMs: 0 }), (call) => {
      if (call.op === 'readRelease') return ok({ text: releaseText(RECORD) });
      if (call.op === 'findNodes') return ok(ended);
      if (call.op === 'readSlotRecord') return ok(null);
      if (call.op !== 'launch') return ok({ etag: 'e' });
      return call.request.templateVersion === rejected
        ? failure('configuration')
        : ok({ instanceIds: ['i-9'], errors: [] });
    });
    return calls.flatMap((call) => {
      if (call.op !== 'launch') return [];
      return `${call.request.templateVersion}${call.request.tags.some(([key]) => key === 'synkti:trial') ? ' trial' : ''}`;
    });
  }
  const unbooted = (generation: number, trial: string | null = null): NodeView =>
    nodeViewOf(`i-${generation}`, slotLaunchOf(0, generation), {
      state: 'terminated',
      phase: null,
      endReason: 'Client.InstanceInitiatedShutdown',
      trial,
    });

  it('launches the former version', () => expect(launches([])).toEqual(['3']));
  it('does so after nodes of the new version could not boot', () =>
    expect(launches([unbooted(1, 'x'), unbooted(2, 'x')])).toEqual(['3']));
  it('launches the new version if the former cannot boot', () =>
    expect(launches([unbooted(1), unbooted(2)])).toEqual(['4 trial']));
  it('launches the new version if EC2 rejects the former', () => expect(launches([], 3)).toEqual(['3', '4 trial']));
});

it('reads the repair tag that a node writes, and no other text', () => {
  const repair = { action: 'replacing', workload: 'api', restarts: 3, atMs: wallMs(EPOCH_MS) } as const;
  expect(repairFromTag(repairTag(repair))).toEqual(repair);
  expect(repairFromTag('restarted \u001b[2J 1 1')).toBeNull();
});
