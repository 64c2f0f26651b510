import type { Body, ObjectClient } from '@synkti/aws/object-client';
import type { Transfer } from '@synkti/aws/transfer';
import type { JobRunner } from './jobs.ts';
import { runJob } from './run-job.ts';

/**
 * Returns a runner that does its jobs in the calling process, with the AWS SDK. It is the fallback for code that runs
 * from source, such as tests, because only the bundled agent contains the program for transfer processes (see
 * processes.ts).
 *
 * @param transfer needs `put` and `putPart` only if the caller uploads
 */
export function createInProcessRunner(transfer: Pick<Transfer, 'get'> & Partial<Transfer>): JobRunner {
  const { put, putPart } = transfer as Transfer;
  const client: ObjectClient = {
    put: (key, body, { signal }) =>
      put(key, toBuffer(body), {
        signal,
        isExecutable: body.isExecutable,
      }),
    putPart: (key, uploadId, number, body, { signal }) => putPart(key, uploadId, number, toBuffer(body), signal),
    async get(from, range, onChunk, { signal }) {
      const bytes = range.last + 1 - range.first;
      let isExecutable = false;
      const chunks = await transfer.get(from, bytes === 0 ? null : range, bytes, signal, () => {
        isExecutable = true;
      });
      for (const chunk of chunks) onChunk(chunk);
      return isExecutable;
    },
  };
  return { maxConcurrentRequests: 8, cores: 1, run: (job, signal, link) => runJob(client, job, signal, link) };
}

/** Each piece must be copied at once, because the next one reuses its buffer. */
const toBuffer = ({ pieces }: Body): Buffer => Buffer.concat(Array.from(pieces, (piece) => Buffer.from(piece)));
