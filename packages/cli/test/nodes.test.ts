/** Tests the commands for nodes and the handling of their answers. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AwsFailure } from '@synkti/aws/explain';
import type { Session } from '@synkti/client';
import { journalLine, pickNodes, readJournal, runOnNode, shellCommand, workloadLog } from '@synkti/client/change';
import { CHUNK_BYTES, chunkLine, endOf, parseChunk } from '@synkti/client/test/internals';
import { idOf, NOW_MS, opsNode, view } from '@synkti/client/test/scene';
import { seededRng } from '@synkti/core/rng';
import { UserError } from '@synkti/core/text/user-error';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readTarget } from '../src/nodes/exec.ts';
import { jsonLine, pickLogger, pickWorkload, readable } from '../src/nodes/read-logs.ts';
import { interruptedText, runOn, shellLine } from '../src/nodes/run-exec.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'nodes-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

describe('exec', () => {
  it('quotes several arguments, and passes a single one to the shell', () => {
    expect(shellLine(['df -h / | tail -1'])).toBe('df -h / | tail -1');
    expect(shellLine(['sh', '-c', "echo 'a b'; $HOME"])).toBe(`sh -c 'echo '\\''a b'\\''; $HOME'`);
    expect(shellLine(['journalctl', '--since=@1', ''])).toBe("journalctl --since=@1 ''");
  });

  it('runs on every node only with --all', () => {
    const target = (all: boolean, ...argv: readonly string[]) =>
      readTarget(
        argv.filter((word) => word !== '--'),
        argv,
        all,
      );
    expect(target(false, '3', 'i-0a', '--', 'df', '-h')).toEqual({ nodes: ['3', 'i-0a'], words: ['df', '-h'] });
    expect(target(false, '3', 'uptime')).toEqual({ nodes: ['3'], words: ['uptime'] });
    expect(target(true, '--', 'uptime')).toEqual({ nodes: [], words: ['uptime'] });
    expect(() => target(false, '--', 'reboot')).toThrow('add --all to use every node');
    expect(() => target(false, 'reboot')).toThrow('Enter a command after --');
    expect(() => target(true, '3', '--', 'reboot')).toThrow('Use either --all or the node 3');
  });

  it('explains the results of SSM', () => {
    expect(endOf({ Status: 'InProgress' }, 1_000)).toBeNull();
    expect(endOf({ Status: 'Success', StandardOutputContent: 'hi\n' }, 1_000)).toMatchObject({
      exitCode: 0,
      cut: false,
    });
    expect(endOf({ Status: 'Success', StandardOutputContent: 'x'.repeat(24_000) }, 1_000)).toMatchObject({ cut: true });
    expect(endOf({ Status: 'Failed', ResponseCode: 7 }, 1_000)).toMatchObject({ type: 'ended', exitCode: 7 });
    expect(endOf({ Status: 'Failed', ResponseCode: -1, StatusDetails: 'Failed' }, 1_000)).toMatchObject({
      type: 'failed',
    });
    const why = (StatusDetails: string): object | null => endOf({ Status: 'TimedOut', StatusDetails }, 600_000);
    expect(why('DeliveryTimedOut')).toMatchObject({
      why: 'SSM could not deliver the command within 60 s (DeliveryTimedOut). Check that the node and its SSM Agent run.',
    });
    expect(why('TimedOut')).toMatchObject({
      why: 'The command exceeded its timeout of 10m and was stopped (TimedOut).',
    });
    expect(endOf({ Status: 'Cancelled' }, 1_000)).toMatchObject({
      why: 'The command was stopped before it completed: Cancelled.',
    });
  });

  it('reports an error of AWS as the result of its node', async () => {
    const [row] = pickNodes([], view([opsNode(0)], {}, { desired: 1 }));
    if (row === undefined) throw new Error('one node');
    const send = (failure: Error) => {
      const ssm = { send: () => Promise.reject(failure) };
      const session = { client: async () => ssm, explain: (error: unknown) => error } as unknown as Session;
      return runOn(session, row, shellCommand('true', 1_000), new AbortController().signal);
    };
    const failed = (why: string) => ({ type: 'failed', why });
    expect(await send(new AwsFailure('Throttled.'))).toEqual({ row, end: failed('Throttled.'), isRefused: false });
    expect(await send(new UserError('Denied.'))).toEqual({ row, end: failed('Denied.'), isRefused: true });
    await expect(send(new TypeError('a bug'))).rejects.toThrow('a bug');
  });

  it('waits for the result through temporary errors', async () => {
    const run = (...polls: (object | Error)[]) => {
      const answers = [{ Command: { CommandId: 'c-1' } }, ...polls];
      const send = async () => {
        const answer = answers.shift();
        if (answer instanceof Error) throw answer;
        return answer;
      };
      const explain = (error: Error) => (error.name === 'ExpiredTokenException' ? new UserError('Expired.') : error);
      const session = { client: async () => ({ send }), explain } as unknown as Session;
      return runOnNode(session, idOf(0), shellCommand('true', 1_000), new AbortController().signal, 1);
    };
    const named = (name: string) => Object.assign(new Error(name), { name });
    expect(await run(named('ThrottlingException'), { Status: 'Success' })).toMatchObject({ exitCode: 0 });
    for (const name of ['ExpiredTokenException', 'AccessDeniedException'])
      await expect(run(named(name), { Status: 'Success' })).rejects.toThrow(name);
  });

  it('lists completed, running, and remaining nodes when canceled', () => {
    const [a, b, c] = pickNodes([], view([opsNode(0), opsNode(1), opsNode(2)], {}, { desired: 3 }));
    if (a === undefined || b === undefined || c === undefined) throw new Error('three nodes');
    const ended = { type: 'ended', exitCode: 0, stdout: '', stderr: '', cut: false } as const;
    const text = interruptedText([
      { row: a, end: ended },
      { row: b, end: { type: 'left', commandId: 'c-1' } },
      { row: c, end: { type: 'left', commandId: null } },
    ]);
    expect(text).toContain('The command ended on 1 of 3 nodes');
    expect(text).toContain('aws ssm cancel-command --command-id c-1');
    expect(text).toContain(`synkti exec ${idOf(2)} -- ...`);
  });
});

describe('logs', () => {
  it('requires the complete ID of a terminated node', () => {
    const seen = view([opsNode(0)], {}, { desired: 1 });
    expect(pickLogger('0', seen).node.instanceId).toBe(idOf(0));
    expect(() => pickLogger('i-0abc', seen)).toThrow('For a terminated node, use the complete ID.');
    expect(() => pickLogger(idOf(7), seen)).toThrow('It has no final log, or the bucket has already deleted it.');
    expect(() => pickLogger('9', seen)).toThrow(/its only slot is 0\.$/);
  });

  it('points from the ID of a task to tasks logs, if the cluster runs tasks', () => {
    const seen = view([opsNode(0)], {}, { desired: 1 });
    const withTasks = { ...seen, spec: { ...seen.spec, workloads: [{ kind: 'tasks' } as never] } };
    expect(() => pickLogger('train-7', withTasks)).toThrow('\n  synkti tasks logs train-7');
    expect(() => pickLogger('9', withTasks)).toThrow(/its only slot is 0\.$/);
    expect(() => pickLogger('train-7', seen)).toThrow(/To list the nodes, run:\n {2}synkti status$/);
  });

  it('reads the latest lines first, and then only new lines', () => {
    expect(journalLine(null, { lines: 50 }, null)).toContain('--show-cursor -n 50)');
    expect(journalLine(null, { lines: 50 }, 1_500)).toContain('--since @1 -n 50');
    expect(journalLine("s=1;i='2", { lines: 50 }, null)).toContain("--after-cursor 's=1;i=2')");
  });

  it('selects the only workload, or the named one', () => {
    const spec = (...names: readonly string[]) => ({
      cluster: 'web',
      workloads: names.map((name) => ({ name, kind: name === 'tasks' ? 'tasks' : 'process' }) as never),
    });
    expect(pickWorkload(spec('api', 'tasks'), true).name).toBe('api');
    expect(pickWorkload(spec('api', 'queue'), 'queue').name).toBe('queue');
    expect(() => pickWorkload(spec('api', 'queue'), true)).toThrow('Add one of these names to --workload: api, queue.');
    expect(() => pickWorkload(spec('api'), 'apj')).toThrow('has no workload "apj". Its workloads: api.');
    expect(() => pickWorkload(spec('tasks'), true)).toThrow('run:\n  synkti tasks logs ID');
  });

  it('reads the output of workloads and tasks in chunks', () => {
    mkdirSync(join(folder, 'logs'));
    writeFileSync(join(folder, 'logs/web.log'), `${'x'.repeat(CHUNK_BYTES)}ä, the last line\n`);
    const read = (fromByte: number | null) => {
      const line = chunkLine(workloadLog({ name: 'web', kind: 'process' }), fromByte);
      return parseChunk(
        execFileSync('sh', ['-c', line], { env: { ...process.env, SYNKTI_STATE_DIR: folder } }).toString(),
      );
    };
    const size = CHUNK_BYTES + 18;
    const last = read(null);
    expect(last).toMatchObject({ nextByte: size, more: false });
    expect(last.bytes.toString()).toMatch(/^x+ä, the last line\n$/);
    expect(read(0)).toMatchObject({ nextByte: CHUNK_BYTES, more: true });
    expect(read(CHUNK_BYTES).bytes.toString()).toBe('ä, the last line\n');
    // The agent has emptied the file.
    expect(read(size + 1)).toMatchObject({ nextByte: CHUNK_BYTES });
  });

  it("does not take Docker's complaint for the output of a container that is removed during the read", () => {
    const docker = `#!/bin/sh\nif mkdir "$0.called" 2>/dev/null; then echo hello; else echo 'No such container' >&2; exit 1; fi\n`;
    writeFileSync(join(folder, 'docker'), docker, { mode: 0o755 });
    const line = chunkLine(workloadLog({ name: 'web', kind: 'container' }), 0);
    expect(spawnSync('sh', ['-c', line], { env: { PATH: `${folder}:${process.env.PATH}` } }).status).toBe(1);
  });

  describe('journal', () => {
    /** Runs the command with a stub of journalctl that prints this text. */
    const run = (journal: string) => {
      writeFileSync(join(folder, 'journal'), journal);
      writeFileSync(join(folder, 'journalctl'), `#!/bin/sh\ncat '${join(folder, 'journal')}'\n`, { mode: 0o755 });
      const env = { PATH: `${folder}:${process.env.PATH}` };
      const output = execFileSync('sh', ['-c', journalLine(null, { lines: 500 }, null)], { env }).toString();
      expect(output.length).toBeLessThan(24_000);
      return readJournal(output);
    };

    it('separates lines and cursor', () => {
      expect(run('a\nb\n-- cursor: s=1;i=2\n')).toEqual({ lines: ['a', 'b'], cursor: 's=1;i=2' });
      expect(run('-- No entries --\n')).toEqual({ lines: [], cursor: null });
      expect(readJournal('')).toEqual({ lines: [], cursor: null });
    });

    it('returns 500 lines of an agent', () => {
      const rng = seededRng(1);
      const lines = Array.from({ length: 500 }, (_, i) => {
        const time = new Date(NOW_MS + i * 1_000 + Math.floor(rng.next() * 1_000)).toISOString();
        const member = idOf(Math.floor(rng.next() * 50));
        return JSON.stringify({ level: 'info', time, node: idOf(0), slot: 0, generation: 1, code: 'joined', member });
      });
      expect(run(`${lines.join('\n')}\n-- cursor: 9\n`)).toEqual({ lines, cursor: '9' });
    });

    it('omits the oldest lines and says so when the output exceeds the limit of SSM', () => {
      const rng = seededRng(1);
      const lines = Array.from({ length: 500 }, () =>
        Array.from({ length: 8 }, () => rng.next().toString(36)).join(''),
      );
      const { lines: shown, cursor } = run(`${lines.join('\n')}\n-- cursor: 9\n`);
      expect(cursor).toBe('9');
      expect(shown[0]).toBe('(truncated)');
      expect(shown.length).toBeGreaterThan(100);
      expect(shown.slice(1)).toEqual(lines.slice(1 - shown.length));
    });
  });

  it('formats lines for people and for programs', () => {
    const line =
      '{"level":"info","time":"2026-01-17T10:30:00.123Z","node":"i-1","slot":3,"code":"leaving","cause":"stop"}';
    expect(readable(line)).toBe('10:30:00.123 info  leaving cause=stop');
    expect(readable('Killed')).toBe('Killed');
    expect(JSON.parse(jsonLine(line, 'i-1'))).toMatchObject({ instanceId: 'i-1', code: 'leaving' });
    expect(jsonLine('[1]', 'i-1')).toBe('{"instanceId":"i-1","text":"[1]"}');
  });
});
