import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { s3Error, startScriptedAws } from '@synkti/aws/test/scripted-aws';
import { FAST_RETRIES } from '@synkti/aws/test/unfriendly-s3';
import { createTransfer } from '@synkti/aws/transfer';
import { expect, it, onTestFinished } from 'vitest';
import { createMeter } from '../../../tasks/bucket/bandwidth.ts';
import { createUploader } from '../../../tasks/bucket/upload.ts';
import { saveOutput } from '../../../tasks/output/output.ts';
import { newRoot } from '../world.ts';

it.each([
  [503, 'SlowDown', true],
  [400, 'RequestTimeout', true],
  [403, 'AccessDenied', false],
])('an output that fails with %d %s is a problem of the node: %s', async (status, code, isNodeProblem) => {
  const aws = await startScriptedAws(() => s3Error(status, code));
  const credentials = async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' });
  const config = { region: 'us-east-1', endpoint: aws.endpoint, bucket: 'bucket', credentials };
  const transfer = createTransfer(config, { ...FAST_RETRIES, stallMs: 60_000, giveUpMs: { read: 0, write: 0 } });
  const workFolder = newRoot();
  onTestFinished(async () => {
    transfer.close();
    await aws.close();
    rmSync(workFolder, { recursive: true });
  });
  const outputFolder = join(workFolder, 'out');
  mkdirSync(outputFolder);
  writeFileSync(join(outputFolder, 'result'), 'text');
  const uploader = createUploader(
    transfer,
    createMeter(Date.now, () => {}),
  );
  const { signal } = new AbortController();
  const source = {
    home: workFolder,
    folder: outputFolder,
    visibleFolder: outputFolder,
    mounts: [],
    skips: () => false,
  };
  const result = await saveOutput({ ...source, prefix: 'out/', uploader, signal });
  expect(result).toMatchObject({ ok: false, error: { reason: expect.stringContaining('as scripted'), isNodeProblem } });
});
