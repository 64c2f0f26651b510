import { describe, expect, it } from 'vitest';
import { FIRST_PAUSE_MS } from '../../backoff.ts';
import type { Outcome } from '../../cloud/calls.ts';
import { attemptCapacityType } from '../../slots/launch.ts';
import { DENIED_RECORD_TIMEOUT_MS, dueCall, RECORD_TIMEOUT_MS } from '../../slots/provisioning.ts';
import { SEARCH_TIMEOUT_MS } from '../../slots/provisioning-state.ts';
import { at, failure, nodeViewOf, slotLaunchOf } from '../fixtures.ts';
import { LAUNCHED, NO_RECORD, nodes, ProvisioningRun, poolErrors, recordAt, WRITTEN } from './provisioning-run.ts';

describe('provisioning', () => {
  it('reads the slot record, launches, and then watches the node', () => {
    const run = new ProvisioningRun();
    expect(run.next(NO_RECORD)).toMatchObject({ op: 'readSlotRecord', slot: 3 });
    expect(run.next(LAUNCHED)).toMatchObject({
      op: 'launch',
      request: { slotLaunch: slotLaunchOf(3, 18), capacityType: 'spot' },
    });
    expect(run.provisioning).toMatchObject({ stage: 'watch', launched: { instanceId: 'i-new' } });
    expect(run.next(nodes(nodeViewOf('i-new', slotLaunchOf(3, 18))))).toMatchObject({ op: 'findNodes', slot: 3 });
    expect(run.provisioning.stage).toBe('watch');
    expect(run.events).toEqual(['launched']);
  });

  it('makes no call while another is open or before the next one is due', () => {
    const run = new ProvisioningRun();
    expect(dueCall({ ...run.provisioning, isCallOpen: true }, run.spec, at(1e12))).toBeNull();
    run.next(NO_RECORD);
    run.next(failure('throttle'));
    expect(dueCall(run.provisioning, run.spec, at(run.provisioning.dueMs - 1))).toBeNull();
    expect(dueCall(run.provisioning, run.spec, at(run.provisioning.dueMs))).not.toBeNull();
  });

  it.each(['read', 'write'] as const)('launches without a claim when a %s of the slot record keeps failing', (how) => {
    const run = new ProvisioningRun();
    while (run.provisioning.stage !== 'launch') {
      const isRead = run.provisioning.stage === 'slot-record';
      run.step(isRead === (how === 'read') ? failure('unknown') : isRead ? NO_RECORD : WRITTEN);
    }
    expect(run.now).toBeGreaterThanOrEqual(RECORD_TIMEOUT_MS);
    expect(run.now).toBeLessThan(RECORD_TIMEOUT_MS + 2_000);
    expect(run.step(LAUNCHED).op).toBe('launch');
  });

  it.each([
    ['counts a denied spot launch toward the fallback', 1],
    ['repeats a denied on-demand launch', 2],
  ])('%s if other pools lack capacity', (_, attempt) => {
    const run = new ProvisioningRun('required', { ...slotLaunchOf(3, 18), attempt });
    const pool = { message: '', instanceType: null, zone: null };
    const errors = [
      { ...pool, kind: 'capacity', code: 'InsufficientInstanceCapacity' },
      { ...pool, kind: 'configuration', code: 'UnauthorizedOperation' },
    ];
    run.next(NO_RECORD);
    run.next({ ok: true, value: { instanceIds: [], errors } } as Outcome);
    expect(attemptCapacityType(run.provisioning.slotLaunch.attempt, run.spec.launch.onDemandAfter)).toBe('on-demand');
  });

  it('waits longer for the slot record after a denied launch, and then launches without a claim', () => {
    const run = new ProvisioningRun();
    run.next(NO_RECORD);
    run.next(failure('configuration', 'UnauthorizedOperation'));
    run.step(failure('unknown'));
    const outageMs = run.provisioning.dueMs;
    while (run.provisioning.stage !== 'launch') run.step(failure('unknown'));
    expect(run.now - outageMs).toBeGreaterThanOrEqual(DENIED_RECORD_TIMEOUT_MS);
    expect(run.now - outageMs).toBeLessThan(DENIED_RECORD_TIMEOUT_MS + 2_000);
  });
});

