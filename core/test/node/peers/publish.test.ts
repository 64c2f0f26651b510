/** The record that a node publishes about its tasks, and how often it changes. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MAX_CACHED_DATA } from '../../../gossip/member.ts';
import type { Publication } from '../../../node/port.ts';
import { type Host, servingHost } from '../host.ts';

const publication = (change: Partial<Publication> = {}): Publication => ({
  freeMemoryMiB: 1_000,
  freeGpuMemoryMiB: 0,
  cachedData: [],
  work: 0,
  ...change,
});
const publish = (host: Host, change: Partial<Publication> = {}) =>
  host.step({ type: 'publish', ...publication(change) });
/** Increases with each change of the record. */
const updatesOf = (host: Host): number => host.state.gossip.self.incarnation;

describe('the published record of a node', () => {
  it('contains the free memory, rounded down', () => {
    const host = servingHost();
    publish(host, {
      freeMemoryMiB: 1_000,
      freeGpuMemoryMiB: 130.5,
      cachedData: ['a', 'b'],
      work: 7,
    });
    expect(host.state.gossip.self.meta).toMatchObject({
      freeMemoryMiB: 960,
      freeGpuMemoryMiB: 128,
      cachedData: ['a', 'b'],
      newestTaskAt: 7,
    });
  });

  it('does not change when the free memory changes by less than a step', () => {
    const host = servingHost();
    publish(host);
    const before = updatesOf(host);
    for (const freeMemoryMiB of [1_001, 961, 1_020, 960]) publish(host, { freeMemoryMiB });
    host.pass(10_000);
    expect(updatesOf(host)).toBe(before);
  });

  it('changes at most every two seconds, and ends with the latest value', () => {
    const host = servingHost();
    const before = updatesOf(host);
    for (let i = 0; i < 100; i++) {
      publish(host, { freeMemoryMiB: 64 * (i % 7) });
      host.pass(100);
    }
    expect(updatesOf(host) - before).toBeLessThanOrEqual(6);
    host.pass(2_000);
    expect(host.state.gossip.self.meta.freeMemoryMiB).toBe(64);
  });

  it('immediately contains newer tasks and on-demand requests, and never an older task time', () => {
    const host = servingHost();
    publish(host, { freeMemoryMiB: 640 });
    publish(host, { freeMemoryMiB: 128, work: 9 });
    expect(host.state.gossip.self.meta).toMatchObject({ newestTaskAt: 9, freeMemoryMiB: 128 });
    publish(host, { freeMemoryMiB: 128, work: 3, urgentTasks: 1 });
    expect(host.state.gossip.self.meta).toMatchObject({ newestTaskAt: 9, urgentTasks: 1 });
  });

  it('stays within its limits for any report of the host', () => {
    const any = fc.record({
      freeMemoryMiB: fc.double(),
      freeGpuMemoryMiB: fc.double(),
      cachedData: fc.array(fc.string(), { maxLength: 20 }),
      work: fc.double(),
    });
    fc.assert(
      fc.property(any, (publication) => {
        const host = servingHost();
        host.step({ type: 'publish', ...publication });
        const { meta } = host.state.gossip.self;
        expect(meta.cachedData.length).toBeLessThanOrEqual(MAX_CACHED_DATA);
        expect(Number.isSafeInteger(meta.newestTaskAt) && meta.newestTaskAt >= 0).toBe(true);
        expect(meta.freeMemoryMiB).toBeGreaterThanOrEqual(0);
      }),
      { numRuns: 60 },
    );
  });
});
