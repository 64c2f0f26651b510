/** One running task on a real host with `inspection`, and a user who looks into it. */
import { join } from 'node:path';
import { S3Client } from '@aws-sdk/client-s3';
import { createStore } from '@synkti/aws/store';
import { queueReader } from '@synkti/aws/tasks/reader';
import { queueStore } from '@synkti/aws/tasks/store';
import { execInTask, getLiveFiles, type LiveOptions } from '@synkti/jobs/inspect';
import type { TestContext } from 'vitest';
import type { TasksHostOptions } from '../../../tasks/host.ts';
import { publishAbilities } from '../../../tasks/load.ts';
import { eventually } from '../../wait.ts';
import { openCluster } from '../live-cluster.ts';
import { BUCKET, type Bucket } from '../world.ts';

export const WAIT = 'until [ -e go ]; do sleep 0.3; done';

export function looker(bucket: Bucket, id: string, folder: string, signal: AbortSignal) {
  const client = new S3Client({ ...bucket.client, forcePathStyle: true });
  const store = queueStore(client, BUCKET);
  const queue = () => ({ cluster: 'test', client, store, reader: queueReader(store, 60_000), signal });
  const notes: string[] = [];
  function start(line: string, timeoutMs = 600_000, stop = signal) {
    const output = { stdout: '', stderr: '' };
    const ended = execInTask({ ...queue(), signal: stop }, id, {
      words: ['/bin/sh', '-c', line],
      timeoutMs,
      onOutput(stream, bytes) {
        output[stream] += Buffer.from(bytes).toString('latin1');
      },
    }).then((end) => ({ ...end, ...output }));
    return { output, ended, printed: () => eventually(() => output.stdout, Boolean) };
  }
  const defaults = {
    folder,
    follows: false,
    force: false,
    note: (text: string) => notes.push(text),
    explain: (error: unknown) => error as Error,
  };
  return {
    queue,
    notes,
    folder,
    start,
    exec: (line: string, timeoutMs?: number) => start(line, timeoutMs).ended,
    get: (path: string, more: Partial<LiveOptions> = {}) => getLiveFiles(queue(), id, { ...defaults, path, ...more }),
  };
}

export async function runTask({ onTestFinished }: TestContext, line: object, more: Partial<TasksHostOptions> = {}) {
  const cluster = await openCluster();
  const stopper = new AbortController();
  onTestFinished(() => {
    stopper.abort();
    return cluster.close();
  });
  await cluster.submit({ retries: 0, ...line });
  const workload = { environment: {}, inspection: true, ...more.workload };
  let count = 0;
  async function startNode() {
    await publishAbilities({ store: createStore(cluster.bucket.client), nodeId: `i-${count++}`, workload });
    const node = cluster.start(undefined, { ...more, workload });
    await eventually(() => node.logged('task-started').length, Boolean);
    return node;
  }
  const node = await startNode();
  const reaches = (state: string) => eventually(cluster.lease, (lease) => lease?.state === state);
  return {
    cluster,
    node,
    startNode,
    reaches,
    ...looker(cluster.bucket, 'job', join(cluster.root, 'copy'), stopper.signal),
  };
}
