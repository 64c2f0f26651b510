import { failureCause } from '@synkti/jobs/reports';
import { describe, expect, it } from 'vitest';
import type { NodeView } from '../../../../cloud/calls.ts';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import { MAX_LOST, serializeLease, unclaimedLease } from '../../../../tasks/queue/leases.ts';
import type { Attempt, Lease, TaskSpec } from '../../../../tasks/queue/task.ts';
import { freeResources } from '../../../../tasks/worker/resources.ts';
import { wallMs } from '../../../../time.ts';
import { EPOCH, task } from '../bench.ts';
import { Scene } from '../scene.ts';

const CRASH = { lossCause: 'crash' } as const;
const LONE_CRASH = { ...CRASH, isAlone: true } as const;

/** A lease whose last holder is gone. The attempts before that one have been lost. */
function expiring(spec: TaskSpec, history: readonly Partial<Attempt>[]): Lease {
  const attempts = history.map(
    (change, index): Attempt => ({
      fencingToken: index + 1,
      instanceId: `i-lost${index + 1}`,
      instanceType: 'm7g.large',
      zone: 'us-east-1a',
      lifecycle: 'spot',
      startedMs: wallMs(EPOCH),
      endedMs: index + 1 < history.length ? wallMs(EPOCH) : null,
      end: index + 1 < history.length ? 'lost' : null,
      exitCode: null,
      share: 0.1,
      redoneMs: 0,
      ...change,
    }),
  );
  const fencingToken = attempts.length;
  return {
    ...unclaimedLease(spec),
    state: 'held',
    holder: `i-lost${fencingToken}`,
    nonce: 'n',
    fencingToken,
    attempts,
  };
}

/** The node runs the task `a`, and finds the task `b` with this history. */
class Loss extends Scene {
  readonly lost = task('b', { checkpoint: null, memoryMiB: 100 });
  #described = 0;

  /** @param endReason what EC2 says about the last node. Undefined: it does not answer */
  find(history: readonly Partial<Attempt>[], endReason?: string | null): Lease {
    this.submit(this.lost);
    this.s3.put('i-9', leaseKey(this.lost), serializeLease(expiring(this.lost, history)));
    for (let seconds = 0; seconds < 150; seconds++) {
      this.pass(1_000);
      const asked = this.effects('describe-node')[this.#described];
      if (asked === undefined || endReason === undefined) continue;
      this.#described++;
      this.send({ type: 'node-described', instanceId: asked.instanceId, node: { endReason } as NodeView });
    }
    const failed = this.s3.under('tasks/failed/').map((key) => JSON.parse(this.s3.objects.get(key)?.body ?? '').lease);
    return failed[0] ?? JSON.parse(this.s3.objects.get(leaseKey(this.lost))?.body ?? '');
  }

  get started(): string[] {
    return this.effects('run-task').map(({ spec }) => spec.id);
  }
}

const scene = (): Loss => new Loss({ checkpoint: null, memoryMiB: 100 }, undefined, { maxTasks: 4 });

describe('the loss of a node', () => {
  it.each([
    [null, 'crash'],
    ['Client.UserInitiatedShutdown', 'crash'],
    ['Client.InstanceInitiatedShutdown', 'crash'],
    ['Server.InternalError', 'crash'],
    ['Server.SpotInstanceTermination', 'reclaimed'],
    ['Server.SpotInstanceShutdown', 'reclaimed'],
    ['Server.ScheduledStop', 'reclaimed'],
    [undefined, undefined],
  ])('with the reason %s counts as %s', (endReason, lossCause) => {
    const loss = scene();
    const { attempts } = loss.find([{}], endReason);
    expect(attempts.map((attempt) => attempt.lossCause)).toEqual([lossCause, undefined]);
    expect(loss.started).toEqual(['a', 'b']);
    expect(loss.effects('describe-node')).toHaveLength(1);
  });

  it('makes a suspect the second time, which waits for an empty node and then keeps it to itself', () => {
    const loss = scene();
    expect(loss.find([CRASH, {}], null)).toMatchObject({ state: 'free', failures: 0, attempts: [CRASH, CRASH] });
    expect(loss.started).toEqual(['a']);
    loss.exit(0);
    loss.submit(task('later', { submittedMs: wallMs(EPOCH + 100_000), memoryMiB: 100 }));
    loss.pass(200_000);
    expect(loss.started).toEqual(['a', 'b']);
    expect(loss.effects('publish').at(-1)?.freeMemoryMiB).toBe(0);
    expect(loss.bench.state.counters.interrupted).toBe(0);
  });

  it('fails a task that has crashed twice alone, and names those nodes', () => {
    const lease = scene().find([CRASH, CRASH, LONE_CRASH, { isAlone: true }], null);
    expect(lease).toMatchObject({ state: 'failed', failures: 0 });
    expect(lease.tail).toMatch(/failed 4 times without a notice.*i-lost3 and i-lost4 ran no other task/);
    expect(failureCause(lease)).toBe('crashes its node');
  });

  it.each([
    ['a node of an earlier release ran beside others', [CRASH, CRASH, LONE_CRASH, {}], null],
    ['EC2 took back', [CRASH, CRASH, LONE_CRASH, { isAlone: true }], 'Server.SpotInstanceTermination'],
  ] as const)('does not fail a suspect whose execution %s', (_, history, endReason) => {
    expect(scene().find(history, endReason).state).toBe('free');
  });

  it('takes no room while the node records it, also of a task that would not fit', () => {
    const loss = new Loss({ checkpoint: null, memoryMiB: 3_950 }, undefined, { maxTasks: 4 });
    const send = loss.bench.send.bind(loss.bench);
    let leastMiB = Number.POSITIVE_INFINITY;
    loss.bench.send = (event) => {
      send(event);
      leastMiB = Math.min(leastMiB, freeResources(loss.bench.state).memoryMiB);
    };
    const lease = loss.find(Array(MAX_LOST).fill({}));
    expect(lease).toMatchObject({ state: 'failed', tail: expect.stringContaining('20 executions in a row') });
    expect(leastMiB).toBe(50);
  });
});
