/** Writes the submissions of a seed. Like the faults, the options of its tasks are a random subset of all. */
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';

export function taskLines(dice: Dice, { types, hasCriu, stormMs }: Shape): [atMs: number, line: string][] {
  const on = (probability: number): ((share: number) => boolean) => {
    const isOn = dice.chance(probability);
    return (share) => isOn && dice.chance(share);
  };
  const [large, arrays, gates, checkpoints] = [on(0.8), on(0.4), on(0.35), on(0.6)];
  const longIndex = dice.chance(0.2) ? dice.integer(0, 1) : null;
  const [failures, reactions, priorities, estimates] = [on(0.3), on(0.3), on(0.3), on(0.4)];
  const lines: [number, string][] = [];
  const earlier: string[] = [];
  const fans = new Dice(dice.seed, 'fans');
  const data = new Dice(dice.seed, 'data');
  let atMs = 1_000;
  for (let i = 0, total = dice.integer(1, 7); i < total; i++) {
    if (i > 0 && dice.chance(0.6)) atMs += dice.ms(0, (2 * stormMs) / 1_000 / total);
    // One long task is enough to outlast the timeouts of the reconciler, and each of its minutes costs time.
    const isLong = i === longIndex;
    const count = !isLong && arrays(0.5) ? dice.pick(2, 3, 5, 8, 20) : null;
    const isLarge = types === 'mixed' && large(0.5) && (count ?? 0) < 8;
    const isSuspended = hasCriu && types !== 'gpus' && dice.chance(0.5);
    const saves = !isSuspended && checkpoints(0.6);
    const after = earlier.filter(() => gates(0.4));
    const line = words(
      `submit id=t${i}`,
      count !== null && words(`count=${count}`, gates(0.6) && `max-running=${dice.integer(1, 3)}`),
      `work=${isLong ? dice.pick('20m', '75m') : (count ?? 0) > 5 ? dice.pick('100ms', '10s', '30s') : dice.pick('100ms', '10s', '1m', '4m')}`,
      isLarge ? `cpus=${dice.pick(2, 4, 8, 15, 32, 32)}` : dice.chance(0.8) && 'cpus=1',
      isLarge && dice.chance(0.4) ? `memory=${dice.pick(4, 16, 100)}GiB` : dice.chance(0.5) && 'memory=1GiB',
      types === 'gpus' && dice.pick('', 'gpus=1', 'gpus=1', 'gpus=2', 'gpu-memory=4GiB', 'gpu-memory=16GiB'),
      isSuspended && 'suspend',
      saves && `checkpoint=${isLong ? '10m' : dice.pick('20s', '1m', '10m', 'none')}`,
      saves && dice.chance(0.3) && 'notify=none',
      saves && dice.chance(0.4) && `marker=${isLong ? '5m' : dice.pick('6s', '40s')}`,
      saves && reactions(0.7)
        ? words(
            `saves-on=${dice.pick('notification', 'termination', 'nothing')}`,
            dice.chance(0.4) && 'ignores',
            `save=${dice.pick('100ms', '20s', '40s', '200s')} then=${dice.pick('continues', 'exits', 'fails', 'dies')}`,
            `stop-timeout=${dice.pick('5s', '30s', '10m')}`,
          )
        : !isSuspended && dice.chance(0.4) && 'abrupt',
      dice.chance(0.2) && 'output',
      failures(0.4) &&
        `fails=${dice.integer(1, 2)} retries=${dice.integer(0, 2)}${data.chance(0.25) ? ' oversized' : ''}`,
      // An estimate is often wrong.
      estimates(0.7) && `expected=${dice.pick('1s', '10s', '1m', '1h')}`,
      priorities(0.7) && `priority=${dice.integer(0, 9)}`,
      after.length > 0 && `after=${after}`,
      gates(0.2) && 'dies',
    );
    lines.push([atMs, line]);
    // Several gates that wait for one array share its progress.
    if (count !== null && fans.chance(0.4)) {
      const consumers = `submit id=f${i} count=${fans.integer(3, 4)} singles cpus=1 work=100ms after=t${i}`;
      lines.push([atMs + fans.pick(0, fans.ms(0, 120)), words(consumers, fans.chance(0.1) && 'dies')]);
    }
    earlier.push(count !== null && dice.chance(0.3) ? `t${i}-${dice.integer(0, count - 1)}` : `t${i}`);
  }
  // A cluster that is stuck shows it only if it gets more work.
  if (dice.chance(0.5)) lines.push([stormMs + dice.ms(0, 300), 'submit id=last cpus=1 work=10s']);
  return lines;
}
