import { openKey, WORKDIRS, workdirKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, test } from 'vitest';
import { createReconcilerHandler } from '../reconciler.ts';
import { CONTEXT, startWorld } from './world.ts';

test('the reconciler writes the old working folder of an open task again, and no other', async () => {
  const fields = { port: null, health: null, inFlightPath: null, targetGroupArns: [], stopTimeoutMs: 1_000 };
  const limits = { memoryMiB: 1_024, gpuMemoryMiB: 0, maxTasks: 4, leaseMs: 60_000 };
  const workloads = [{ kind: 'tasks', name: 'tasks', environment: {}, ...limits, ...fields } as const];
  const world = await startWorld({}, { workloads });
  try {
    const { bucket } = world.spec;
    const { callAws } = world.parts;
    const [needed, unused] = ['a'.repeat(64), 'b'.repeat(64)];
    const task = specOf('train', { submittedMs: wallMs(Date.now()), workdir: { sha256: needed, bytes: 3 } });
    await callAws({ op: 'putObject', bucket, key: openKey(task), body: JSON.stringify(task) }, 5_000);
    for (const key of [needed, unused].map(workdirKey))
      await callAws({ op: 'putObject', bucket, key, body: 'zip' }, 5_000);
    world.skewMs = 8 * 86_400_000;
    const copies: object[] = [];
    const watched: typeof callAws = async (call, timeoutMs) => {
      const outcome = await callAws(call, timeoutMs);
      if (call.op === 'renewObject') copies.push({ key: call.key, ok: outcome.ok });
      return outcome;
    };
    await createReconcilerHandler({ ...world.parts, callAws: watched })({}, CONTEXT);
    expect(copies).toEqual([{ key: `${WORKDIRS}${needed}.zip`, ok: true }]);
    const read = await callAws({ op: 'readObject', bucket, key: workdirKey(needed), maxBytes: 10 }, 5_000);
    expect(read).toEqual({ ok: true, value: 'zip' });
  } finally {
    await world.stop();
  }
});
