/** Episodes in which users cancel, fix, repeat, and pause their deployments, each before the last move has taken effect. */
import { words } from '../dice.ts';
import type { Activity, Writer } from '../writer.ts';

const release = (w: Writer): string =>
  words(`deploy web=${w.pick('good', 'good', 'errors')}`, w.chance(0.3) && 'template=good');

function moves(w: Writer): string[] {
  let minutes = 0;
  const later = (least: number, most: number): string => {
    minutes += w.integer(least, most) / 4;
    return w.at(minutes);
  };
  const lines = Array.from({ length: w.integer(3, 6) }, () => {
    if (w.chance(0.15)) return [`${later(2, 20)} scale nodes=0`, `${later(10, 16)} scale nodes=2`];
    const again = `redeploy back=${w.integer(1, 3)}`;
    const others = [
      `pause ${w.lasting(0.5, 3)}`,
      `alarm name=${w.pick('other', 'slow')} ${w.lasting(1, 8)}`,
      'interrupt',
    ];
    return `${later(2, 20)} ${w.pick(release(w), 'rollback', again, ...others)}`;
  });
  return [`${w.at()} ${release(w)}`, ...lines.flat(), `${later(4, 20)} deploy web=good`];
}

export const INCIDENTS: Activity = {
  settings: () => ['cluster nodes=2 boot-timeout=3m bake=3m alarms=errors,other,slow no-repair', 'aws stages=2'],
  phases: ['trial', 'version-proven', 'baking', 'version-failed', 'rollback'],
  stories: 4,
  episodes: {
    'moves overlap': moves,
    'more moves overlap': moves,
    'a hotfix follows a canceled release, which then returns': (w) => [
      'aws boot=60s',
      `${w.at()} deploy web=good`,
      `${w.when('baking')} redeploy`,
      `${w.when('rollback', 85, 110)} deploy web=good`,
      `${w.at(w.integer(12, 17))} redeploy back=2`,
    ],
    'a node is lost while a hotfix waits': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking', 5, 5)} deploy web=good`,
      `${w.when('baking', 5, 5)} pause for=4m`,
      `${w.when('baking', 100, 150)} interrupt`,
    ],
    'the night cuts a bake time': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking', 0, 60)} scale nodes=0`,
      `${w.when('baking', 240, 300)} scale nodes=2`,
    ],
    'a second alarm follows a failure': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking')} alarm name=slow for=1m`,
      `${w.when('version-failed', 10, 40)} alarm name=other ${w.lasting(12, 14)}`,
      `${w.when('rollback', 90, 150)} ${w.pick('redeploy', 'deploy web=good')}`,
    ],
    'a user goes two versions back': (w) => [
      `${w.at()} deploy web=good`,
      `${w.at(w.integer(5, 9))} deploy web=good`,
      `${w.at(15)} redeploy back=2`,
      `${w.at(15.5)} alarm name=other ${w.lasting(2, 4)}`,
    ],
    'a pause follows a failure': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking')} alarm name=other for=30s`,
      `${w.when('version-failed', 0, 0)} pause ${w.lasting(1, 2)}`,
    ],
    'an alarm passes while S3 is down': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking', 0, 10)} outage of=s3 ${w.lasting(2, 2.5)}`,
      `${w.when('baking', 15, 30)} alarm name=other for=1m`,
    ],
    'nobody can read the alarms for most of a bake time': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking')} outage of=cloudwatch ${w.lasting(2, 3)}`,
    ],
    'a scale-in meets a rollback': (w) => [
      `${w.at()} scale nodes=4`,
      `${w.at(2)} deploy web=good`,
      `${w.when('version-proven', 30, 45)} alarm name=other for=1m`,
      `${w.when('rollback', 0, 5)} scale nodes=2`,
    ],
    'a sick node meets a rollback': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('rollback', 0, 0)} when draining +0s sicken slot=0 all for=8m`,
      `${w.when('baking')} alarm name=other for=1m`,
    ],
  },
};
