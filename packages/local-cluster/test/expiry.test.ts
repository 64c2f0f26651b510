import { madeUpId } from '@synkti/aws/tasks/ids';
import { DAY_MS } from '@synkti/core/units';
import { AwsError } from '@synkti/emulator/parts';
import { expect, it } from 'vitest';
import { expireObjects } from '../src/expiry.ts';

type Objects = Record<string, readonly [days: number, text?: string]>;

const [archive, listing, piece] = ['a', 'b', 'c'].map((digit) => digit.repeat(64));
const UPLOADS = [`${archive}.zip`, `${listing}.json`, `pieces/${piece}`].map((name) => `tasks/workdirs/${name}`);
const task = (id: string, name = 'data'): string =>
  JSON.stringify({ spec: { id, workdir: { sha256: archive }, data: [`s3://local..data/${listing}/0/${name}`] } });

async function expired(given: Objects, onRead = (_: Objects): void => {}): Promise<string[]> {
  const all: Objects = {
    ...Object.fromEntries(UPLOADS.map((key) => [key, [200, `["${piece}"]`]])),
    'tasks/outputs/t.1/1/model': [999],
    'tasks/workdirs/sources/t/t/t-v2': [999],
    ...given,
  };
  const removed: string[] = [];
  const objects = () =>
    Object.entries(all).map(([key, [days]]) => ({ bucket: '', key, size: 0, etag: '', modifiedMs: -days * DAY_MS }));
  const read = async (_: string, key: string) => {
    onRead(all);
    if (!(key in all)) throw new AwsError('NoSuchKey', '');
    return Buffer.from(all[key]?.[1] ?? '');
  };
  await expireObjects({ objects, read, remove: (_, key) => void removed.push(key) }, 0);
  return removed;
}

it.each<[string, Objects, readonly string[]]>([
  ['no task', {}, UPLOADS],
  ['an open task', { 'tasks/open/t': [200, task('t')] }, []],
  ['a blocked task', { 'tasks/blocked/t': [200, task('t')] }, []],
  ['a recent task', { 'tasks/ended/1': [89, task('t')] }, []],
  ['an old task', { 'tasks/ended/1': [91, task('t')], 'tasks/checkpoints/other.1/1/1.json': [91] }, UPLOADS],
  ['a checkpoint', { 'tasks/ended/1': [91, task('t')], 'tasks/checkpoints/t.1/1/1.json': [91] }, []],
  ['named calls', { 'tasks/ended/1': [91, task('study-0', '0.synkti-wave')] }, []],
  ['other calls', { 'tasks/ended/1': [91, task(`${madeUpId('calls')}-0`, '0.synkti-wave')] }, UPLOADS],
  ['a new listing', { [UPLOADS[1] ?? '']: [1, `["${piece}"]`] }, UPLOADS.slice(0, 1)],
])('deletes only the uploads that are not needed, given %s', async (_, objects, removed) => {
  expect(await expired(objects)).toEqual(removed);
});

it('deletes nothing if a task moves or arrives during the search', async () => {
  const open: Objects = { 'tasks/open/t': [0] };
  expect(await expired(open, (all) => delete all['tasks/open/t'])).toEqual([]);
  expect(await expired(open, (all) => Object.assign(all, { 'tasks/submitted': [0] }))).toEqual([]);
});
