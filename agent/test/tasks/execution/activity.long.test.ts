/** The samples of activity that the real host takes of real processes. The first one comes after ten seconds. */

import { systemClock } from '@synkti/aws/clock';
import type { ActivitySample } from '@synkti/core/tasks/worker/running/activity';
import { OPTIONS } from '@synkti/core/test/tasks/worker/bench';
import { describe, expect, it, type TestContext } from 'vitest';
import { createController } from '../../../tasks/controller.ts';
import { eventually } from '../../wait.ts';
import { openCluster } from '../live-cluster.ts';

async function firstSamples({ onTestFinished }: TestContext, line: object): Promise<readonly ActivitySample[]> {
  const cluster = await openCluster();
  onTestFinished(() => cluster.close());
  await cluster.submit(line);
  const samples: ActivitySample[] = [];
  const worker = createController({ ...OPTIONS, preset: 'local' }, systemClock()());
  const step: typeof worker.step = (event, context) => {
    if (event.type === 'task-activity') samples.push(event.sample);
    return worker.step(event, context);
  };
  cluster.start(undefined, { controller: { ...worker, step } });
  return eventually(
    () => samples,
    ({ length }) => length >= 2,
  );
}

describe.concurrent('the samples of a program', { skip: process.platform !== 'linux' }, () => {
  const checkpoint = { folder: 'state' };

  it('show nothing once it only sleeps', async (context) => {
    const command = ['sh', '-c', 'echo started; date > state/a; exec sleep 600'];
    const [first, second] = await firstSamples(context, { command, checkpoint });
    expect(first?.hasWritten).toBe(true);
    expect(second).toEqual({ hasWritten: false, cpuMs: first?.cpuMs, gpuPercents: [], isPaused: false });
  });

  it.for([
    ['output', 'echo step'],
    ['a new marker', 'touch $SYNKTI_CHECKPOINT_MARKER.new; mv $SYNKTI_CHECKPOINT_MARKER.new $SYNKTI_CHECKPOINT_MARKER'],
    ['a save without a marker', 'date > state/a'],
  ])('show %s', async ([, step], context) => {
    const command = ['sh', '-c', `while :; do ${step}; sleep 1; done`];
    expect((await firstSamples(context, { command, checkpoint }))[1]?.hasWritten).toBe(true);
  });

  it('show the CPU time of short-lived children', async (context) => {
    const command = ['sh', '-c', `while :; do ${process.execPath} -e 0; sleep 1; done`];
    const [first, second] = await firstSamples(context, { command });
    expect(second?.hasWritten).toBe(false);
    expect(second?.cpuMs).toBeGreaterThan(first?.cpuMs ?? Number.NaN);
  });
});
