import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { zip } from '../../../../aws/zip.js';
import { submissionOf } from '../../../../tools/client/tasks/submission.js';
import { packedAsEarlier } from '../../../../tools/client/tasks/submit.js';

it('continues an array whose archive has no modes, unless a file has changed', ({ onTestFinished }) => {
  const workdir = mkdtempSync(join(tmpdir(), 'earlier-'));
  onTestFinished(() => rmSync(workdir, { recursive: true }));
  const body = zip([{ path: 'train.py', bytes: Buffer.from('1') }]);
  const oldWorkdir = { sha256: createHash('sha256').update(body).digest('hex'), bytes: body.length };
  function submit(text: string) {
    writeFileSync(join(workdir, 'train.py'), text);
    const submission = submissionOf([{ id: 'old', count: 2, command: ['true'], workdir }]);
    return submission.tasks.map((task) =>
      packedAsEarlier(submission, { task, existing: [], differences: [], oldWorkdir }),
    );
  }
  expect(submit('1')).toMatchObject([{ tasks: [{ workdir: oldWorkdir }], folders: [{ ...oldWorkdir, body }] }]);
  expect(submit('2')).toEqual([null]);
});
