import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SUSPEND_USERS } from '@synkti/agent/tasks/program/task-users';
import { parseSpec } from '@synkti/core/spec/parse';
import { Duration } from 'aws-cdk-lib';
import { expect, it, onTestFinished } from 'vitest';
import { type TasksOptions, Workload } from '../../lib/index.ts';
import { deployed } from './resolve.ts';
import { complaints, synth } from './synth.ts';

const BLOCK = `--uid-owner ${SUSPEND_USERS.first}-${SUSPEND_USERS.first + SUSPEND_USERS.count - 1} -j REJECT`;

function deploy(options: TasksOptions) {
  const { Resources } = synth({ workload: Workload.tasks(options) }).template.toJSON();
  const parameter = Object.values<{ Properties: { Name?: string; Value?: unknown } }>(Resources).find(
    ({ Properties }) => Properties?.Name === '/synkti/web/spec',
  );
  const parsed = parseSpec(deployed(parameter?.Properties.Value, Resources));
  if (!parsed.ok) throw new Error(parsed.error);
  return { workload: parsed.value.workloads[0], template: JSON.stringify(Resources) };
}

it('gives a cluster without suspend nothing but the name in the features of its release', () => {
  const traces = deploy({}).template.match(/suspend|criu|CAP_SYS_ADMIN|CAP_CHECKPOINT_RESTORE|2000000000/gi);
  expect(traces).toEqual(['suspend']);
});

it('gives the agent its capabilities, and keeps the users of such tasks from the metadata service', () => {
  const { workload, template } = deploy({ suspend: {} });
  expect(workload).toMatchObject({ suspend: { cpuWaitMs: 900_000 } });
  expect(template).toMatch(/AmbientCapabilities=CAP_SYS_ADMIN [A-Z_ ]*CAP_CHECKPOINT_RESTORE/);
  expect(template).toContain(BLOCK);
  expect(deploy({ suspend: {}, needsInstanceMetadata: true }).template).not.toContain(BLOCK);
});

it('gives the agent exactly the capabilities that SECURITY.md lists', () => {
  const namesIn = (text: string): Set<string> => new Set(text.match(/CAP_[A-Z_]+/g));
  const rows = readFileSync(join(import.meta.dirname, '../../SECURITY.md'), 'utf8').match(/^\| `CAP_\w+`/gm) ?? [];
  expect(namesIn(deploy({ suspend: {} }).template)).toEqual(namesIn(rows.join()));
  expect(namesIn(deploy({ processes: false }).template)).toEqual(new Set(['CAP_NET_BIND_SERVICE']));
});

it('brings the bundle to the nodes, and refuses another folder', () => {
  const criu = mkdtempSync(join(tmpdir(), 'synkti-criu-'));
  onTestFinished(() => rmSync(criu, { recursive: true }));
  expect(() => Workload.tasks({ suspend: { criu } })).toThrow('To make one, run: npx synkti bundle-criu');
  mkdirSync(join(criu, 'x86_64'));
  writeFileSync(join(criu, 'x86_64/criu'), '');
  const { workload, template } = deploy({ suspend: { criu, cpuWaitTime: Duration.hours(1) } });
  expect(workload).toMatchObject({ suspend: { criuFolder: '/opt/synkti/criu', cpuWaitMs: 3_600_000 } });
  expect(template.match(/\/opt\/synkti\/criu/g)?.length).toBeGreaterThan(1);
});

it.each<[TasksOptions, string]>([
  [{ suspend: {}, processes: false }, 'suspend works only for commands'],
  [{ suspend: { cpuWaitTime: Duration.hours(25) } }, 'suspend.cpuWaitTime is 90000 s. Use at most one day.'],
])('refuses %#', (options, message) => {
  expect(complaints(synth({ workload: Workload.tasks(options) }).stack).join('\n')).toContain(message);
});
