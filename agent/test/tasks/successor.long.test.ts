/** Bundled agents on the AWS emulator prepare a standby node for a task. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createTransfer } from '@synkti/aws/transfer';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { withPins } from '@synkti/core/tasks/queue/metadata';
import { wallMs } from '@synkti/core/time';
import { expect, it, onTestFinished } from 'vitest';
import { startTestCluster } from '../cluster.ts';
import { eventually } from '../wait.ts';
import { taskWith, uploadWorkdir } from './execution/bare-node.ts';
import { type Bucket, newRoot } from './world.ts';

/** The first execution saves once and waits. The next one finds that state, and ends. */
const PROGRAM = `if [ -e state/saved ]; then echo resumed >> $DIARY; exit; fi
touch state/saved; touch $SYNKTI_CHECKPOINT_MARKER; echo started >> $DIARY; exec sleep 100000`;

it('installs the packages on a standby node while the program still runs, and not again after the notice', async () => {
  const root = newRoot();
  const diaryPath = join(root, 'diary');
  const diary = (): string[] => (existsSync(diaryPath) ? readFileSync(diaryPath, 'utf8').trim().split('\n') : []);
  // Without Python, there is no virtual environment, which takes seconds.
  const environment = { DIARY: diaryPath, PATH: `bin:${process.env.PATH}` };
  const cluster = await startTestCluster({
    nodes: 1,
    workloads: [{ name: 'batch', kind: 'tasks', memoryMiB: 512, maxTasks: 4, environment }],
  });
  const { cloud } = cluster;
  const { region, endpoint, userKeys } = cloud;
  const transfer = createTransfer({ region, endpoint, bucket: 'synkti-test', credentials: async () => userKeys });
  onTestFinished(async () => {
    transfer.close();
    await cluster.stop();
    rmSync(root, { recursive: true, force: true });
  });
  const files = await uploadWorkdir({ transfer } as Bucket, { 'bin/python3': '#!/bin/sh\nexit 1\n' });
  const task = taskWith({
    submittedMs: wallMs(Date.now()),
    work: { kind: 'process', command: ['sh', '-c', PROGRAM] },
    workdir: { ...files, setup: 'echo installed >> $DIARY' },
    checkpoint: { folder: 'state', intervalMs: 1_000, notify: { by: 'none' } },
    memoryMiB: 64,
  });
  const spec = withPins(task, { hasInstaller: true });
  await transfer.put(openKey(spec), Buffer.from(JSON.stringify(spec)), { signal: new AbortController().signal });

  await eventually(diary, (lines) => lines.includes('started'));
  const first = cloud.instances()[0]?.instanceId ?? '';
  cloud.recommendRebalance(first);
  expect(await eventually(diary, (lines) => lines.length > 2)).toEqual(['installed', 'started', 'installed']);
  cloud.interrupt(first, { noticeMs: 60_000 });
  const all = await eventually(diary, (lines) => lines.includes('resumed'));
  expect(all).toEqual(['installed', 'started', 'installed', 'resumed']);
});
