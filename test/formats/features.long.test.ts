/** A node that lacks a feature of a task must neither run the task nor destroy it. */

import { seededRng } from '@synkti/core/rng';
import { arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { leaseKey, openKey } from '@synkti/core/tasks/queue/keys';
import { FEATURES } from '@synkti/core/tasks/queue/nodes/features';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import { EPOCH, OPTIONS } from '@synkti/core/test/tasks/worker/bench';
import { LEASE } from '@synkti/core/test/tasks/worker/samples';
import { monoMs, wallMs } from '@synkti/core/time';
import { withLabels } from '@synkti/jobs/test/internals';
import { ModelS3 } from '@synkti/testing/model-s3';
import { isLater, NEEDS_HISTORY, PREVIOUS } from '@synkti/testing/releases';
import { describe, expect, it } from 'vitest';
import * as current from './core.ts';
import { earlierRelease } from './release.ts';

const CONTEXT = {
  wallMs: wallMs(EPOCH),
  newId: () => 'a',
  variable: () => undefined,
  pack: () => ({ ok: true, value: { sha256: 'a'.repeat(64), bytes: 1 } }) as const,
};

function specFrom(line: object, release: typeof current = current): TaskSpec {
  const parsed = release.taskFrom(line, 'The task', CONTEXT);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** Runs a worker for an hour beside the task, which has begun on another node, an array of it, and a plain task. */
function runBeside(release: typeof current, spec: TaskSpec, capacity = OPTIONS.capacity) {
  let nowMs = 1_000;
  const s3 = new ModelS3({ changed() {} }, () => EPOCH + nowMs);
  const objects = new Map<string, object>([
    [openKey(spec), spec],
    [leaseKey(spec), { ...LEASE, id: spec.id, run: 1, state: 'free', holder: null }],
    ...arrayParts({ ...spec, id: 'array' }, [0, 1]),
  ]);
  for (const [key, object] of objects) s3.put('cli', key, JSON.stringify(object));
  const plain = specFrom({ id: 'plain', command: ['true'], priority: 0 });
  s3.put('cli', openKey(plain), JSON.stringify(plain));

  const rng = seededRng(1);
  const context = () => ({ nowMs: monoMs(nowMs), wallMs: wallMs(EPOCH + nowMs), rng });
  const options = { ...OPTIONS, capacity };
  let state = release.createWorker(options, context());
  const effects: WorkerEffect[] = [];
  for (const events: WorkerEvent[] = [{ type: 'start' }]; nowMs < 3_600_000; nowMs += 2_000) {
    events.push({ type: 'tick' });
    for (let event = events.shift(); event !== undefined; event = events.shift()) {
      const step = release.stepWorker(state, event, context());
      state = step.state;
      for (const effect of step.effects) {
        effects.push(effect);
        if (effect.type !== 'store') continue;
        events.push({ type: 'stored', id: effect.id, outcome: s3.carryOut('i-1', effect.call) });
      }
    }
  }
  return {
    ran: [...new Set(effects.flatMap((effect) => (effect.type === 'run-task' ? [effect.spec.id] : [])))],
    changed: [...objects].filter(([key, one]) => s3.objects.get(key)?.body !== JSON.stringify(one)).map(([key]) => key),
    log: JSON.stringify(effects.filter(({ type }) => type === 'log')),
  };
}

const WITH_CPUS = specFrom({ command: ['true'], cpus: 1 });

it('stores a task with cpus, and its array, with format 2', () => {
  expect(WITH_CPUS).toMatchObject({ format: 2, requires: ['cpus'], cpus: 1 });
  expect([...arrayParts(WITH_CPUS, [0]).values()]).toMatchObject([{ format: 2 }]);
  expect(runBeside(current, WITH_CPUS).ran).toContain('array-0');
});

it('leaves a task with the feature of a later release waiting, and logs why', () => {
  const spec = { ...WITH_CPUS, requires: ['cpus', 'later'] };
  const { log, ...outcome } = runBeside(current, spec);
  expect(outcome).toEqual({ ran: ['plain'], changed: [] });
  expect(log).toContain('requires the feature \\"later\\"');
  expect(current.parseRecordLine(JSON.stringify({ spec, lease: { ...LEASE, id: 'a', run: 1 } })).ok).toBe(true);
});

describe('a node of the previous release', NEEDS_HISTORY, () => {
  it('neither runs nor changes a task with a later feature, and runs the others', async () => {
    const earlier = await earlierRelease();
    const later = Object.entries(FEATURES).flatMap(([name, since]) => (isLater(since, PREVIOUS.version) ? name : []));
    for (const feature of [...later, 'later']) {
      const outcome = runBeside(earlier, { ...WITH_CPUS, requires: [feature] });
      expect(outcome, feature).toMatchObject({ ran: ['plain'], changed: [] });
    }
  });

  it('reads a plain task as the command line submits it', async () => {
    const earlier = await earlierRelease();
    const [spec = WITH_CPUS] = await withLabels([specFrom({ command: ['true'] })], []);
    expect(earlier.parseTaskSpec(JSON.stringify(spec))).toMatchObject({ ok: true });
  });
});

it.each([{ gpus: 'L4:1' }, { disk: '500GiB' }])('runs a task with %j only on a node that has that', (line) => {
  const spec = specFrom({ command: ['true'], ...line });
  const capacity = { ...OPTIONS.capacity, gpuMemoryMiB: 22_888, gpuModels: ['L4'], diskGiB: 2_000 };
  expect(runBeside(current, spec, capacity).ran).toContain('array-0');
  expect(runBeside(current, spec, { ...capacity, gpuModels: ['T4'], diskGiB: 499 }).ran).toEqual(['plain']);
});
