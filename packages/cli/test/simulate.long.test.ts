import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { Command } from 'commander';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { register as registerSimulate } from '../src/simulate/simulate.ts';
import { register as registerSweep } from '../src/simulate/sweep.ts';
import { openSweep } from '../src/simulate/sweep-folder.ts';

const folder = mkdtempSync(join(tmpdir(), 'synkti-cli-'));
const file = (name: string, text?: string): string => {
  if (text !== undefined) writeFileSync(join(folder, name), text);
  return join(folder, name);
};
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => {
  vi.restoreAllMocks();
  process.exitCode = undefined;
});

async function run(...args: string[]): Promise<string> {
  let out = '';
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    out += String(text);
    return true;
  });
  const program = new Command('synkti').exitOverride();
  registerSimulate(program);
  registerSweep(program);
  for (const command of program.commands) command.exitOverride().configureOutput({ writeErr: () => {} });
  await program.parseAsync(args, { from: 'user' });
  return out;
}

const twice = ['--runs', '2', '--jobs', '1'];
const small = ['--tasks', '20', '--duration', '12', ...twice];

describe('synkti simulate', () => {
  it.each([
    ['synkti', true],
    ['synkti-capped', false],
  ])('says whether the policy %s ignores --max-zone-spot-percent', async (policy, isIgnored) => {
    const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    await run('simulate', ...twice, '--workload', 'service', '--policies', policy, '--max-zone-spot-percent', '50');
    expect(stderr.mock.calls.join().includes('affects only the policy')).toBe(isIgnored);
  });

  it('prints a table and writes JSON and a page', async () => {
    const out = await run('simulate', ...small, '--output', file('r.json'), '--report', file('r.html'));
    expect(out).toMatch(/greedy-optimal/);
    expect(out).toMatch(/seed 1, 2 runs/);
    expect(JSON.parse(readFileSync(file('r.json'), 'utf8')).policies).toHaveLength(9);
    expect(readFileSync(file('r.html'), 'utf8')).toContain('<!doctype html>');
  });

  it('accepts values with units', async () => {
    const units = [
      '--notice',
      '2m',
      '--preemption-rate',
      '5%',
      '--duration',
      '12h',
      '--idle',
      '300s',
      '--full-share',
      '80%',
    ];
    const plain = [
      '--notice',
      '120',
      '--preemption-rate',
      '0.05',
      '--duration',
      '12',
      '--idle',
      '300',
      '--full-share',
      '0.8',
    ];
    const few = ['simulate', '--tasks', '5', '--runs', '1', '--jobs', '1', '--json'];
    expect(await run(...few, ...units)).toBe(await run(...few, ...plain));
  });

  it.each([
    [['--replicas', '8'], '--replicas needs --workload service, not tasks'],
    [['--report', 'same', '--output', './same'], 'Give each its own file'],
  ])('refuses %j', (flags, message) => expect(run('simulate', ...flags)).rejects.toThrow(message));

  it.each(['tasks', 'service', 'scaling'])('prints tables of 80 columns for %s', async (workload) => {
    const out = await run('simulate', '--workload', workload, ...twice);
    expect(
      Math.max(
        ...stripVTControlCharacters(out)
          .split('\n')
          .map((line) => line.length),
      ),
    ).toBeLessThanOrEqual(80);
  });

  it('prints the same JSON that --output writes', async () => {
    expect(await run('simulate', ...small, '--json', '--output', file('c.json'))).toBe(
      readFileSync(file('c.json'), 'utf8'),
    );
  });

  it('writes the same JSON with and without a page', async () => {
    await run('simulate', ...small, '--output', file('a.json'));
    await run('simulate', ...small, '--output', file('b.json'), '--report', file('b.html'));
    expect(readFileSync(file('a.json'), 'utf8')).toBe(readFileSync(file('b.json'), 'utf8'));
  });

  it.each([
    [['--tasks', '-5'], /--tasks must be/],
    [['--tasks', 'many'], /--tasks must be a number, got many/],
    [['--gpu-memory', '0'], /--gpu-memory must be/],
    [['--jobs', '0'], /--jobs must be/],
    [['--policies', ','], /--policies is empty/],
    [['--output', ''], /Cannot write --output : the path is empty/],
    [['--market', 'stock'], /--market must be one of ou, constant/],
    [['--context', '8192'], /need --model-size/],
    [['--load', '/nowhere.csv'], /Cannot read --load \/nowhere.csv/],
    [['--load', 'daily', '--workload', 'job'], /--load needs --workload scaling, not job/],
    [['--trace', '/nowhere.json'], /Cannot read --trace \/nowhere.json/],
    [['--policy', '/nowhere.mjs'], /--policy \/nowhere.mjs/],
    [['--output', '/nowhere/x.json'], /Cannot write --output \/nowhere\/x.json/],
    [['--report', folder], /it exists and is not a file/],
  ])('rejects %s with exit code 2', async (args, message) => {
    const before = readdirSync(folder);
    const failure = run('simulate', ...args);
    await expect(failure).rejects.toThrow(message);
    await expect(failure).rejects.toMatchObject({ name: 'UserError' });
    expect(readdirSync(folder)).toEqual(before);
  });
});

