import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { readEcrLogin } from '@synkti/aws/ecr-login';
import { failure, success } from '@synkti/core/result';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { describe, expect, it } from 'vitest';
import type { ContainerConfig } from '../../drivers/container-config.ts';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import type { DriverContext } from '../../drivers/driver.ts';
import { createPinning } from '../../drivers/pinned-container.ts';

const REPOSITORY = '123456789012.dkr.ecr.eu-west-1.amazonaws.com/shop';
const [TAG, TRIED, NEWER] = [`${REPOSITORY}:stable`, `${REPOSITORY}@sha256:1`, `${REPOSITORY}@sha256:2`];
const [COMMIT, LATER_COMMIT] = ['a'.repeat(40), 'b'.repeat(40)];
const LOGIN = { username: 'AWS', password: 'token' };

/** A node whose boot script has pulled the tag, which has moved since the trial. */
function node(recorded: Record<string, string>, pullError?: string) {
  const seen = { pulls: [] as unknown[], removed: [] as string[], paths: [] as unknown[] };
  const reported: Record<string, string> = {};
  const engine = {
    hasImage: async (image: string) => success(image === TAG),
    identifyImage: async (image: string) => success({ id: '', reference: image === TAG ? NEWER : image }),
    async pull(image: string, _: number, __: AbortSignal, login: unknown) {
      seen.pulls.push([image, login]);
      return pullError === undefined ? success(null) : failure({ status: 500, message: pullError });
    },
    async exec(_: string, command: string[]) {
      seen.paths.push(command.at(-1));
      return success({ exitCode: 0, pid: 1, output: LATER_COMMIT });
    },
    remove: async (id: string) => seen.removed.push(id),
  } as unknown as DockerEngine;
  const context = {
    log: () => {},
    readEcrLogin: async () => success(LOGIN),
    pins: {
      recorded: () => recorded,
      report: (key: string, value: string) => Object.assign(reported, { [key]: value }),
    },
  } as unknown as DriverContext;
  const workload = { name: 'web', image: TAG, hubModel: { id: 'Qwen/Qwen3-8B', branch: 'main' } } as ContainerWorkload;
  const pinning = createPinning(engine, workload, context);
  async function start() {
    const config = { Image: TAG, Cmd: ['Qwen/Qwen3-8B'], Labels: {} } as unknown as ContainerConfig;
    const result = await pinning.configure(config, new AbortController().signal);
    if (!result.ok) return result.error;
    pinning.onContainer(result.value.Labels);
    return [result.value.Image, ...(result.value.Cmd ?? []).slice(1)].join(' ');
  }
  return { pinning, start, reported, ...seen };
}

describe('a container of a service', () => {
  it('reports the digest and the commit that it has got in a trial', async () => {
    const { pinning, start, reported, paths } = node({});
    expect(await start()).toBe(TAG);
    await pinning.onHealthy('c1');
    expect(reported).toEqual({ 'image:web': NEWER, 'model:web': LATER_COMMIT });
    expect(paths).toEqual(['models--Qwen--Qwen3-8B/refs/main']);
  });

  it('runs the recorded ones afterwards, and logs in to ECR for that', async () => {
    const recorded = { 'image:web': TRIED, 'model:web': COMMIT };
    const { pinning, start, reported, pulls } = node(recorded);
    expect(await start()).toBe(`${TRIED} --revision=${COMMIT}`);
    await pinning.onHealthy('c1');
    expect([reported, pulls]).toEqual([recorded, [[TRIED, LOGIN]]]);
  });

  it('runs and reports the tag if the recorded image is gone, but not if the registry is down', async () => {
    const gone = node({ 'image:web': TRIED }, 'manifest unknown: Requested image not found');
    expect([await gone.start(), gone.reported]).toEqual([TAG, { 'image:web': NEWER }]);
    const down = node({ 'image:web': TRIED }, 'dial tcp: i/o timeout');
    expect([await down.start(), down.reported]).toEqual(['dial tcp: i/o timeout', {}]);
  });

  it('loads the branch for one run if the recorded commit is gone, but not after another error', async () => {
    const { pinning, start, removed } = node({ 'model:web': COMMIT });
    await start();
    await pinning.onExit('c1', 'CUDA out of memory');
    expect(await start()).toContain(COMMIT);
    await pinning.onExit('c1', 'huggingface_hub.errors.RevisionNotFoundError: 404 Client Error');
    expect(await start()).toBe(TAG);
    await pinning.onExit('c2', 'Invalid repository ID or local directory specified');
    expect(await start()).toContain(COMMIT);
    expect(removed).toEqual(['c1', 'c2']);
  });
});

it.each([
  [200, { authorizationData: [{ authorizationToken: btoa('AWS:token') }] }, success(LOGIN)],
  [400, { __type: 'AccessDeniedException' }, failure('ecr:GetAuthorizationToken fails with AccessDeniedException')],
])('reads a response of ECR with status %d', async (status, body, expected) => {
  const server = createServer((_, response) => response.writeHead(status).end(JSON.stringify(body)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const login = await readEcrLogin('eu-west-1', async () => ({ accessKeyId: 'a', secretAccessKey: 'b' }), url);
  server.close().closeAllConnections();
  expect(login).toEqual(expected);
});
