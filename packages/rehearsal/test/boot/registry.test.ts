import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isOnlyLoopback } from '@synkti/core/loopback';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { registriesIn } from '../../src/boot/node.ts';
import { ImageRegistry } from '../../src/boot/registry.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synkti-test-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const get = (port: number, host: string, path: string): Promise<{ status: number; body: string }> =>
  new Promise((resolve, reject) => {
    const asked = request({ host: '127.0.0.1', port, path, headers: { host } }, (answer) => {
      let body = '';
      answer.on('data', (data) => {
        body += data;
      });
      answer.on('end', () => resolve({ status: answer.statusCode ?? 0, body }));
    });
    asked.on('error', reject);
    asked.end();
  });

const digest = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex')}`;

it('serves images of the engine as a registry', async () => {
  const calls: string[] = [];
  const run = async (...args: readonly string[]): Promise<string> => {
    calls.push(args.at(-1) ?? '');
    if (args.at(-1)?.includes('missing')) throw new Error('No such image');
    const files = join(folder, 'files');
    mkdirSync(files, { recursive: true });
    writeFileSync(join(files, 'config.json'), '{}');
    writeFileSync(join(files, 'layer.tar'), 'a layer');
    writeFileSync(join(files, 'manifest.json'), JSON.stringify([{ Config: 'config.json', Layers: ['layer.tar'] }]));
    execFileSync('tar', ['-cf', args[2] ?? '', '-C', files, '.']);
    return '';
  };
  const registry = new ImageRegistry(folder, { host: [], run });
  const port = await registry.listen(0);
  const { status, body } = await get(port, 'public.ecr.aws', '/v2/nginx/nginx/manifests/1.29');
  expect(status).toBe(200);
  expect(JSON.parse(body).layers).toMatchObject([{ size: 7, digest: digest('a layer') }]);
  expect(await get(port, 'public.ecr.aws', `/v2/nginx/nginx/manifests/${digest(body)}`)).toEqual({ status, body });
  expect((await get(port, 'x', `/v2/nginx/nginx/blobs/${digest('a layer')}`)).body).toBe('a layer');
  const missing = await get(port, '127.0.0.1', '/v2/library/missing/manifests/1');
  expect(missing).toMatchObject({ status: 404, body: expect.stringContaining('No such image') });
  expect(calls).toEqual(['public.ecr.aws/nginx/nginx:1.29', 'missing:1']);
});

it('finds the registries of the images that a boot script pulls', () => {
  const script = [
    'retry docker pull --quiet public.ecr.aws/nginx/nginx:1.29 || true',
    "retry docker pull --quiet 'localhost:5000/my app'",
    'retry docker pull --quiet library/redis',
  ].join('\n');
  expect(registriesIn(script)).toEqual(['127.0.0.1', 'public.ecr.aws', 'localhost:5000']);
});

it('recognizes a network without a way out', () => {
  const head = 'Inter-|   Receive\n face |bytes    packets\n';
  expect(isOnlyLoopback(`${head}    lo:  120       2\n`)).toBe(true);
  expect(isOnlyLoopback(`${head}    lo:  120       2\n  eth0: 5 1\n`)).toBe(false);
});
