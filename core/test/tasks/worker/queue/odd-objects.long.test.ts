/** Whoever may submit tasks can write any object to the queue. None may end the worker, or keep other tasks from running. */
import { expect, it } from 'vitest';
import { arrayParts } from '../../../../tasks/queue/arrays/arrays.ts';
import { leaseKey, openKey } from '../../../../tasks/queue/keys.ts';
import { task } from '../bench.ts';
import { CHECKPOINT, FULL_SPEC, LEASE } from '../samples.ts';
import { Scene } from '../scene.ts';

const NESTED = `${'['.repeat(30_000)}${']'.repeat(30_000)}`;
const VALUES = [
  NESTED,
  '0',
  '1',
  '999999',
  '1000000000',
  '31622400000',
  '7258118400000',
  'null',
  '""',
  '"x"',
  '[]',
  '{}',
];

/** Returns the texts of an object in which one value, or one unknown field, is replaced. */
function* variantsOf(object: object): Generator<string> {
  const text = JSON.stringify(object).replaceAll(/(?<!"environment":|"secrets":)\{(?=")/g, '{"unknown":0,');
  for (const { index, 0: found } of text.matchAll(/(?<=":)("[^"]*"|[\d.]+|null)/g)) {
    for (const value of VALUES) yield `${text.slice(0, index)}${value}${text.slice(index + found.length)}`;
  }
}

const ODD = { ...FULL_SPEC, id: 'odd', resume: CHECKPOINT };
const [[PART_KEY = '', PART = {}] = []] = arrayParts(ODD, [0, 99_999]);

it.each([
  ['task', openKey(ODD), ODD],
  ['part of an array', PART_KEY, PART],
  ['lease', leaseKey(ODD), { ...LEASE, id: 'odd' }],
])('runs other tasks beside a %s with odd values', (_, key, object) => {
  const variants = [...variantsOf(object)];
  variants.push(' '.repeat(2_000_000), JSON.stringify(object).replace('"run":1', '"run":2'));
  let accepted = 0;
  for (const text of variants) {
    const scene = new Scene({ checkpoint: null });
    if (key === leaseKey(ODD)) scene.submit(ODD);
    scene.s3.put('cli', key, text);
    scene.submit(task('later', { priority: 0 }));
    for (let round = 0; round < 4; round++) {
      scene.pass(130_000);
      for (const { spec, fencingToken } of scene.effects('run-task')) {
        scene.exit(0, { task: `${spec.id}.${spec.run}`, fencingToken });
      }
    }
    const ran = scene.effects('run-task').map(({ spec }) => spec.id);
    expect(ran, text.replace(NESTED, '[[[...]]]').trim()).toContain('later');
    if (ran.some((id) => id.startsWith('odd'))) accepted++;
  }
  expect(accepted).toBeGreaterThan(0);
});
