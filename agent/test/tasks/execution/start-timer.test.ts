import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { expect, it, onTestFinished, vi } from 'vitest';
import { StartTimer } from '../../../tasks/execution/start-timer.ts';

it('reports the slow steps of a start while they last, also if one fails', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const texts: string[] = [];
  const putJson = async (_key: string, text: string): Promise<void> => void texts.push(JSON.parse(text));
  const spec = { id: 'a', run: 1, submittedMs: 0 } as TaskSpec;
  const timer = new StartTimer({ nowMs: Date.now, spec, fencingToken: 1, uploader: { putJson } });
  const lasting = (seconds: number) => new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const failing = lasting(30).then(() => Promise.reject(new Error('denied')));
  const steps = Promise.allSettled([
    timer.measure('dataMs', true, lasting(20)),
    timer.measure('imageMs', true, failing),
    timer.measure('packagesMs', true, lasting(40)),
    timer.measure('restoreMs', true, lasting(1)),
    timer.measure('restoreMs', false, lasting(40)),
  ]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect((await steps)[1]?.status).toBe('rejected');
  expect(texts).toEqual(['downloads its data', 'downloads its data and pulls its image', 'pulls its image', '']);
});
