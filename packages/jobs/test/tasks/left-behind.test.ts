import { expect, it } from 'vitest';
import { droppedArguments } from '../../src/run/dropped-arguments.ts';
import { leftBehindBy, leftBehindText } from '../../src/tasks/download/left-behind.ts';

const SPEC = { checkpoint: { folder: 'ck' }, output: 'out', runPlace: {} };
const [SOME, NONE] = [
  { files: 3, paths: ['a'] },
  { files: 0, paths: [] },
];

function said(attempt: object, lease: object = {}, spec: object = SPEC): string {
  const attempts = [{ checkpoints: {}, ...attempt }];
  const left = leftBehindBy({ state: 'free', checkpoint: { bytes: 1 }, attempts, ...lease } as never, spec as never);
  return left === null ? '' : `${left.mayBeRescued ? 'rescued' : 'gone'}: ${leftBehindText(left)}`;
}

it.each([
  [{ end: 'handed-off', filesAtRisk: SOME }, /^rescued.*an interruption.*"a", 2 more/],
  [{ end: 'lost', filesAtRisk: SOME }, /^gone.*a crash.*"a"/],
  [{ end: 'failed', filesAtRisk: SOME }, /^gone.*a failure.*"a"/],
  [{ end: 'lost', filesAtRisk: NONE }, /^gone: If the task wrote/],
  [{ end: 'interrupted' }, /^gone: If the task wrote/],
  [{ end: 'interrupted', filesAtRisk: NONE }, /^$/],
  [{ end: 'lost', filesAtRisk: SOME, checkpoints: undefined }, /^$/],
  [{ end: 'done', filesAtRisk: SOME }, /^$/],
])('says what %j has left behind', (attempt, text) => expect(said(attempt)).toMatch(text));

it('says nothing of a last failure, an empty checkpoint, or a task of submit', () => {
  expect(said({ end: 'failed', filesAtRisk: SOME }, { state: 'failed' })).toBe('');
  expect(said({ end: 'lost' }, { checkpoint: { bytes: 0 } })).toBe('');
  expect(said({ end: 'lost' }, {}, { checkpoint: SPEC.checkpoint, output: 'out' })).toBe('');
});

it.each([
  ['--lr 0.3 --amp', '--resume', '--lr 0.3 --amp'],
  ['--lr 0.3', '--resume --lr=0.1', ''],
  ['--lr=0.3', '--lr -0.1', ''],
  ['model.depth=3 seed=1', 'seed=2', 'model.depth=3'],
  ['data.csv 10', 'data.csv --resume', '10'],
  ['data.csv', '--resume data.csv', ''],
  ['10', '20', ''],
  ['--tag a --tag b', '--tag b', '--tag a'],
])('finds what a continuation of "%s" with "%s" drops', (before, now, dropped) => {
  const words = (text: string) => `python a.py ${text}`.split(' ');
  expect(droppedArguments(words(before), words(now)).join(' ')).toBe(dropped);
});
