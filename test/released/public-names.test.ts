/** A name that the previous release has may go, but the changelog must tell its users. */
import { readFileSync } from 'node:fs';
import { PREVIOUS } from '@synkti/testing/releases';
import { expect, it } from 'vitest';
import { publicNames } from './public-names.ts';

const read = (lines: readonly string[]) =>
  new Map(lines.map((line) => line.split(': ')).map(([subject = '', names = '']) => [subject, names.split(' ')]));

const textOf = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8').trimEnd();

it('the changelog names each public name that is gone', async () => {
  const [changes = ''] = textOf('../../CHANGELOG.md').split(`\n## ${PREVIOUS.version}`);
  const names = read(await publicNames());
  const missing = [...read(textOf(`${PREVIOUS.version}.txt`).split('\n'))].flatMap(([subject, released]) =>
    released.filter((name) => !names.get(subject)?.includes(name)),
  );
  expect(missing.filter((name) => !changes.includes(name))).toEqual([]);
});
