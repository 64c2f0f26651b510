import { lstatSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { OwnLinks } from '../../../../agent/tasks/files/own-links.js';

it("hides the agent's links from a file's change time, and keeps no file open", () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-links-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [state, link] = [join(folder, 'state'), join(folder, 'link')];
  writeFileSync(state, 'step 1');
  const { ctimeNs } = lstatSync(state, { bigint: true });
  const countOpenFiles = () => readdirSync('/dev/fd').length;
  const openBefore = countOpenFiles();
  const links = new OwnLinks();
  for (let i = 0; i < 200; i++) {
    links.link(Buffer.from(state), link);
    links.unlink(link);
  }
  links.unlink(join(folder, 'missing'));
  expect(links.changedNs(lstatSync(state, { bigint: true }))).toBe(ctimeNs);
  expect(readdirSync(folder)).toEqual(['state']);
  expect(countOpenFiles()).toBeLessThan(openBefore + 100);
});
