import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { publicationProblems } from '../../scripts/publication.ts';

const repository = 'https://github.com/acme/synkti';
const manifest = (url: string, more = {}) => JSON.stringify({ repository: { url }, ...more });
const READY = { packageJson: manifest(`git+${repository}.git`), security: 'Write to us.', repository };

it('accepts a package that names its own repository and a contact', () => {
  expect(publicationProblems(READY)).toEqual([]);
});

it.each([
  [{ packageJson: manifest('https://github.com/other/synkti.git') }, 'and not https://github.com/acme/synkti'],
  [{ packageJson: manifest(repository, { go: 'example.invalid/synkti' }) }, 'example.invalid'],
  [{ security: '<!-- PLACEHOLDER: Add a contact. -->' }, 'security contact'],
])('refuses %j', (change, problem) => {
  expect(publicationProblems({ ...READY, ...change })).toEqual([expect.stringContaining(problem)]);
});

it('runs before each job of the release workflow', () => {
  const { jobs } = parse(readFileSync(new URL('../../.github/workflows/release.yml', import.meta.url), 'utf8'));
  const first = (name: string): string => (jobs[name].needs === undefined ? name : first(jobs[name].needs));
  expect(new Set(Object.keys(jobs).map(first))).toEqual(new Set(['placeholders']));
  expect(JSON.stringify(jobs.placeholders)).toContain('scripts/check-publication.ts');
});