describe('provisioning after an uncertain launch', () => {
  it.each(['unknown', 'throttle', 'conflict'] as const)(
    'reads the slot record and retries with the same token: %s',
    (kind) => {
      const run = new ProvisioningRun();
      run.next(NO_RECORD);
      const first = run.token(failure(kind));
      expect(run.events).toEqual(['no-answer']);
      expect(run.provisioning.dueMs).toBeGreaterThan(run.now);
      expect(run.next(NO_RECORD).op).toBe('readSlotRecord');
      expect(run.token(LAUNCHED)).toBe(first);
    },
  );

  it('keeps the token and increases the pauses up to the limit after 100 lost replies', () => {
    const run = new ProvisioningRun();
    const tokens = new Set<string>();
    let longest = 0;
    for (let i = 0; i < 100; i++) {
      run.next(NO_RECORD);
      tokens.add(run.token(failure('unknown')));
      longest = Math.max(longest, run.provisioning.dueMs - run.now);
    }
    expect(tokens.size).toBe(1);
    expect(longest).toBeGreaterThan(60_000);
    expect(longest).toBeLessThanOrEqual(120_000);
  });

  it.each(['configuration', 'not-found'] as const)(
    'retries with the same token and reports that an operator must act: %s',
    (kind) => {
      const run = new ProvisioningRun();
      run.next(NO_RECORD);
      const first = run.token(failure(kind));
      expect(run.events).toEqual(['operator-action-required']);
      expect(run.next(WRITTEN)).not.toHaveProperty('claim');
      expect(run.provisioning.lastError?.kind).toBe(kind);
      expect(run.provisioning.dueMs - run.now).toBeGreaterThanOrEqual(2_500);
      run.next(NO_RECORD);
      expect(run.token(LAUNCHED)).toBe(first);
    },
  );
});

describe('provisioning when nothing was launched', () => {
  const refusals: readonly (readonly [string, Outcome, number])[] = [
    ['a thrown capacity error', failure('capacity'), 1],
    ['capacity errors of the pools', poolErrors('capacity', 'capacity'), 1],
    ['a thrown quota error', failure('quota'), 2],
    ['quota errors of every pool', poolErrors('quota', 'quota'), 2],
    ['quota of one pool, capacity of another', poolErrors('quota', 'capacity'), 1],
    ['quota of one pool, a wrong type in another', poolErrors('configuration', 'quota'), 2],
    ['capacity of one pool, a wrong type in another', poolErrors('configuration', 'capacity'), 1],
  ];

  it.each(refusals)('writes the slot record, then makes the next attempt after a pause: %s', (_, refusal, attempt) => {
    const run = new ProvisioningRun();
    run.next(recordAt(slotLaunchOf(3, 18, 0)));
    const first = run.token(refusal);
    expect(run.next(WRITTEN)).toMatchObject({
      op: 'writeSlotRecord',
      slot: 3,
      slotLaunch: slotLaunchOf(3, 18, attempt),
      etag: 'e2',
    });
    expect(run.provisioning.dueMs).toBeGreaterThan(run.now);
    expect(run.next(recordAt(slotLaunchOf(3, 18, attempt), 'e2')).op).toBe('readSlotRecord');
    const second = run.next(LAUNCHED);
    expect(second).toMatchObject({ op: 'launch', request: { slotLaunch: slotLaunchOf(3, 18, attempt) } });
    expect(second.op === 'launch' && second.request.token).not.toBe(first);
    expect(run.events).toEqual(['nothing-launched', 'launched']);
  });

  it('pauses for its own failures, not for those of other callers', () => {
    const run = new ProvisioningRun();
    run.next(recordAt(slotLaunchOf(3, 18, 19)));
    run.next(failure('capacity'));
    run.next(WRITTEN);
    expect(run.provisioning.dueMs - run.now).toBeLessThanOrEqual(FIRST_PAUSE_MS);
  });

  it('accepts an instance even if other pools returned errors', () => {
    const run = new ProvisioningRun();
    run.next(NO_RECORD);
    run.next({ ok: true, value: { instanceIds: ['i-new'], errors: [] } });
    expect(run.provisioning.launched?.instanceId).toBe('i-new');
  });

  it('tries spot, spot, on-demand, spot', () => {
    const run = new ProvisioningRun();
    const capacityTypes: string[] = [];
    for (let i = 0; i < 4; i++) {
      run.next(NO_RECORD);
      const call = run.next(failure('capacity'));
      if (call.op === 'launch') capacityTypes.push(call.request.capacityType);
      run.next(WRITTEN);
    }
    expect(capacityTypes).toEqual(['spot', 'spot', 'on-demand', 'spot']);
  });

  it.each(['conflict', 'unknown', 'throttle', 'configuration'] as const)(
    'continues when the slot record cannot be written (%s)',
    (kind) => {
      const run = new ProvisioningRun();
      run.next(NO_RECORD);
      run.next(failure('capacity'));
      run.next(failure(kind));
      run.next(NO_RECORD);
      expect(run.next(LAUNCHED)).toMatchObject({ op: 'launch', request: { slotLaunch: slotLaunchOf(3, 18, 1) } });
    },
  );
});

