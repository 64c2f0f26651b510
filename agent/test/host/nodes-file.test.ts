import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { listeningAddress, maintainNodesFile, nodesFilePath } from '../../host/nodes-file.ts';
import { eventually } from '../wait.ts';

function setUp() {
  const stateDir = mkdtempSync(join(tmpdir(), 'synkti-nodes-'));
  const end = new AbortController();
  onTestFinished(() => {
    end.abort();
    rmSync(stateDir, { recursive: true, force: true });
  });
  const path = nodesFilePath(stateDir);
  return { path, end: end.signal, read: () => JSON.parse(readFileSync(path, 'utf8')).format };
}

it('writes a file that all users can read, and replaces it only when the list changes', async () => {
  const { path, end, read } = setUp();
  let format = 1;
  const list = () => ({ format, nodes: [] });
  const refresh = maintainNodesFile(path, list, () => {}, end);
  expect([path, dirname(path)].map((one) => statSync(one).mode & 0o777)).toEqual([0o644, 0o755]);
  const { ino } = statSync(path);
  refresh();
  expect(statSync(path).ino).toBe(ino);
  format = 2;
  await eventually(read, (seen) => seen === 2, 30_000);
  expect(statSync(path).ino).not.toBe(ino);
});

it('logs once that it cannot write the file, and tries again', () => {
  const { path, end, read } = setUp();
  writeFileSync(dirname(path), '');
  const codes: string[] = [];
  const list = () => ({ format: 1, nodes: [] });
  const refresh = maintainNodesFile(path, list, (_, code) => codes.push(code), end);
  refresh();
  expect(codes).toEqual(['nodes-file-not-written']);
  rmSync(dirname(path));
  refresh();
  expect(read()).toBe(1);
});

it('uses private addresses on AWS, and the addresses that nodes bind in a rehearsal', () => {
  expect(listeningAddress('10.0.1.7', '0.0.0.0')).toBe('10.0.1.7');
  expect(listeningAddress('10.0.1.7', '127.0.0.1')).toBe('10.0.1.7');
  expect(listeningAddress('127.64.2.11', '127.65.1.10')).toBe('127.65.2.11');
  expect(listeningAddress('127.66.2.11', '127.0.0.1')).toBe('127.0.0.1');
});
