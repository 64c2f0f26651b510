/** examples/batch-inference, with signals and a server that fails. test/integ/journeys/batch-inference.ts rehearses it. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from '@synkti/agent/test/wait';
import { PYTHON } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished } from 'vitest';

const EXAMPLE = join(import.meta.dirname, '../../examples/batch-inference');
const SERVER = join(import.meta.dirname, 'batch-server.py');

const request = (prompt: string, more: object = {}) => ({
  custom_id: prompt,
  method: 'POST',
  url: '/v1/completions',
  body: { prompt },
  ...more,
});
const numbered = (count: number) => Array.from({ length: count }, (_, index) => request(`é\u2028${index}`));
const linesOf = (text: string): string[] => text.split('\n').slice(0, -1);

function batch(requests: readonly object[], shards = 1) {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-batch-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const at = (path: string): string => join(folder, path);
  const lines = (path: string): string[] => (existsSync(at(path)) ? linesOf(readFileSync(at(path), 'utf8')) : []);
  const write = (all: readonly object[]): void =>
    writeFileSync(at('requests.jsonl'), all.map((one) => JSON.stringify(one)).join('\r\n'));
  write(requests);
  const base = { ...process.env, PYTHONDONTWRITEBYTECODE: '1' };

  function start(shard: number, variables: object = {}, flags: readonly string[] = []) {
    const [ckpt, out] = [at(`ckpt${shard}`), at(`results/${shard}`)];
    for (const path of [ckpt, out]) mkdirSync(path, { recursive: true });
    const places = { SYNKTI_CHECKPOINT_DIR: ckpt, SYNKTI_CHECKPOINT_MARKER: at('marker'), SYNKTI_OUTPUT_DIR: out };
    const env = { ...base, ...places, SYNKTI_ARRAY_INDEX: String(shard), ASKED: at('asked'), ...variables };
    const options = ['requests.jsonl', '--shards', String(shards), '--concurrency', '4', ...flags];
    const args = [join(EXAMPLE, 'run_batch.py'), ...options, '--', 'python3', SERVER];
    const child = spawn('python3', args, { cwd: folder, env });
    onTestFinished(() => void child.kill());
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
    return { child, ended: once(child, 'close').then(([code]) => ({ code, output })) };
  }

  function merge(...flags: string[]) {
    const args = [join(EXAMPLE, 'merge.py'), ...flags, 'requests.jsonl', 'results'];
    const { status, stdout, stderr } = spawnSync('python3', args, { cwd: folder, env: base, encoding: 'utf8' });
    return { status, stderr, results: linesOf(stdout).map((line) => JSON.parse(line)) };
  }
  return { at, lines, write, start, merge };
}

describe.skipIf(PYTHON === null)('batch inference', { tags: ['python'], timeout: 600_000 }, () => {
  it.each(['SIGUSR1', 'SIGTERM', 'SIGKILL'] as const)('answers each request once after %s', async (signal) => {
    const requests = numbered(40);
    const { at, lines, start, merge } = batch(requests);
    const first = start(0, { HANGS_AT: requests[20]?.custom_id });
    const asked = await eventually(
      () => lines('asked'),
      (seen) => seen.length > 20,
    );
    first.child.kill(signal);
    // A crash of the node also ends the server.
    if (signal === 'SIGKILL') process.kill(Number.parseInt(asked[0] ?? '', 10), signal);
    expect((await first.ended).code).not.toBe(0);
    const saved = lines('ckpt0/results.jsonl').length;
    expect(saved).toBeGreaterThan(10);
    if (signal === 'SIGKILL') appendFileSync(at('ckpt0/results.jsonl'), '{"id": "batch_req_');
    else expect(JSON.parse(readFileSync(at('marker'), 'utf8')).progress).toBeCloseTo(saved / 40, 1);

    rmSync(at('asked'));
    expect(await start(0).ended).toMatchObject({ code: 0, output: expect.stringMatching(/"answers": 40, .*\n$/) });
    expect(lines('asked')).toHaveLength(40 - saved);
    expect(lines('ckpt0/results.jsonl').map((line) => JSON.parse(line))).toHaveLength(40);
    const answers = merge().results.map(({ custom_id, response }) => [custom_id, response.body.choices[0].text]);
    expect(answers).toEqual(requests.map(({ custom_id }) => [custom_id, custom_id]));
  });

  it('gives an error only to the requests that cause one', async () => {
    const invalid = [request('url', { url: '/a b' }), request('stream', { body: { stream: true } })];
    const bad = [...['crash', 'hang', 'refuse', 'fail'].map((prompt) => request(prompt)), ...invalid];
    const { start, merge } = batch(numbered(12).flatMap((one, index) => [one, ...bad.slice(index, index + 1)]));
    const { output } = await start(0, { ANSWER_SECONDS: '0.05' }, ['--timeout', '4']).ended;
    expect(output).toMatch(/\{"answers": 12, "errors": 6\}\n$/);
    expect(merge().stderr).toMatch(/^6 of 18 results are errors/);
    const outcomes = merge().results.map((one) => [one.custom_id, one.error?.code ?? one.response.status_code]);
    expect(Object.fromEntries(outcomes.filter(([, outcome]) => outcome !== 200))).toEqual({
      crash: 'server_failed',
      hang: 'server_failed',
      refuse: 400,
      fail: 500,
      url: 'invalid_request',
      stream: 'invalid_request',
    });
  });

  it('fails instead of using up the requests if the server crashes at each of them', async () => {
    const { start, lines } = batch(numbered(30).map((one) => ({ ...one, body: { prompt: 'crash' } })));
    expect(await start(0).ended).toMatchObject({ code: 1, output: expect.stringContaining('failed 10 times') });
    expect(lines('ckpt0/results.jsonl').length).toBeLessThan(6);
  });

  it('merges only the outputs of all shards, and answers an edited request again', async () => {
    const requests = numbered(20);
    const { start, merge, write, lines } = batch(requests, 2);
    await start(0).ended;
    expect(merge()).toMatchObject({ status: 1, results: [], stderr: expect.stringContaining('exactly one result') });
    await start(1).ended;
    expect(merge().results).toHaveLength(20);

    write([request('new', { custom_id: requests[0]?.custom_id }), ...requests.slice(2)]);
    expect(merge().status).toBe(1);
    expect(merge('--missing').results).toEqual([request('new', { custom_id: requests[0]?.custom_id })]);
    for (const shard of [0, 1]) await start(shard).ended;
    expect(lines('asked')).toHaveLength(21);
    expect(merge().results).toHaveLength(19);
    expect(await start(2).ended).toMatchObject({ code: 2 });
  });

  it('fails without keeping results if the server knows the model of no request', async () => {
    const { start, lines } = batch([request('unknown')]);
    expect(await start(0).ended).toMatchObject({ code: 1, output: expect.stringContaining('--served-model-name') });
    expect(lines('ckpt0/results.jsonl')).toEqual([]);
  });

  it('names UTF-16 as the reason for a refusal', () => {
    const { at, merge } = batch([]);
    writeFileSync(at('requests.jsonl'), `\uFEFF${JSON.stringify(request('a'))}\r\n`, 'utf16le');
    expect(merge()).toMatchObject({ status: 1, stderr: expect.stringContaining('is in UTF-16. Save it as UTF-8') });
  });

  it('refuses a file that has an ID twice', async () => {
    const { start, lines } = batch([request('a'), request('a')]);
    expect(await start(0).ended).toMatchObject({ code: 1, output: expect.stringMatching(/^Line 2 .*custom_id/) });
    expect(lines('asked')).toEqual([]);
  });
});