describe('a slot record', () => {
  it('is adopted when it has a later generation or launch attempt', () => {
    for (const ahead of [slotLaunchOf(3, 18, 7), slotLaunchOf(3, 25, 0)]) {
      const run = new ProvisioningRun();
      run.next(recordAt(ahead));
      expect(run.next(LAUNCHED)).toMatchObject({ op: 'launch', request: { slotLaunch: ahead } });
    }
  });

  it('is ignored when it is older or equal', () => {
    for (const behind of [slotLaunchOf(3, 17, 99), slotLaunchOf(3, 18, 0)]) {
      const run = new ProvisioningRun();
      run.next(recordAt(behind));
      expect(run.next(LAUNCHED)).toMatchObject({ op: 'launch', request: { slotLaunch: slotLaunchOf(3, 18, 0) } });
    }
  });

  it('is created only if there was none, and otherwise replaced conditionally', () => {
    const run = new ProvisioningRun();
    run.step(NO_RECORD);
    expect(run.step(WRITTEN)).toMatchObject({
      op: 'writeSlotRecord',
      etag: null,
      claim: { by: run.provisioning.claimant },
    });
    run.step(failure('capacity'));
    expect(run.step(WRITTEN)).toMatchObject({ op: 'writeSlotRecord', etag: 'e2' });
    run.step(recordAt(slotLaunchOf(3, 18, 1), 'e3'));
    expect(run.step(WRITTEN)).toMatchObject({ op: 'writeSlotRecord', etag: 'e3', slotLaunch: slotLaunchOf(3, 18, 1) });
    run.step(LAUNCHED);
    expect(run.step(WRITTEN)).toMatchObject({ op: 'writeSlotRecord', etag: 'e2', launched: { instanceId: 'i-new' } });
  });
});

