import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { expect, it } from 'vitest';
import { inheritSettings, withChangedSettings, withSettings } from '../../src/run/settings.ts';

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
