import { it } from 'vitest';
import { play } from './story/play.ts';

it('100 nodes update and roll back within 15 minutes each', async () => {
  await play(`
    cluster defaults=off nodes=100 surge=25
    aws boot=75s
    3m deploy web=good
    3m..33m/5s expect nodes <= 125
    18m expect outdated = 0
    18m rollback
    33m expect outdated = 0
    33m expect launches = 300
    33m expect surge = 25
    33m expect outage = 0
    33m expect imbalance <= 1
    33m stop
  `);
});
