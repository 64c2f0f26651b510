import { Writable } from 'node:stream';
import { AwsFailure } from '@synkti/aws/explain';
import { rememberCall } from '@synkti/aws/failed-call';
import type { TaskView } from '@synkti/aws/tasks/view';
import { LocalClusterEnded } from '@synkti/client/local';
import { completeCommands } from '@synkti/client/terminal';
import { explainLocally } from '@synkti/client/test/internals';
import { liveLogKey } from '@synkti/core/tasks/queue/keys';
import { liveLogHeader } from '@synkti/core/tasks/queue/reports/live-log';
import { excludesPython } from '@synkti/jobs/test/internals';
import { expect, it, vi } from 'vitest';
import { LogPrinter, type PrinterOptions } from '../src/tasks/log-printer.ts';
import { writeUntilClosed } from '../src/terminal.ts';

it.each([
  ['01', '012'],
  ['0123', '0123'],
])('prints nothing twice if the last copy of a canceled log is %s', async (last, expected) => {
  // This stands for what the node has sent directly.
  let copy = '012';
  const task = {
    id: 'a',
    key: 'a',
    run: 1,
    state: 'canceled',
    lease: { attempts: [{ fencingToken: 1, end: null }] },
  } as unknown as TaskView;
  const key = liveLogKey(task, 1);
  const store = {
    list: async (prefix: string) => ({ entries: key.startsWith(prefix) ? [{ key, etag: copy }] : [] }),
    async copy(_: string, take: (bytes: Buffer) => unknown) {
      await take(Buffer.from(liveLogHeader({ part: 0, endByte: copy.length }) + copy));
      return true;
    },
  };
  const write = vi.fn();
  const options = {
    store,
    write,
    say: () => {},
    session: { suggest: String },
    signal: {},
    isRun: true,
    fromStart: true,
  };
  const printer = new LogPrinter(task, 1, false, options as unknown as PrinterOptions);
  await printer.pollBucket();
  copy = last;
  await printer.finish(task);
  expect(write.mock.calls.join('')).toBe(expected);
});

it('goes on after the reader of the log has gone', async () => {
  const onClose = vi.fn();
  const write = writeUntilClosed(onClose, new Writable({ write: (_, __, done) => done(new Error('EPIPE')) }));
  await write('1');
  await write('2');
  expect(onClose).toHaveBeenCalledOnce();
});

it.each([
  ['ECONNREFUSED', true, LocalClusterEnded],
  ['ECONNRESET', false, LocalClusterEnded],
  ['ECONNRESET', true, AwsFailure],
])('advises no rehearsal after %s from the local cluster (open: %s)', (code, isOpen, type) => {
  const where = { endpoint: 'http://127.0.0.1:1', region: 'us-east-1', profile: null };
  const error = Object.assign(new Error(code), { code });
  rememberCall(error, { service: 's3', action: 'GetObject', input: {} });
  const failure = explainLocally(error, where, isOpen);
  expect(failure).toBeInstanceOf(type);
  expect(failure.message).toMatch(/^The local cluster/);
});

it('suggests no command of the AWS CLI for the local cluster', () => {
  const text = 'For its console: aws ec2 get-console-output --instance-id i-1';
  expect(completeCommands(text, { local: true }, {}, [])).toBe(
    'For its console: (not available for the local cluster)',
  );
});

it('excludes a Python only if none of its releases fits', () => {
  const excluding = ['>=3.12', '>=3.9, <3.11', '<=3.10', '==3.12.*', '~=3.10.0', '~=3.12'];
  const others = ['>=3.9,<4', '>3.11', '>=3.11.9', '<3.11.4', '==3.11.*', '~=3.10', '!=3.11.1', ''];
  expect([...excluding, ...others].filter((one) => excludesPython(one, '3.11'))).toEqual(excluding);
});