describe('synkti sweep', () => {
  const grid =
    '{"base":{"tasks":10,"duration":12,"runs":2},"axes":[{"name":"p","values":[{"label":"a","set":{}},{"label":"b","set":{"tasks":11}}]}]}';

  it('writes JSON, CSV, and a heat map, and continues after an incomplete line', async () => {
    const out = join(folder, 'sweep');
    await run('sweep', file('g.json', grid), '--output', out, '--jobs', '1');
    const whole = readFileSync(join(out, 'results.json'), 'utf8');
    const progress = readFileSync(join(out, 'progress.jsonl'), 'utf8');
    writeFileSync(join(out, 'progress.jsonl'), progress.slice(0, -200));
    expect(await run('sweep', file('g.json'), '--output', out, '--jobs', '1')).toMatch(
      /1 of 2 scenarios are already complete/,
    );
    expect(readFileSync(join(out, 'results.json'), 'utf8')).toBe(whole);
    expect(existsSync(join(out, 'heat-map.html'))).toBe(true);
    expect(await run('sweep', file('g.json'), '--output', out, '--json')).toBe(whole);
    expect(readFileSync(join(out, 'results.csv'), 'utf8').split('\n')).toHaveLength(1 + 2 * 8 + 1);
  });

  it('ends with 130 after Ctrl-C, and continues later', async () => {
    const out = join(folder, 'canceled');
    const idle = process.listenerCount('SIGINT');
    const canceled = run('sweep', file('g.json', grid), '--output', out, '--jobs', '1');
    await vi.waitFor(() => expect(process.listenerCount('SIGINT')).toBeGreaterThan(idle));
    process.emit('SIGINT', 'SIGINT');
    expect(await canceled).toMatch(/[01] of 2 scenarios/);
    expect(process.exitCode).toBe(130);
    process.exitCode = undefined;
    expect(await run('sweep', file('g.json'), '--output', out, '--jobs', '1')).toMatch(/2 of 2 scenarios/);
    expect(process.exitCode).toBeUndefined();
  });

  it('rejects an invalid grid or the folder of another grid before it creates files', async () => {
    expect(() => openSweep(join(folder, 'sweep'), ['another'])).toThrow(/another grid/);
    await expect(run('sweep', file('bad.json', '{"axes":1}'), '--output', join(folder, 'no'))).rejects.toThrow(
      /"axes" must be/,
    );
    const value = (label: string, set = '{}'): string => `{"label":"${label}","set":${set}}`;
    for (const [values, message] of [
      [`${value('x')},${value('x')}`, /the label "x" twice/],
      [value('x', '{"policies":["gredy"]}'), /scenario x: unknown policy gredy/],
    ] as const) {
      const text = `{"axes":[{"name":"p","values":[${values}]}]}`;
      await expect(run('sweep', file('bad.json', text), '--output', join(folder, 'no'))).rejects.toThrow(message);
    }
    expect(existsSync(join(folder, 'no'))).toBe(false);
  });

  it('reports a folder that cannot be created', async () => {
    const failure = run('sweep', file('g.json', grid), '--output', '/dev/null/x');
    await expect(failure).rejects.toThrow(/--output \/dev\/null\/x is not writable/);
  });
});
