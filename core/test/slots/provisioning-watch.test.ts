import { describe, expect, it } from 'vitest';
import type { InstanceState } from '../../cloud/calls.ts';
import { dueCall, watchLaunched } from '../../slots/provisioning.ts';
import { at, failure, nodeViewOf, policyOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { LAUNCHED, NO_RECORD, nodes, ProvisioningRun, recordAt, WRITTEN } from './provisioning-run.ts';

describe('watching a launched node', () => {
  const watching = (): ProvisioningRun => {
    const run = new ProvisioningRun(
      'required',
      slotLaunchOf(3, 18),
      specOf({ desired: 9, policy: policyOf({ bootTimeoutMs: 100_000 }) }),
    );
    run.next(NO_RECORD);
    run.next(LAUNCHED);
    return run;
  };

  it.each<InstanceState>(['terminated', 'shutting-down', 'stopped', 'stopping'])(
    'continues with the next generation: %s',
    (state) => {
      const run = watching();
      run.next(nodes(nodeViewOf('i-new', slotLaunchOf(3, 18), { state })));
      expect(run.provisioning).toMatchObject({ stage: 'advance', slotLaunch: slotLaunchOf(3, 19, 0), launched: null });
      expect(run.events).toEqual(['launched', 'ended']);
    },
  );

  it('waits while EC2 does not show the node or does not answer', () => {
    const run = watching();
    for (const outcome of [nodes(), failure('throttle'), nodes()]) run.next(outcome);
    expect(run.provisioning).toMatchObject({ stage: 'watch', slotLaunch: slotLaunchOf(3, 18, 0) });
  });

  it('replaces a node that does not join before the boot timeout', () => {
    const run = watching();
    while (run.provisioning.stage === 'watch') run.next(nodes(nodeViewOf('i-new', slotLaunchOf(3, 18))));
    expect(run.now).toBeGreaterThan(100_000);
    expect(run.now).toBeLessThan(130_000);
    expect(run.provisioning.slotLaunch).toEqual(slotLaunchOf(3, 19, 0));
  });

  it('keeps a node that still downloads an image', () => {
    const run = watching();
    const lastMs = 400_000;
    while (run.provisioning.stage === 'watch') {
      const atMs = at(Math.min(run.now, lastMs)).wallMs;
      run.next(nodes(nodeViewOf('i-new', slotLaunchOf(3, 18), { progress: { atMs, writtenMiB: 1 } })));
    }
    expect(run.now).toBeGreaterThan(lastMs + 100_000);
    expect(run.now).toBeLessThan(lastMs + 130_000);
  });

  it('ends without a replacement when the node serves but is unreachable', () => {
    const run = watching();
    const unreachable = nodes(nodeViewOf('i-new', slotLaunchOf(3, 18), { phase: 'serving' }));
    while (run.provisioning.stage === 'watch') run.next(unreachable);
    expect(run.now).toBeGreaterThan(100_000);
    expect(run.provisioning).toMatchObject({ stage: 'over', slotLaunch: slotLaunchOf(3, 18, 0) });
    expect(run.events).toEqual(['launched']);
  });

  it('watches a newer node in the same slot instead', () => {
    const run = watching();
    run.next(
      nodes(nodeViewOf('i-new', slotLaunchOf(3, 18), { state: 'terminated' }), nodeViewOf('i-8', slotLaunchOf(3, 19))),
    );
    expect(run.provisioning).toMatchObject({
      stage: 'watch',
      slotLaunch: slotLaunchOf(3, 19),
      launched: { instanceId: 'i-8' },
    });
  });

  it('does not launch when another caller already launched the node', () => {
    const run = new ProvisioningRun();
    run.provisioning = watchLaunched(slotLaunchOf(3, 18), 'i-9', at(0));
    expect(run.next(nodes(nodeViewOf('i-9', slotLaunchOf(3, 18)))).op).toBe('findNodes');
    run.next(nodes(nodeViewOf('i-9', slotLaunchOf(3, 18), { state: 'terminated' })));
    expect(run.provisioning.slotLaunch).toEqual(slotLaunchOf(3, 19));
  });
});

describe('best-effort provisioning', () => {
  it.each(['capacity', 'quota', 'configuration', 'not-found'] as const)(
    'stops after %s, and removes its claim',
    (kind) => {
      const run = new ProvisioningRun('best-effort');
      run.next(NO_RECORD);
      run.next(failure(kind));
      expect(run.events).toEqual(['given-up']);
      const released = run.step(WRITTEN);
      expect(released).toMatchObject({ op: 'writeSlotRecord' });
      expect(released).not.toHaveProperty('claim');
      expect(run.provisioning.stage).toBe('over');
      expect(dueCall(run.provisioning, run.spec, at(1e12))).toBeNull();
    },
  );

  it('continues with the next attempt if the node is interrupted meanwhile', () => {
    const run = new ProvisioningRun('best-effort');
    run.next(NO_RECORD);
    const first = run.token(failure('capacity'));
    run.provisioning = { ...run.provisioning, kind: 'required' };
    run.step(WRITTEN);
    run.next(recordAt(run.provisioning.slotLaunch));
    expect(run.token(LAUNCHED)).not.toBe(first);
  });

  it('retries after a lost reply, because the standby node may exist', () => {
    const run = new ProvisioningRun('best-effort');
    run.next(NO_RECORD);
    const first = run.token(failure('unknown'));
    run.next(NO_RECORD);
    expect(run.token(LAUNCHED)).toBe(first);
  });

  it('does not launch another standby node after the first one ends', () => {
    const run = new ProvisioningRun('best-effort');
    run.next(NO_RECORD);
    run.next(LAUNCHED);
    run.next(nodes(nodeViewOf('i-new', slotLaunchOf(3, 18), { state: 'terminated' })));
    expect(run.provisioning.stage).toBe('over');
    expect(run.events).toEqual(['launched', 'given-up']);
  });
});
