import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { zip, zipListing } from '@synkti/aws/zip';
import { completeCommands } from '@synkti/client/terminal';
import { splitCommand } from '@synkti/core/text/split-command';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { otherWorkText } from '../../src/tasks/repeat/id-in-use.ts';
import { findOtherWork } from '../../src/tasks/repeat/same-work.ts';
import { readSubmission, type Submission, submissionOf } from '../../src/tasks/submit/submission.ts';
import { Cluster } from './pipeline-cluster.ts';

let workdir: string;
let cluster: Cluster;
let archive: Buffer | undefined;

beforeEach(() => {
  workdir = mkdtempSync(join(tmpdir(), 'edited-'));
  for (const name of ['run.sh', 'same', 'gone']) writeFileSync(join(workdir, name), 'version 1');
  archive = submissionOf([{ command: ['true'], workdir }]).folders[0]?.body;
  cluster = new Cluster();
});

afterEach(() => rmSync(workdir, { recursive: true }));

const edit = (): void => writeFileSync(join(workdir, 'run.sh'), 'version 2');

async function refusal(submission: Submission): Promise<string | null> {
  const { store, reader } = cluster;
  const other = await findOtherWork(store, submission.tasks, submission.arrays, (await reader.read()).tasks);
  const get = async () => (archive === undefined ? Promise.reject(new Error('NoSuchKey')) : [archive]);
  return other && otherWorkText({ cluster: 'training', store, reader, transfer: { get } }, other, submission);
}

it('names the files that differ, and the same command with an unused ID', async () => {
  await cluster.submit({ id: 'edit', workdir }, { id: 'edit-v2', count: 2 });
  await cluster.end('edit', 'done');
  const submit = () => refusal(readSubmission([], ['true'], { id: 'edit', workdir, wait: true }));
  expect(await submit()).toBeNull();
  edit();
  rmSync(join(workdir, 'gone'));
  writeFileSync(join(workdir, 'added'), '');
  expect(await submit()).toBe(`Task "edit" is done, and this submission differs from it.
  Changed: run.sh
  New: added
  Removed: gone
A retry would run the old files. To run the new files, use another ID:
  synkti submit --wait --id edit-v3 --workdir ${workdir} -- true
Later steps must use edit-v3 in --after and --data.`);
  archive = undefined;
  expect(await submit()).toContain('Different: files in the working folder');
});

it('says how to keep the checkpoints of a task that has not ended', async () => {
  await cluster.submit({ id: 'fit', workdir, checkpoint: 'ckpt' });
  edit();
  expect(await refusal(readSubmission([], ['true'], { id: 'fit', workdir, checkpoint: 'ckpt' }))).toMatch(
    /tasks cancel fit\nTo keep what it has saved, stop it first, and also add --continue fit\.$/,
  );
});

it('suggests a command that a shell reads as the same flags', async () => {
  await cluster.submit({ id: 'a-v7' });
  const flags = { cluster: 'lab', id: 'a-v7', env: ['PATH'], workdir, setup: "it's, to $HOME x." };
  const text = completeCommands(
    (await refusal(readSubmission([], ['sh', '-c', 'a && b'], flags))) ?? '',
    flags,
    {},
    [],
  );
  expect(text).toContain('Different: command or image; environment variables');
  expect(text).toMatch(/To stop the old work:\n {2}synkti tasks cancel a-v7 --cluster lab$/);
  expect(splitCommand(/synkti submit (.*)/.exec(text)?.[1] ?? '', 'x')).toEqual([
    ...['--cluster', 'lab', '--id', 'a-v8', '--workdir', workdir, '--setup', "it's, to $HOME x.", '--env', 'PATH'],
    ...['--', 'sh', '-c', 'a && b'],
  ]);
});

it('prints no value of --env, and names the flags to change instead', async () => {
  await cluster.submit({ id: 's', count: 2 });
  await cluster.end('s-0', 'done');
  await cluster.end('s-1', 'failed');
  const flags = { id: 's', continue: 'r', array: '0-1', env: ['PATH', 'TOKEN=hunter2'] };
  const text = await refusal(readSubmission([], ['true'], flags));
  expect(text).not.toContain('hunter2');
  expect(text).toContain(`
  Repeat your command with --id s-v2 --continue s
If your change invalidates that work, start from the beginning:
  Repeat your command with --id s-v2, and without --continue
`);
});

it('offers to continue a sweep with failed tasks, unless its variables have changed', async () => {
  await cluster.submit({ id: 's', workdir, each: { A: [1, 2, 3, 4] }, array: '%4' });
  await cluster.sweep();
  for (const index of [0, 1, 2, 3]) await cluster.end(`s-${index}`, index === 1 ? 'done' : 'failed');
  const submit = (values: string) =>
    refusal(readSubmission([], ['true'], { id: 's', workdir, array: '%4', each: [values] }));
  expect(await submit('A=1,2,3,4,5')).toBeNull();
  edit();
  for (const values of ['A=1,2,3,4', 'A=1,2,3,4,5', 'A=2,1,3,4']) {
    expect(await submit(values)).toMatch(/--id s-v2 --continue s .*--array %4 .*\n.*\n.*--id s-v2 --workdir/);
  }
  expect(await submit('B=1,2,3,4')).not.toContain('--continue');
});

it('says that the new ID still reads the old step before it, and names its newer version', async () => {
  await cluster.submit({ id: 'a', output: 'out' }, { id: 'b', data: 'task:a', workdir });
  edit();
  const submit = async () =>
    (await refusal(readSubmission([], ['true'], { id: 'b', data: ['task:a'], workdir })))?.replaceAll('\n', ' ');
  expect(await submit()).toContain('still uses the old results of a. If your edit belongs to an earlier step');
  await cluster.submit({ id: 'a-v2' }, { id: 'a-v3' });
  expect(await submit()).toContain('still uses the old results of a. For the newer results, use a-v3 instead.');
});

it('finds the edited task of a file behind an unchanged one', async () => {
  const lines = [{ id: 'first' }, { id: 'second', workdir }].map((line) => ({ ...line, command: ['true'] }));
  await cluster.submit(...lines);
  edit();
  expect(await refusal(submissionOf(lines))).toMatch(/^Task "second" .*Changed: run.sh.*such as\s"second-v2"/s);
});

it('advises to continue the failed array of a file, also if an earlier line is refused first', async () => {
  const lines = [{ id: 'prep' }, { id: 'fits', count: 2 }].map((line) => ({ ...line, workdir, command: ['true'] }));
  await cluster.submit(...lines);
  for (const id of ['prep', 'fits-0', 'fits-1']) await cluster.end(id, id === 'fits-1' ? 'failed' : 'done');
  edit();
  expect((await refusal(submissionOf(lines)))?.replaceAll('\n', ' ')).toContain('with "continue": "fits".');
});

it('reads the checksums from the end of an archive', () => {
  const whole = zip(['a', 'b'].map((path) => ({ path, bytes: Buffer.from(path) })));
  expect(zipListing(whole.subarray(40), 40)).toEqual(
    new Map([
      ['a', { checksum: '1 3904355907', rank: 0, isExecutable: true }],
      ['b', { checksum: '1 1908338681', rank: 0, isExecutable: true }],
    ]),
  );
});
