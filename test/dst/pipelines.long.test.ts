/** Tasks that wait for each other, and throttled arrays. The reconciler does not run, unless a test says so. */

import type { StoreCall } from '@synkti/core/cloud/store-calls';
import { progressKey } from '@synkti/core/tasks/gates/progress';
import { BLOCKED, LEASES, OPEN } from '@synkti/core/tasks/queue/keys';
import { DAY_MS } from '@synkti/core/units';
import { describe, expect, it } from 'vitest';
import { type PlayOptions, play } from './story/play.ts';
import type { World } from './world/world.ts';

const CLUSTER = 'cluster nodes=3 tasks=2\naws boot=1s upload=50ms functions=requests\n';
const RECONCILER = 'aws functions=all\n';
const PAIR = `${CLUSTER}5s submit id=a work=20s\n5s submit id=b after=a work=2s\n`;
const DIAMOND = `${CLUSTER}
  5s submit id=a work=100s
  ${['b', 'c', 'd'].map((id) => `5s submit id=${id} after=a work=70s`).join('\n')}
  5s submit id=e after=b,c,d count=3 work=2s
  5s submit id=f after=e work=100ms
  5s submit id=g after=f work=2s\n`;

/** Changes the requests of workers. */
const changing = (change: (call: StoreCall, world: World) => StoreCall): PlayOptions => ({
  tamperWithWorker: (effect, _, world) => [
    effect.type === 'store' ? { ...effect, call: change(effect.call, world) } : effect,
  ],
});
const blind = changing((call) => (call.op === 'list' && call.prefix === BLOCKED ? { ...call, prefix: 'none/' } : call));

describe('a successor', () => {
  it.each([
    ['one node', 'cluster nodes=1 tasks=4'],
    ['idle nodes', 'cluster nodes=5 tasks=1'],
    ['mostly full nodes', 'cluster nodes=10 tasks=1\n5s submit id=busy count=7 work=6m'],
  ])('starts within 10 s with the times of AWS, on %s', async (_, more) => {
    for (let seed = 1; seed <= 5; seed++) {
      const { tasks } = await play(`${DIAMOND}${more}\n5m stop`, { seed });
      const delays = [...tasks.all.values()].flatMap((task) => {
        const ends = tasks.predecessorsOf(task).map(({ doneMs }) => doneMs ?? Number.NaN);
        return ends.length === 0 ? [] : (task.starts[0]?.atMs ?? Number.NaN) - Math.max(...ends);
      });
      expect(delays).toHaveLength(8);
      expect(Math.max(...delays)).toBeLessThan(10_000);
    }
  });

  it('starts whenever its predecessor ends during the submission', async () => {
    const first = `${CLUSTER}cluster nodes=1\n0s submit id=a work=2s\n`;
    const endMs = (await play(first)).tasks.all.get('a')?.doneMs ?? 0;
    for (let atMs = endMs - 600; atMs <= endMs + 100; atMs += 20) {
      await play(`${first}${atMs}ms submit id=b after=a work=2s\n2m expect done = 2\n2m stop`);
    }
  });

  it('is released by the reconciler if no node does it', async () => {
    await play(`${PAIR}${RECONCILER}end expect last-start id=b > 5m\nend expect done = 2`, blind);
  });

  it('is released by nodes alone although S3 loses requests and responses', async () => {
    const more =
      '5s submit id=h after=a count=6 max-running=2 work=2s\n20s weather lost-replies=0.2 lost-calls=0.1 for=15m';
    for (let seed = 1; seed <= 5; seed++) await play(`${DIAMOND}${more}\nend expect done = 15`, { seed });
  });
});

