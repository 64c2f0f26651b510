import { join } from 'node:path';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { createDockerDriver } from '../../drivers/docker.ts';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import type { DriverContext } from '../../drivers/driver.ts';

/** Creates a driver for a container, and records its reports. */
export function containerDriver(
  dir: string,
  engine: DockerEngine,
  fields: Partial<ContainerWorkload> = {},
  copiesOutput = false,
  more: Partial<DriverContext> = {},
) {
  const healths: WorkloadHealth[] = [];
  const whys: string[] = [];
  const logged: string[] = [];
  const workload: ContainerWorkload = {
    kind: 'container',
    name: 'llm',
    image: 'registry.example:5000/team/llm:1.2',
    args: ['--fast'],
    gpus: 1,
    mounts: [{ source: '/var/lib/synkti-files/model/0', target: '/models', readOnly: true }],
    port: 8080,
    environment: { MODEL: 'm' },
    health: null,
    inFlightPath: null,
    targetGroupArns: [],
    stopTimeoutMs: 1_000,
    ...fields,
  };
  const context = {
    bindAddress: '127.0.0.1',
    environment: { SYNKTI_SLOT: '3' },
    logDir: join(dir, 'logs'),
    copiesOutput,
    stateDir: dir,
    hasTaskPrivileges: false,
    readSecret: async () => ({ ok: true, value: 'hunter2' }) as const,
    log: (_level: string, code: string, fields: Record<string, unknown> = {}) => {
      logged.push(JSON.stringify({ code, ...fields }));
      if (code === 'workload-exited') whys.push(String(fields.why));
    },
    onHealth: (health: WorkloadHealth) => healths.push(health),
    ...more,
  };
  return { driver: createDockerDriver(workload, context, engine), healths, whys, logged };
}
