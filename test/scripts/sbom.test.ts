import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { bundledVulnerabilities, isReport, type Sbom } from '../../scripts/sbom.ts';

const root = join(import.meta.dirname, '..', '..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const sbom: Sbom = JSON.parse(read('dist/sbom.cdx.json'));

it('the bill of materials lists each bundled package once, with the version of the lockfile', () => {
  const notices = [...read('dist/NOTICES.txt').matchAll(/^-{80}\n(\S+) (\S+) \(/gm)];
  expect(notices.length).toBeGreaterThan(90);
  const listed = sbom.components.map(({ name, version }) => `${name} ${version}`);
  expect(listed).toEqual([...new Set(notices.map(([, name, version]) => `${name} ${version}`))]);
  const { packages } = JSON.parse(read('package-lock.json'));
  expect(sbom.components.find(({ name }) => name === 'zod')).toEqual({
    type: 'library',
    'bom-ref': `pkg:npm/zod@${packages['node_modules/zod'].version}`,
    name: 'zod',
    version: packages['node_modules/zod'].version,
    purl: `pkg:npm/zod@${packages['node_modules/zod'].version}`,
    licenses: [{ expression: 'MIT' }],
  });
});

it('the audit reports bundled packages with an advisory, not the tools of the developers', () => {
  const advisory = { title: 'Reads too much', url: 'https://github.com/advisories/GHSA-0' };
  const vulnerability = { severity: 'high', range: '<=99', via: [advisory] };
  const report = {
    vulnerabilities: { zod: vulnerability, vitest: vulnerability, pino: { ...vulnerability, via: ['zod'] } },
  };
  expect(bundledVulnerabilities(report, sbom)).toEqual([
    expect.stringMatching(/^zod \S+, high, versions <=99: Reads too much \(https:\S+\)$/),
  ]);
  expect(isReport({ message: '405 Method Not Allowed', error: { summary: '' } })).toBe(false);
});
