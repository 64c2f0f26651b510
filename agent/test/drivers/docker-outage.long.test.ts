/** Waits that last minutes. The tests move the driver's clock instead of waiting. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createEngine } from '../../drivers/docker-engine.ts';
import type { Driver } from '../../drivers/driver.ts';
import { eventually } from '../wait.ts';
import { containerDriver } from './container-driver.ts';
import { type ScriptedEngine, startScriptedEngine } from './scripted-engine.ts';

let dir = '';
let engine: ScriptedEngine;
let drivers: Driver[] = [];
let aheadMs = 0;
beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), 'synkti-docker-test-'));
  engine = await startScriptedEngine();
  const now = performance.now.bind(performance);
  aheadMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => now() + aheadMs);
});
afterEach(async () => {
  engine.bend = null;
  await Promise.all(drivers.map((driver) => driver.close()));
  drivers = [];
  vi.restoreAllMocks();
  await engine.close();
  rmSync(dir, { recursive: true, force: true });
});

function start(fields: Partial<ContainerWorkload>) {
  const made = containerDriver(dir, createEngine(engine.socketPath, null), fields);
  drivers.push(made.driver);
  made.driver.start();
  return made;
}

const until = (condition: () => boolean) => eventually(condition, Boolean);
const running = (): string[] => [...engine.containers.values()].flatMap(({ running, name }) => (running ? name : []));

describe('a singleton whose container runs while Docker is down', () => {
  it.each(['this agent', 'the previous agent'])('is not reported as stopped, if %s started it', async (starter) => {
    const first = start({ singleton: true });
    await until(() => first.healths.includes('healthy'));
    engine.bend = () => 'cut';
    const { driver, healths, logged } = starter === 'this agent' ? first : start({ singleton: true });
    driver.stop(0);
    await until(() => healths.includes('stopped') || logged.join().includes('container-not-removed'));
    aheadMs += HOUR_MS;
    const attempts = () =>
      engine.requests.filter(({ method, path }) => method === 'DELETE' || path === '/containers/json');
    const before = attempts().length;
    await until(() => healths.includes('stopped') || attempts().length > before);
    expect([healths.includes('stopped'), running()]).toEqual([false, ['synkti-llm']]);
    engine.bend = null;
    await until(() => healths.includes('stopped'));
    expect(running()).toEqual([]);
  });
});

it('blames Docker and not the program if Docker is down during a stop', async () => {
  const { driver, healths, logged } = start({});
  await until(() => healths.includes('healthy'));
  engine.bend = () => 'cut';
  driver.stop(MINUTE_MS);
  await until(() => logged.join().includes('workload-killed'));
  expect(logged.join()).toContain('Docker did not respond');
});

it('starts the main container after a minute, if a sidecar that is not essential never becomes healthy', async () => {
  const timing = { intervalMs: 50, timeoutMs: 50, healthyAfter: 1, unhealthyAfter: 1 };
  const sidecar = { name: 'logs', image: 'logs:1', args: [], environment: {}, essential: false, stopTimeoutMs: 0 };
  const healthCommand = { ...timing, command: ['false'] };
  start({ needsInstanceMetadata: true, sidecars: [{ ...sidecar, healthCommand }] });
  await until(() => engine.containers.size === 2 && running().length > 0);
  expect(running()).toEqual(['synkti-llm.logs']);
  aheadMs += MINUTE_MS;
  await until(() => running().includes('synkti-llm'));
});
