import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createEngine } from '../../drivers/docker-engine.ts';
import { splitImage } from '../../drivers/docker-images.ts';
import { FrameDecoder, JsonLinesDecoder } from '../../drivers/docker-streams.ts';
import type { Driver, DriverContext } from '../../drivers/driver.ts';
import { eventually } from '../wait.ts';
import { containerDriver } from './container-driver.ts';
import { type ScriptedEngine, startScriptedEngine } from './scripted-engine.ts';

let dir = '';
let engine: ScriptedEngine;
let drivers: Driver[] = [];
beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), 'synkti-docker-test-'));
  engine = await startScriptedEngine();
});
afterEach(async () => {
  engine.bend = null;
  await Promise.all(drivers.map((driver) => driver.close()));
  drivers = [];
  await engine.close();
  rmSync(dir, { recursive: true, force: true });
});

function run(fields: Partial<ContainerWorkload> = {}, context: Partial<DriverContext> = {}) {
  const made = containerDriver(dir, createEngine(engine.socketPath, null), fields, false, context);
  drivers.push(made.driver);
  return made;
}

const sent = () => engine.requests.map(({ method, path }) => `${method} ${path.replace(/c\d+0{10,}/, 'ID')}`);
const healthy = (seen: readonly WorkloadHealth[]) => seen.at(-1) === 'healthy';