describe('provisioning after a mismatch', () => {
  const mismatched = (): ProvisioningRun => {
    const run = new ProvisioningRun();
    run.next(NO_RECORD);
    run.next(failure('mismatch'));
    return run;
  };

  it('finds the node by its tags and watches it', () => {
    const run = mismatched();
    expect(run.provisioning.dueMs).toBe(run.now);
    const call = run.next(nodes(nodeViewOf('i-7', slotLaunchOf(3, 18), { state: 'pending' })));
    expect(call).toMatchObject({ op: 'findNodes', cluster: 'web', clusterUid: 'e1', slot: 3 });
    expect(run.provisioning).toMatchObject({ stage: 'watch', launched: { instanceId: 'i-7' } });
    expect(run.events).toEqual(['launched']);
  });

  it('ignores an older node, a node in another slot, and a node without slot tags', () => {
    const run = mismatched();
    run.next(
      nodes(nodeViewOf('i-1', slotLaunchOf(3, 17)), nodeViewOf('i-2', slotLaunchOf(2, 18)), nodeViewOf('i-3', null)),
    );
    expect(run.provisioning).toMatchObject({ stage: 'slot-record', launched: null });
  });

  it('continues with the next generation when the node has ended', () => {
    const run = mismatched();
    run.next(nodes(nodeViewOf('i-7', slotLaunchOf(3, 18), { state: 'terminated' })));
    expect(run.provisioning.slotLaunch).toEqual(slotLaunchOf(3, 19));
    expect(run.events).toEqual(['ended']);
    expect(run.next(WRITTEN)).toMatchObject({ op: 'writeSlotRecord', slotLaunch: slotLaunchOf(3, 19) });
  });

  it('checks the record and searches again until the timeout, without using the token again', () => {
    const run = mismatched();
    const since = run.now;
    while (run.provisioning.searchingSinceMs !== null) {
      expect(run.provisioning.slotLaunch).toEqual(slotLaunchOf(3, 18, 0));
      run.next(run.provisioning.stage === 'search' ? nodes() : NO_RECORD);
      expect(run.calls.filter((call) => call.op === 'launch').length).toBe(1);
    }
    expect(run.now - since).toBeGreaterThanOrEqual(SEARCH_TIMEOUT_MS);
    expect(run.now - since).toBeLessThan(SEARCH_TIMEOUT_MS + 10_000);
    expect(run.provisioning).toMatchObject({ stage: 'advance', slotLaunch: { generation: 19, attempt: 0 } });
    expect(run.events).toEqual(['nothing-launched']);
  });

  it('keeps searching while the search fails', () => {
    const run = mismatched();
    for (let i = 0; i < 200; i++) run.next(run.provisioning.stage === 'search' ? failure('throttle') : NO_RECORD);
    expect(run.provisioning.slotLaunch).toEqual(slotLaunchOf(3, 18, 0));
    expect(run.now).toBeGreaterThan(SEARCH_TIMEOUT_MS);
  });

  it('follows the slot record of the caller that launched', () => {
    const run = mismatched();
    run.next(nodes());
    run.next(recordAt(slotLaunchOf(3, 18, 1)));
    expect(run.next(LAUNCHED)).toMatchObject({ op: 'launch', request: { slotLaunch: slotLaunchOf(3, 18, 1) } });
  });
});

describe('provisioning after an empty answer', () => {
  it('searches by tag, and then makes the next launch attempt', () => {
    const run = new ProvisioningRun();
    run.next(NO_RECORD);
    run.next(poolErrors());
    expect(run.next(nodes())).toMatchObject({ op: 'findNodes', slot: 3 });
    run.next(NO_RECORD);
    run.next(nodes(nodeViewOf('i-7', slotLaunchOf(3, 18))));
    expect(run.provisioning).toMatchObject({ stage: 'watch', launched: { instanceId: 'i-7' } });
    expect(run.calls.filter(({ op }) => op === 'launch')).toHaveLength(1);
  });
});

describe('provisioning after a 200 with a configuration error', () => {
  it.each(['configuration', 'not-found'] as const)('pauses and keeps the capacity type: %s', (kind) => {
    const run = new ProvisioningRun();
    const launches = Array.from({ length: 8 }, () => {
      run.next(NO_RECORD);
      const launch = run.next(poolErrors(kind, kind));
      run.next(WRITTEN);
      expect(run.provisioning.dueMs - run.now).toBeGreaterThanOrEqual(2_500);
      return launch.op === 'launch' ? launch.request : null;
    });
    expect(new Set(launches.map((request) => request?.capacityType))).toEqual(new Set(['spot']));
    // EC2 may repeat the answer of a token for a day.
    expect(new Set(launches.map((request) => request?.token)).size).toBe(8);
    expect(new Set(run.events)).toEqual(new Set(['operator-action-required']));
  });

  it('stops for a standby node', () => {
    const run = new ProvisioningRun('best-effort');
    run.next(NO_RECORD);
    run.next(poolErrors('configuration'));
    expect(run.events).toEqual(['given-up']);
  });
});

describe('provisioning when the instance of a token has ended', () => {
  it('writes the slot record and continues with the next generation', () => {
    const run = new ProvisioningRun();
    run.next(NO_RECORD);
    run.next(failure('ended'));
    expect(run.events).toEqual(['ended']);
    expect(run.next(WRITTEN)).toMatchObject({ op: 'writeSlotRecord', slotLaunch: slotLaunchOf(3, 19, 0) });
    run.next(recordAt(slotLaunchOf(3, 19)));
    expect(run.next(LAUNCHED)).toMatchObject({ op: 'launch', request: { slotLaunch: slotLaunchOf(3, 19, 0) } });
  });
});
