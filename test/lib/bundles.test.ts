import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { App, Stack } from 'aws-cdk-lib';
import { build } from 'esbuild';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { bundle } from '../../lib/bundles.ts';

const inApp = (bundles: string): Stack => new Stack(new App({ context: { 'synkti:bundles': bundles } }), 'Test');

describe('bundle()', () => {
  it('finds a bundle in the folder of the context', () => {
    const folder = join(import.meta.dirname, 'bundles');
    expect(bundle(inApp(folder), 'agent.mjs')).toEqual({
      path: join(folder, 'agent.mjs'),
      sha256: expect.stringMatching(/^[0-9a-f]{64}$/),
    });
  });

  it('names the missing bundle and the fix', () => {
    expect(() => bundle(inApp('/nowhere'), 'agent.mjs')).toThrow(
      'Cannot find the bundle agent.mjs in /nowhere. Run "npm run build" in the synkti package.',
    );
  });

  it('ignores the folder of the app', () => {
    expect(() => bundle(inApp('dist'), 'agent.mjs')).toThrow(/is dist\. Use an absolute path/);
  });
});

describe('shipped bundles', () => {
  let root = '';
  beforeEach(() => {
    // Here, the module finds the CDK.
    root = mkdtempSync(join(import.meta.dirname, '../../node_modules/.synkti-package-'));
  });
  afterEach(() => rmSync(root, { recursive: true, force: true }));

  it.each([
    ['in the repository', 'lib/bundles.mjs'],
    ['in the installed package', 'dist/lib/bundles.mjs'],
  ])('are found by the module %s', async (_where, module) => {
    mkdirSync(join(root, 'dist'), { recursive: true });
    writeFileSync(join(root, 'dist/agent.mjs'), '');
    cpSync(join(import.meta.dirname, '../../package.json'), join(root, 'package.json'));
    await build({
      entryPoints: [join(import.meta.dirname, '../../lib/bundles.ts')],
      outfile: join(root, module),
      bundle: true,
      packages: 'external',
      format: 'esm',
      platform: 'node',
    });
    const moved: { bundle: typeof bundle } = await import(pathToFileURL(join(root, module)).href);
    expect(moved.bundle(new Stack(new App(), 'Test'), 'agent.mjs').path).toBe(join(root, 'dist/agent.mjs'));
  });
});
