/** What a first submission refuses and reports. */

import { S3Client } from '@aws-sdk/client-s3';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { type Lab, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.startNode();
});
afterEach(() => lab.close());

const submit = (flags: string, script = 'true') => lab.synkti('submit', ...flags.split(' '), '--', 'sh', '-c', script);

it('refuses a single task under the ID of an array, but not beside a numbered task', async () => {
  await submit('--id a --array 0-1');
  await submit('--id b-1');
  expect(await submit('--id a')).toMatchObject({ code: 2, said: expect.stringContaining('The array "a" exists.') });
  await lab.settle();
  expect([(await submit('--id a')).code, (await submit('--id b')).code]).toEqual([2, 0]);
  await lab.settle();
});

it('shows the result file, and names a result that a terminal code has erased', async () => {
  await submit('--id file', `echo '{"seed": 18446744073709551615}' > "$SYNKTI_RESULT_FILE"`);
  await submit('--id erased', String.raw`printf '{"v":1}\r\033[K\n'`);
  await lab.settle();
  expect((await lab.synkti('tasks', 'show', 'file')).out).toMatch(/^Result +seed: 18446744073709551615$/m);
  expect((await lab.synkti('tasks', 'show', 'erased')).said).toContain('the last line looks like JSON');
});

it('says so if Ctrl-C comes after the last write', async () => {
  const { send } = S3Client.prototype;
  const spy = vi.spyOn(S3Client.prototype, 'send').mockImplementation(function (this: S3Client, ...all) {
    const { Key, Body } = all[0].input as { Key?: string; Body?: unknown };
    if (Key === 'tasks/submitted' && Body !== undefined) process.listeners('SIGINT').at(-1)?.('SIGINT');
    return Reflect.apply(send, this, all);
  });
  onTestFinished(() => spy.mockRestore());
  expect((await submit('--id late')).said).toMatch(/no task is withdrawn.*synkti tasks cancel late/);
  expect((await lab.settle()).get('late')?.state).toBe('done');
});
