import { expect, it } from 'vitest';
import type { TaskSpec } from '../../../../core/tasks/queue/task.js';
import { inheritSettings, withChangedSettings, withSettings } from '../../../../tools/client/run/settings.js';
import { SPEC } from '../../../core/tasks/worker/samples.js';

const inherited = (task: TaskSpec) => inheritSettings(task, false, { command: ['true'], fields: {} }).fields;

it('continues a task with the options of its retry', () => {
  const task = withSettings(SPEC, { memory: '1GiB', onDemand: true, cpus: 2 }, '/project');
  const onSpot = inherited(withChangedSettings(task, { memory: '4GiB', onDemandAfter: undefined }));
  expect(onSpot).toMatchObject({ memory: '4GiB', cpus: 2 });
  expect([onSpot.onDemand, onSpot.onDemandAfter]).toEqual([undefined, undefined]);
  const later = inherited(withChangedSettings(task, { onDemandAfter: 2 }));
  expect([later.memory, later.onDemand, later.onDemandAfter]).toEqual(['1GiB', undefined, 2]);
  expect(withChangedSettings(SPEC, { memory: '4GiB' })).toBe(SPEC);
});
