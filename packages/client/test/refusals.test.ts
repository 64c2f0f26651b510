/** Callers tell the kinds of refusals apart by their codes, so rewording a message changes nothing. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { S3Client } from '@aws-sdk/client-s3';
import { queueStore } from '@synkti/aws/tasks/store';
import { mayInspect } from '@synkti/jobs/inspect';
import { ClusterPoller } from '@synkti/live-page';
import { expect, it, onTestFinished, vi } from 'vitest';

async function answering(status: number, type: string, body: string) {
  const server = createServer((_, response) => response.writeHead(status, { 'content-type': type }).end(body));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function storeThatRefuses(code: string) {
  const body = `<DeleteResult><Error><Key>a</Key><Code>${code}</Code><Message>No</Message></Error></DeleteResult>`;
  const endpoint = await answering(200, 'application/xml', body);
  const credentials = { accessKeyId: 'a', secretAccessKey: 'b' };
  return queueStore(new S3Client({ endpoint, region: 'us-east-1', credentials, forcePathStyle: true }), 'bucket');
}

it('takes only the denial of a key for a missing permission to inspect', async () => {
  expect(await mayInspect({ store: await storeThatRefuses('AccessDenied') })).toBe(false);
  await expect(mayInspect({ store: await storeThatRefuses('InternalError') })).rejects.toThrow('InternalError');
});

it.each([
  ['ExpiredTokenException', true],
  ['UnrecognizedClientException', false],
])('after %s, the page advises a restart: %s', async (code, advises) => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'a');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'b');
  onTestFinished(() => void vi.unstubAllEnvs());
  const endpoint = await answering(400, 'application/x-amz-json-1.1', JSON.stringify({ __type: code, message: 'No' }));
  const error = await new ClusterPoller({ endpoint, region: 'us-east-1', cluster: 'web' }).look().catch((one) => one);
  expect(error.message).toContain('credentials');
  expect(error.message.endsWith('Then start the command again.')).toBe(advises);
});
