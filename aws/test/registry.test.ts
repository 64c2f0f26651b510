/** The check of an image against a registry and an ECR that run on this machine. */
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { parseImageName } from '@synkti/core/spec/images';
import { afterEach, describe, expect, it } from 'vitest';
import { hasEcrImage, hasImage } from '../registry.ts';

type Answer = readonly [status: number, body?: object | string, headers?: Record<string, string>];

let server: Server | null = null;
afterEach(() => void server?.close().closeAllConnections());

/** Returns the host and the port of the server. */
async function serve(answer: (request: IncomingMessage, body: string) => Answer): Promise<string> {
  const started = createServer(async (request, response) => {
    const [status, body = '', headers = {}] = answer(request, await text(request));
    response.writeHead(status, headers).end(typeof body === 'string' ? body : JSON.stringify(body));
  });
  server = started;
  await new Promise<void>((resolve) => started.listen(0, '127.0.0.1', resolve));
  return `127.0.0.1:${(started.address() as AddressInfo).port}`;
}

const access = {
  credentials: async () => ({ accessKeyId: 'test', secretAccessKey: 'test' }),
  isEmulated: true,
  signal: new AbortController().signal,
};

it.each([
  ['nginx', 'registry-1.docker.io library/nginx latest'],
  ['docker.io/nginx:1.29', 'registry-1.docker.io library/nginx 1.29'],
  ['vllm/vllm-openai:v1', 'registry-1.docker.io vllm/vllm-openai v1'],
  ['localhost/shop', 'localhost shop latest'],
  ['registry.example:5000/team/shop', 'registry.example:5000 team/shop latest'],
  ['ghcr.io/team/shop:1@sha256:ab', 'ghcr.io team/shop sha256:ab'],
])('reads the name %s as Docker does', (image, parts) => {
  const { registry, repository, reference, ecr } = parseImageName(image);
  expect([`${registry} ${repository} ${reference}`, ecr]).toEqual([parts, null]);
});

describe('a registry', () => {
  it('is asked with an anonymous token, and without a pull', async () => {
    const requests: string[] = [];
    const host: string = await serve(({ method, url, headers }) => {
      requests.push(`${method} ${url}`);
      if (url?.startsWith('/token')) return [200, { token: 't' }];
      const challenge = { 'www-authenticate': `Bearer realm="http://${host}/token",service="hub"` };
      return headers.authorization === 'Bearer t' ? [200] : [401, '', challenge];
    });
    expect(await hasImage(`${host}/team/shop:1`, access)).toBe(true);
    expect(requests).toEqual([
      'HEAD /v2/team/shop/manifests/1',
      'GET /token?service=hub&scope=repository%3Ateam%2Fshop%3Apull',
      'HEAD /v2/team/shop/manifests/1',
    ]);
  });

  it.each(['MANIFEST_UNKNOWN', 'NAME_UNKNOWN'])('lacks an image if it answers %s', async (code) => {
    const host = await serve(() => [404, { errors: [{ code }] }]);
    expect(await hasImage(`${host}/shop:1`, access)).toBe(false);
  });

  it.each<readonly [Answer, string]>([
    [[404, '<h1>Not Found</h1>'], 'status 404'],
    [[429], 'status 429'],
    [[401, '', { 'www-authenticate': 'Basic realm="registry"' }], 'requires a login'],
  ])('gives no verdict with the answer %j', async (answer, reason) => {
    const host = await serve(() => answer);
    await expect(hasImage(`${host}/shop:1`, access)).rejects.toThrow(reason);
  });

  it('on this machine is not that of a cluster in AWS', async () => {
    const host = await serve(() => [200]);
    await expect(hasImage(`${host}/shop:1`, { ...access, isEmulated: false })).rejects.toThrow('Only the nodes');
  });
});

describe('ECR', () => {
  const REGISTRY = '123456789012.dkr.ecr.eu-west-1.amazonaws.com';
  const NOT_FOUND: Answer = [400, { __type: 'ImageNotFoundException' }];
  let inputs: unknown[] = [];

  async function ask(image: string, described: Answer, prefix = 'cache'): Promise<boolean> {
    inputs = [];
    const host = await serve(({ headers }, body) => {
      inputs.push([headers['x-amz-target'], /eu-west-1\/ecr\//.test(headers.authorization ?? ''), JSON.parse(body)]);
      return inputs.length === 1 ? described : [200, { pullThroughCacheRules: [{ ecrRepositoryPrefix: prefix }] }];
    });
    return hasEcrImage(parseImageName(`${REGISTRY}/${image}`), new URL(`http://${host}`), access);
  }

  it.each([
    ['team/shop:1', { imageTag: '1' }],
    ['team/shop@sha256:ab', { imageDigest: 'sha256:ab' }],
  ])('is asked for %s in the account and the Region of the image', async (image, id) => {
    expect(await ask(image, [200, { imageDetails: [{}] }])).toBe(true);
    const input = { registryId: '123456789012', repositoryName: 'team/shop', imageIds: [id] };
    expect(inputs).toEqual([['AmazonEC2ContainerRegistry_V20150921.DescribeImages', true, input]]);
  });

  it.each<readonly [string, Answer]>([
    ['deleted', NOT_FOUND],
    ['deleted with its repository', [400, { __type: 'RepositoryNotFoundException' }]],
    ['archived', [200, { imageDetails: [{ imageStatus: 'ARCHIVED' }] }]],
  ])('lacks an image that was %s', async (_, answer) => {
    expect(await ask('cached-shop:1', answer)).toBe(false);
  });

  it.each(['cache', 'ROOT'])('gives no verdict on an image that the rule for %s can fetch again', async (prefix) => {
    await expect(ask('cache/nginx:1', NOT_FOUND, prefix)).rejects.toThrow('pull through cache');
  });

  it('gives no verdict without the permission', async () => {
    const denied = ask('shop:1', [400, { __type: 'AccessDeniedException' }]);
    await expect(denied).rejects.toThrow('ecr:DescribeImages fails with AccessDeniedException');
  });
});
