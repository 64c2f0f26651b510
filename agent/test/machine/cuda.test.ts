import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { pathWithCuda } from '../../machine/cuda.ts';

it('appends the folder of the CUDA compiler once, if the node has one', () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-cuda-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  expect(pathWithCuda('/bin', folder)).toBe('/bin');
  writeFileSync(join(folder, 'nvcc'), '');
  expect(pathWithCuda(pathWithCuda('/bin', folder), folder)).toBe(`/bin:${folder}`);
});
