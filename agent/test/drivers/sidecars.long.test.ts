import type { SidecarSpec } from '@synkti/core/spec/spec';
import { BUSYBOX } from '@synkti/testing/programs';
import { beforeAll, describe, expect, it } from 'vitest';
import { QUICK, shell, useServices } from '../services.ts';
import { eventually } from '../wait.ts';
import { buildImage, docker } from './engine.ts';

const IMAGE = 'synkti-test/sidecars:1';
const PORT = 18_090;
const LOOP = 'while :; do sleep 0.1; done';
const ASK = 'wget -qO- http://127.0.0.1:9000/';

const sidecar = (name: string, script: string, more: Partial<SidecarSpec> = {}): SidecarSpec => ({
  name,
  image: IMAGE,
  args: shell(script),
  environment: {},
  essential: true,
  stopTimeoutMs: 600_000,
  ...more,
});

describe.skipIf(BUSYBOX === null)('a workload with sidecars', { tags: 'docker' }, () => {
  const services = useServices();
  beforeAll(() => void buildImage(IMAGE));

  /** It serves on localhost only after a while. */
  const backend = sidecar('backend', `echo "$TOKEN"; sleep 1; httpd -p 127.0.0.1:9000 -h /; trap exit TERM; ${LOOP}`, {
    secrets: { TOKEN: 'token' },
    healthCommand: { ...QUICK, command: shell(ASK) },
  });
  const logs = sidecar('logs', `httpd -p 9001 -h /; trap exit TERM; ${LOOP}`, {
    health: { ...QUICK, path: '/', port: 9_001 },
  });
  const front = `${ASK} || exit; httpd -p $PORT -h /; trap 'sleep 1; ${ASK}; exit' TERM; ${LOOP}`;
  const run = (...sidecars: SidecarSpec[]) =>
    services.container({ image: IMAGE, args: shell(front), port: PORT, health: { ...QUICK, path: '/' }, sidecars });
  const order = (lines: readonly Record<string, unknown>[]) => lines.map((line) => line.sidecar ?? line.workload);

  it('reaches them on localhost from its start to its end', async () => {
    const service = run(backend, logs);
    await service.becomes('healthy');
    expect(await (await fetch(`http://127.0.0.1:${PORT}/`)).text()).toBe('ok\n');
    await service.stop();
    expect(service.output()).toBe('ok\nok\n');
    expect(service.output('web.backend')).toBe('value of token\n');
    expect(order(service.logged('workload-started'))).toEqual(['backend', 'logs', 'web']);
    expect(order(service.logged('workload-stopped'))).toEqual(['web', 'logs', 'backend']);
    expect(service.logged('workload-killed')).toEqual([]);
    expect(services.containers()).toBe('');
  });

  it('recovers from the crash of each container, and restarts the others only if their network has ended', async () => {
    const service = run(backend);
    await service.becomes('healthy');
    for (const [name, restarted] of [
      ['web.backend', ['backend']],
      ['web', ['web']],
      ['web._pause', ['backend', 'web']],
    ] as const) {
      service.lines.length = 0;
      docker('kill', services.containers(`synkti-${name}`));
      await service.becomes('unhealthy');
      if (name === 'web.backend')
        expect(service.driver.failedCheck ?? service.driver.lastExit).toMatch(/^sidecar backend: /);
      await eventually(
        () => order(service.logged('workload-started')),
        (names) => restarted.every((one) => names.includes(one)),
      );
      await service.becomes('healthy');
      expect(new Set(order(service.logged('workload-started')))).toEqual(new Set(restarted));
      expect((await fetch(`http://127.0.0.1:${PORT}/`)).status).toBe(200);
    }
  });

  it('keeps its containers when the agent restarts', async () => {
    await run(backend).becomes('healthy');
    const startTimes = () => docker('inspect', '--format={{.State.StartedAt}}', ...services.containers().split('\n'));
    const before = startTimes();
    await run(backend).becomes('healthy');
    expect(startTimes()).toBe(before);
  });

  it('does not start while an essential one fails, and names it', async () => {
    const service = run({ ...backend, args: shell('echo broken; exit 3') });
    await eventually(
      () => service.driver.exits,
      (exits = 0) => exits >= 2,
    );
    expect(order(service.logged('workload-started'))).not.toContain('web');
    expect(service.healths.at(-1)).toBe('unhealthy');
    expect(service.driver.lastExit).toBe('sidecar backend: the container exited with code 3');
    expect(await service.driver.lastOutput?.()).toBe('broken');
  });

  it('reports why its own container cannot be created while a sidecar still starts', async () => {
    const sidecars = [sidecar('slow', 'exec sleep 600', { healthCommand: { ...QUICK, command: shell('exit 1') } })];
    const service = services.container({ image: IMAGE, args: [], sidecars });
    await eventually(
      () => service.driver.exits,
      (exits = 0) => exits > 0,
    );
    expect(service.driver.lastExit).toMatch(/^Docker responded .*no command specified/i);
  });

  it('stays healthy without the optional ones, and repeats only those that failed', async () => {
    const optional = { essential: false };
    const service = run(sidecar('once', 'echo done', optional), sidecar('flaky', 'exit 1', optional), backend);
    await service.becomes('healthy');
    await eventually(
      () => service.logged('workload-exited').length,
      (exits) => exits >= 3,
    );
    expect(service.healths).not.toContain('unhealthy');
    expect(service.driver.exits).toBe(0);
    expect(service.output('web.once')).toBe('done\n');
  });

  it('leaves them time to stop if it hangs', async () => {
    const sidecars = [sidecar('logs', `trap 'echo flushed; exit' TERM; ${LOOP}`)];
    const service = services.container({ image: IMAGE, args: shell(`trap '' TERM; echo ready; ${LOOP}`), sidecars });
    await service.prints('ready');
    await service.stop(10_000);
    expect(service.logged('workload-killed')).toMatchObject([{ workload: 'web', timeoutMs: 8_000 }]);
    expect(service.output('web.logs')).toBe('flushed\n');
  });
});