describe('many tasks that wait for one array', () => {
  const fan = (count: number, more = ''): string =>
    `${CLUSTER}5s submit id=a count=${count} work=5s ${more}\n5s submit id=b count=${count} singles after=a work=100ms\n`;

  it('cost writes that grow with their number, and not with its square', async () => {
    const writes = async (count: number): Promise<number> =>
      (await play(`${fan(count)}end expect done = ${2 * count}`)).s3.requests.get('put') ?? 0;
    expect(await writes(32)).toBeLessThan(4 * (await writes(8)));
  });

  it.each([
    ['a retry', `${fan(4, 'fails=1 retries=0')}1m retry`, 8],
    ['a limit', fan(4, 'max-running=2'), 8],
    ['lost requests and responses', `${fan(8)}7s weather lost-replies=0.2 lost-calls=0.1 for=10m`, 16],
    [
      'the cancellation of most',
      `${fan(4, 'max-running=1')}${[0, 1, 2].map((n) => `20s cancel id=b-${n}`).join('\n')}`,
      5,
    ],
  ])('are released by nodes alone despite %s', async (_, story, done) => {
    for (let seed = 1; seed <= 5; seed++) await play(`${story}\nend expect done = ${done}`, { seed });
  });

  it('are released by the reconciler if the progress of the array is lost', async () => {
    const forgetful = changing((call, { s3 }) => {
      if (call.op === 'get') s3.remove('saboteur', progressKey('a'));
      return call;
    });
    await play(
      `${fan(4, 'max-running=1')}${RECONCILER}end expect last-start id=b > 5m\nend expect done = 8`,
      forgetful,
    );
  });

  it('do not count the progress of an earlier array with the same ID', async () => {
    const prepare = (world: World): void => {
      const progress = { format: 1, startedMs: world.context().wallMs - DAY_MS, done: [{ run: 1, indexes: [[0, 3]] }] };
      world.s3.put('earlier', progressKey('a'), JSON.stringify(progress));
    };
    await play(`${fan(4, 'max-running=1')}end expect done = 8`, { prepare });
  });
});

/** Plays PAIR, and then lets the request that created the open object of `b` arrive again. */
async function revive(tamper: (call: StoreCall, world: World) => StoreCall): Promise<World> {
  const puts: StoreCall[] = [];
  const recording = changing((call, world) => {
    if (call.op === 'put' && call.key.startsWith(OPEN)) puts.push(call);
    return tamper(call, world);
  });
  const world = await play(PAIR, recording);
  expect(puts).toHaveLength(1);
  for (const call of puts) world.s3.carryOut('late', call);
  await world.checks.runUntil(world.queue.nowMs + 600_000);
  return world;
}

it('a late releaser does not make an archived task run again, and its object is removed', async () => {
  const { checks, s3 } = await revive((call) => call);
  expect(checks.leases.revivals).toBeGreaterThan(0);
  expect([...s3.under(OPEN), ...s3.under(LEASES)]).toEqual([]);
});

it('a slow task does not hold up a throttled array', async () => {
  const { tasks } = await play(`${CLUSTER}5s submit id=a count=8 max-running=2 work=2s`, {
    tamperWithWorker: (effect) => {
      if (effect.type !== 'run-task' || effect.spec.id !== 'a-0' || effect.spec.work.kind !== 'process')
        return [effect];
      const command = effect.spec.work.command.map((word) => word.replace('2000', '500000'));
      return [{ ...effect, spec: { ...effect.spec, work: { kind: 'process', command } } }];
    },
  });
  const [slow = 0, ...others] = tasks.named('a').map(({ doneMs }) => doneMs ?? Number.NaN);
  expect(Math.max(...others)).toBeLessThan(slow);
});

describe('the checks report', () => {
  const rewriting = (old: string | RegExp, text: string): PlayOptions =>
    changing((call) => (call.op === 'put' ? { ...call, body: call.body.replace(old, text) } : call));

  it('a task that starts early', async () => {
    const story = `${CLUSTER}${RECONCILER}5s submit id=a work=20s\n5s submit id=slow work=15m\n5s submit id=b after=a,slow`;
    const hasty = rewriting(/"awaited":\[.*?\],"blocked"/, '"awaited":[],"blocked"');
    await expect(play(story, hasty)).rejects.toThrow('b starts before slow is done');
  });

  it('a task that is forgotten', () => expect(play(PAIR, blind)).rejects.toThrow('Progress: task b does not start'));

  it('too many tasks at once', async () => {
    const story = `${CLUSTER}5s submit id=a count=9 max-running=2 work=20s`;
    await expect(play(story, rewriting('"maxRunning":2', '"maxRunning":4'))).rejects.toThrow(
      '3 tasks of a run at once',
    );
  });

  it('a task that runs again because its node reads an old version of the gate', async () => {
    let old = '';
    const stale = (call: StoreCall, { s3, checks }: World): StoreCall => {
      if (call.op === 'put' && call.key.startsWith(BLOCKED)) old ||= call.body;
      if (call.op !== 'get' || !call.key.startsWith(BLOCKED) || checks.leases.revivals === 0) return call;
      s3.put('saboteur', 'old', old);
      return { ...call, key: 'old' };
    };
    await expect(revive(stale)).rejects.toThrow('runs b.1, which was archived');
  });
});
