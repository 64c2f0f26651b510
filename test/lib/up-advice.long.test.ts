import type { UpRecord } from '@synkti/client/up';
import { checkTasks, readSubmission } from '@synkti/jobs/submit';
import { PREVIOUS } from '@synkti/testing/releases';
import { expect, it } from 'vitest';
import { deploy, SMALL, session, useAccount, WITH_T4 } from './up-account.ts';

useAccount();

it('accepts a task that asks for On-Demand nodes, without a note', async () => {
  await deploy({ ...WITH_T4, release: PREVIOUS.version });
  const given = readSubmission([], ['true'], { onDemand: true, gpus: '1' });
  await checkTasks(session, {}, given, { onAdvice: (advice) => expect(advice).toEqual([]) });
});

it.each<[UpRecord, object, RegExp]>([
  [SMALL, { gpus: '1', onDemand: true }, /up --cluster default --gpus L4$/],
  [SMALL, { gpus: '1' }, /up --cluster default --gpus L4$/],
  [SMALL, { gpuMemory: '30GiB', gpus: '1' }, /--gpus L40S$/],
  [WITH_T4, { gpus: 'l4' }, /has only T4.*--gpus L4,T4$/s],
  [WITH_T4, { gpus: 'A100:8' }, /--gpus A100,T4 --max-vcpus 96$/],
  [WITH_T4, { gpus: 'RTX PRO 4500:1' }, /--gpus 'RTX PRO 4500,T4' --max-vcpus 8$/],
  [WITH_T4, { gpus: '2' }, /default --max-vcpus 48$/],
  [WITH_T4, { gpus: 'L5:1' }, /unknown GPU model L5/],
  [
    { ...SMALL, readBuckets: ['old'], writeBuckets: ['out'] },
    { data: ['s3://out/a', 's3://new/a'] },
    /--read-bucket new,old$/,
  ],
  [SMALL, { cpus: '12' }, /default --max-vcpus 16$/],
  [SMALL, { cpus: '64' }, /init tasks --from default$/],
  [WITH_T4, { cpus: '40' }, /init tasks --from default$/],
])('advises a command for a task that does not fit (%#)', async (record, flags, advice) => {
  await deploy({ ...record, release: PREVIOUS.version });
  await expect(checkTasks(session, {}, readSubmission([], ['true'], { ...flags }))).rejects.toThrow(advice);
});
