/** Runs services with the real drivers: processes, and containers on a real Docker Engine. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { ContainerWorkload, ProcessWorkload } from '@synkti/core/spec/spec';
import { afterEach, beforeEach, expect } from 'vitest';
import { createDockerDriver } from '../drivers/docker.ts';
import { createEngine } from '../drivers/docker-engine.ts';
import type { Driver, DriverContext } from '../drivers/driver.ts';
import { createProcessDriver } from '../drivers/process.ts';
import { docker } from './drivers/engine.ts';
import { eventually } from './wait.ts';

const BASE = {
  name: 'web',
  port: null,
  environment: {},
  health: null,
  inFlightPath: null,
  targetGroupArns: [],
  stopTimeoutMs: 30_000,
};

/** The timing of a health check that reports each result at once. */
export const QUICK = { intervalMs: 200, timeoutMs: 10_000, healthyAfter: 1, unhealthyAfter: 1 };

export const shell = (script: string): string[] => ['/bin/sh', '-c', script];

/** Call it in a `describe`. After each test, it closes the drivers and checks that no container is left. */
export function useServices() {
  let dir = '';
  let drivers: Driver[] = [];
  let hasContainers = false;
  const containers = (name = '') => docker('ps', '-aq', '--filter', `name=${name}.${basename(dir)}`);
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'synkti-services-'));
  });
  afterEach(async () => {
    await Promise.all(drivers.map((driver) => driver.close()));
    drivers = [];
    rmSync(dir, { recursive: true });
    if (hasContainers) expect(containers()).toBe('');
  });

  function start(create: (context: DriverContext) => Driver, more: Partial<DriverContext>) {
    const healths: WorkloadHealth[] = [];
    const lines: Record<string, unknown>[] = [];
    const driver = create({
      bindAddress: '127.0.0.1',
      environment: {},
      logDir: join(dir, 'logs'),
      stateDir: dir,
      copiesOutput: true,
      hasTaskPrivileges: false,
      readSecret: async (id) => ({ ok: true, value: `value of ${id}` }),
      log: (_level, code, fields) => lines.push({ code, ...fields }),
      onHealth: (health) => healths.push(health),
      ...more,
    });
    drivers.push(driver);
    driver.start();
    const becomes = (wanted: WorkloadHealth) =>
      eventually(
        () => ({ health: healths.at(-1), lines }),
        ({ health }) => health === wanted,
      );
    function output(name = 'web'): string {
      const path = join(dir, 'logs', `${name}.log`);
      return existsSync(path) ? readFileSync(path, 'utf8') : '';
    }
    return {
      driver,
      healths,
      lines,
      becomes,
      output,
      logged: (code: string) => lines.filter((line) => line.code === code),
      prints: (text: string, name?: string) =>
        eventually(
          () => output(name),
          (all) => all.includes(text),
        ),
      async stop(timeoutMs = 600_000) {
        driver.stop(timeoutMs);
        await becomes('stopped');
      },
    };
  }

  return {
    dir: () => dir,
    containers,
    process: (fields: Partial<ProcessWorkload>) =>
      start(
        (context) =>
          createProcessDriver(
            { ...BASE, kind: 'process', command: [], workingDirectory: null, ...fields },
            context,
            createEngine(),
          ),
        {},
      ),
    container(fields: Partial<ContainerWorkload> & { image: string }, more: Partial<DriverContext> = {}, node = 'i-1') {
      hasContainers = true;
      const workload: ContainerWorkload = { ...BASE, kind: 'container', args: [], gpus: 0, mounts: [], ...fields };
      const engine = createEngine(undefined, `${basename(dir)}/${node}`);
      return start((context) => createDockerDriver(workload, context, engine), more);
    },
  };
}
