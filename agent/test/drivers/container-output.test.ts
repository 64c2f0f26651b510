import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createOutputCopier } from '../../drivers/container-output.ts';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import type { OutputPart } from '../../drivers/docker-streams.ts';

let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'synkti-output-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

const part = (stream: number, time: string, text: string): OutputPart => ({
  stream,
  time: `2026-01-17T10:00:00.${time}Z`,
  text: Buffer.from(text),
});

/** An engine that has these parts. */
const engineOf = (parts: OutputPart[]): Pick<DockerEngine, 'output'> => ({
  output: async (_id, { since = '0' }, onPart) => {
    const from = Math.floor(Number(since)) * 1_000;
    parts.filter(({ time }) => Date.parse(time) >= from).forEach(onPart);
    return { ok: true, value: null };
  },
});

it('copies each line once, although Docker writes a later line of the other stream first', async () => {
  const parts = [part(2, '000002000', 'third\n'), part(1, '000001000', 'second\n')];
  const path = join(dir, 'web.log');
  const copy = createOutputCopier(engineOf(parts), path);
  await copy.finish('web');
  parts.push(part(1, '000003000', 'last'));
  await copy.finish('web');
  copy.close();
  expect(readFileSync(path, 'utf8')).toBe('third\nsecond\nlast\n');
});

it('copies each line once after a restart of the agent, at each nanosecond', async () => {
  for (let ns = 123_456_000; ns < 123_457_000; ns += 10) {
    const path = join(dir, `${ns}.log`);
    const parts = [part(1, String(ns), 'first\n')];
    for (const text of ['first\n', 'first\nsecond\n']) {
      const copy = createOutputCopier(engineOf(parts), path);
      await copy.finish('web');
      copy.close();
      expect(readFileSync(path, 'utf8'), String(ns)).toBe(text);
      parts.push(part(1, String(ns + 2_000), 'second\n'));
    }
  }
});

it('copies each line once if it follows a container again, as after an outage of Docker', async () => {
  const followers: ((part: OutputPart) => void)[] = [];
  const engine: Pick<DockerEngine, 'output'> = {
    async output(_id, { follow }, onPart) {
      followers.push(onPart);
      if (follow !== undefined) await once(follow, 'abort');
      return { ok: true, value: null };
    },
  };
  const path = join(dir, 'web.log');
  const copy = createOutputCopier(engine, path);
  copy.follow('web');
  copy.follow('web');
  for (const onPart of followers) onPart(part(1, '000001000', 'first\n'));
  copy.close();
  expect(readFileSync(path, 'utf8')).toBe('first\n');
});