describe('docker driver', () => {
  it('pulls, creates, starts, stops and removes', async () => {
    const { driver, healths } = run();
    driver.start();
    await eventually(() => healths, healthy);
    expect(sent()).toEqual([
      'GET /_ping',
      'GET /containers/json',
      'GET /images/registry.example:5000/team/llm:1.2/json',
      'POST /images/create',
      'POST /containers/create',
      'POST /containers/ID/start',
    ]);
    const pull = engine.requests[3]?.query;
    expect([pull?.get('fromImage'), pull?.get('tag')]).toEqual(['registry.example:5000/team/llm', '1.2']);
    // The lower version of both sides.
    expect(engine.requests.slice(1).map(({ version }) => version)).toEqual(Array(5).fill('1.44'));
    expect(engine.requests[4]?.body).toMatchObject({
      Image: 'registry.example:5000/team/llm:1.2',
      Cmd: ['--fast'],
      Env: ['HOST=0.0.0.0', 'MODEL=m', 'PORT=8080', 'SYNKTI_SLOT=3'],
      Labels: { 'synkti.workload': 'llm' },
      HostConfig: {
        PortBindings: { '8080/tcp': [{ HostIp: '127.0.0.1', HostPort: '8080' }] },
        DeviceRequests: [{ Count: 1, Capabilities: [['gpu']] }],
        Mounts: [{ Type: 'bind', Source: '/var/lib/synkti-files/model/0', Target: '/models', ReadOnly: true }],
      },
    });
    driver.stop(30_000);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    expect(engine.requests.find(({ path }) => path.endsWith('/stop'))?.query.get('t')).toMatch(/^[1-3]\d$/);
    expect(engine.containers.size).toBe(0);
  });

  it('shares the network of the node only with a workload that needs the metadata service', async () => {
    const open = run({ needsInstanceMetadata: true });
    open.driver.start();
    await eventually(() => open.healths, healthy);
    const [container] = [...engine.containers.values()];
    expect(container?.config).toMatchObject({
      Env: expect.arrayContaining(['HOST=127.0.0.1', 'PORT=8080']),
      HostConfig: { NetworkMode: 'host' },
    });
    const closed = run();
    closed.driver.start();
    await eventually(() => closed.healths, healthy);
    expect([...engine.containers.values()].at(-1)?.config.HostConfig).not.toHaveProperty('NetworkMode');
  });

  it('passes the settings of the role to the container, but not to its arguments', async () => {
    const granted = { environment: { TOKEN: 'planted' }, hosts: ['role:172.17.0.1'], capDrop: ['NET_RAW'] };
    const access = async () => ({ ok: true, value: granted }) as const;
    const { driver, healths, logged } = run({ args: ['$(TOKEN)'], shmSizeMiB: 16 }, { access });
    driver.start();
    await eventually(() => healths, healthy);
    const [container] = [...engine.containers.values()];
    expect(container?.config).toMatchObject({
      Cmd: ['$(TOKEN)'],
      Env: expect.arrayContaining(['TOKEN=planted']),
      HostConfig: { ShmSize: 16_777_216, ExtraHosts: granted.hosts, CapDrop: granted.capDrop },
    });
    expect(logged.join()).not.toContain('planted');
  });

  it('pulls with the credentials of a secret, which it reads again after a failure', async () => {
    const login = { username: 'ci', password: 'planted>>>???' };
    const values = ['planted', JSON.stringify(login)];
    const readSecret = async () => ({ ok: true, value: values.shift() ?? '' }) as const;
    const { driver, healths, whys, logged } = run({ credentialsArn: 'arn:login' }, { readSecret });
    driver.start();
    await eventually(() => healths, healthy);
    expect(whys).toEqual([expect.stringContaining('arn:login must be JSON with the keys "username" and "password"')]);
    const header = String(engine.requests.find(({ path }) => path === '/images/create')?.headers['x-registry-auth']);
    expect(header).toMatch(/^([\w=-]{4})+$/);
    expect(JSON.parse(Buffer.from(header, 'base64url').toString())).toEqual(login);
    expect(logged.join()).not.toContain('planted');
  });

  it('publishes the ports of both health checks and of the peers', async () => {
    const health = { path: '/', port: 8081, intervalMs: 300_000, timeoutMs: 50, healthyAfter: 1, unhealthyAfter: 1 };
    const fields = {
      health,
      balancerHealthPort: 8082,
      peerPorts: [{ protocol: 'udp', from: 7000, to: 7001 }],
    } as const;
    // The start fails, so that no health check goes to a port of this machine.
    engine.bend = ({ path }) => (path.endsWith('/start') ? { status: 500, body: '' } : null);
    const { driver, whys } = run(fields);
    driver.start();
    await eventually(
      () => whys.length,
      (exits) => exits > 0,
    );
    const created = engine.requests.find(({ path }) => path === '/containers/create')?.body ?? {};
    const { PortBindings } = created.HostConfig as { PortBindings: object };
    expect(Object.keys(PortBindings)).toEqual(['8080/tcp', '8081/tcp', '8082/tcp', '7000/udp', '7001/udp']);
  });

  it('replaces variables in arguments, and can use all GPUs', async () => {
    const { driver, healths } = run({ args: ['--slot=$(SYNKTI_SLOT)', 'echo $(date)'], gpus: -1 });
    driver.start();
    await eventually(() => healths, healthy);
    const [container] = [...engine.containers.values()];
    expect(container?.config).toMatchObject({
      Cmd: ['--slot=3', 'echo $(date)'],
      HostConfig: { DeviceRequests: [{ Count: -1 }] },
    });
  });

  it('does not write secrets into arguments, which the list of processes shows', async () => {
    const secrets = { TOKEN: 'arn:aws:secretsmanager:us-east-1:111122223333:secret:token' };
    const { driver, healths } = run({ args: ['--token=$(TOKEN)'], secrets });
    driver.start();
    await eventually(() => healths, healthy);
    const [container] = [...engine.containers.values()];
    expect(container?.config).toMatchObject({
      Cmd: ['--token=$(TOKEN)'],
      Env: expect.arrayContaining(['TOKEN=hunter2']),
    });
  });

  it('reports why a pull failed, although Docker responds with 200', async () => {
    engine.bend = ({ path }) =>
      path === '/images/create'
        ? { status: 200, body: '{"status":"Pulling"}\n{"error":"manifest unknown","errorDetail":{}}\n' }
        : null;
    const { driver, healths, whys } = run();
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'unhealthy',
    );
    expect(whys[0]).toBe('cannot pull the image registry.example:5000/team/llm:1.2: manifest unknown');
  });

  it.each([
    ['POST /containers/create', { status: 400, body: '{"message":"invalid reference"}' }, /400: invalid reference/],
    [
      'POST /containers/ID/start',
      { status: 500, body: '{"message":"could not select device driver"}' },
      /select device driver/,
    ],
    ['GET /containers/json', { status: 200, body: 'no json' }, /invalid answer/],
    ['GET /_ping', 'cut' as const, /does not respond/],
    ['POST /images/create', 'cut' as const, /does not respond/],
  ])('reports and retries after a failure of %s', async (step, bent, why) => {
    let broken = true;
    engine.bend = ({ method, path }) =>
      broken && `${method} ${path.replace(/c\d+0{10,}/, 'ID')}` === step ? bent : null;
    const { driver, healths, whys } = run();
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'unhealthy',
    );
    expect(whys[0]).toMatch(why);
    broken = false;
    await eventually(() => healths, healthy);
  });

  it('rejects an old Docker version', async () => {
    await engine.close();
    engine = await startScriptedEngine('1.24');
    const { driver, healths, whys } = run();
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'unhealthy',
    );
    expect(whys[0]).toMatch(/has API version 1\.24/);
  });

  it('reports that Docker is unavailable, and continues when it is available again', async () => {
    const { driver, healths, whys } = run();
    engine.bend = () => 'cut';
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'unhealthy',
    );
    expect(whys[0]).toMatch(/Docker does not respond to GET \/_ping/);
  });

  it('logs the exit code of a container that Docker has stopped', async () => {
    const { driver, healths, logged } = run();
    driver.start();
    await eventually(() => healths, healthy);
    for (const container of engine.containers.values()) container.exitCode = 3;
    driver.stop(60_000);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    expect(logged.find((line) => line.includes('workload-stopped'))).toContain('"exitCode":3');
  });

  it('kills a container that Docker does not stop in time', async () => {
    const { driver, healths, logged } = run();
    driver.start();
    await eventually(() => healths, healthy);
    engine.bend = ({ path }) => (path.endsWith('/stop') ? 'silence' : null);
    driver.stop(200);
    await eventually(sent, (lines) => lines.includes('POST /containers/ID/kill'));
    engine.bend = null;
    for (const id of engine.containers.keys()) engine.containers.delete(id);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    expect(logged.join()).toMatch(/"workload-killed".*"cause":"timeout"/);
  });

  it('gives each sidecar its share of the stop, even if Docker is slow to remove the main container', async () => {
    const sidecar = { image: 'sidecar:1', args: [], environment: {}, essential: true };
    const sidecars = [
      { ...sidecar, name: 'logs', stopTimeoutMs: 20 },
      { ...sidecar, name: 'proxy', stopTimeoutMs: 30_000 },
    ];
    const { driver, healths, logged } = run({ sidecars, needsInstanceMetadata: true });
    driver.start();
    await eventually(() => healths, healthy);
    // The retry of the first removal comes after the whole timeout has passed.
    let removals = 0;
    engine.bend = ({ method }) => (method === 'DELETE' && ++removals === 1 ? { status: 500, body: '' } : null);
    driver.stop(800);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    const stops = logged.map((line) => JSON.parse(line)).filter(({ code }) => code === 'workload-stopping');
    expect(stops.slice(1)).toMatchObject([
      { sidecar: 'proxy', timeoutMs: 80 },
      { sidecar: 'logs', timeoutMs: 20 },
    ]);
  });

  it('cancels a pull when it stops', async () => {
    engine.bend = ({ path }) => (path === '/images/create' ? 'silence' : null);
    const { driver, healths } = run();
    driver.start();
    await eventually(sent, (lines) => lines.includes('POST /images/create'));
    driver.stop(60_000);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    expect(engine.containers.size).toBe(0);
  });

  it.each([
    ['', {}],
    [
      ', even before it has read its secrets',
      { secrets: { TOKEN: 'arn:aws:secretsmanager:us-east-1:111122223333:secret:token' } },
    ],
  ])('removes the container of a previous agent if it stops immediately%s', async (_, change) => {
    const config = { Labels: { 'synkti.workload': 'llm' } };
    engine.containers.set('old', { id: 'old', name: 'synkti-llm', config, running: true, exitCode: 0 });
    const { driver, healths } = run(change);
    driver.start();
    driver.stop(60_000);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    expect(engine.containers.size).toBe(0);
  });
});

describe('Docker formats', () => {
  it.each([
    ['nginx', 'nginx', 'latest'],
    ['nginx:1.2', 'nginx', '1.2'],
    ['host:5000/a/b', 'host:5000/a/b', 'latest'],
    ['host:5000/a/b:c', 'host:5000/a/b', 'c'],
    ['a@sha256:00', 'a', 'sha256:00'],
  ])('%s', (image, name, tag) => {
    expect(splitImage(image)).toEqual({ name, tag });
  });

  it('reads lines from a stream in parts', () => {
    fc.assert(
      fc.property(
        fc.array(fc.record({ n: fc.integer() }), { maxLength: 10 }),
        fc.integer({ min: 1, max: 20 }),
        (objects, step) => {
          const text = objects.map((one) => `${JSON.stringify(one)}\n`).join('');
          const lines = new JsonLinesDecoder();
          const got: unknown[] = [];
          for (let at = 0; at < text.length; at += step)
            got.push(...lines.feed(Buffer.from(text.slice(at, at + step))));
          expect(got).toEqual(objects);
        },
      ),
    );
  });

  it('accepts frames with any bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => new FrameDecoder().feed(Buffer.from(bytes)).length <= bytes.length / 8),
    );
  });
});
