import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { TASK_DEFAULTS } from '../../../tasks/queue/input/task-input.ts';
import { parseTaskSpec } from '../../../tasks/queue/parse.ts';
import { parseSubmissions, taskFrom } from '../../../tasks/queue/submission.ts';
import { wallMs } from '../../../time.ts';
import { USER } from '../worker/samples.ts';

const NOW = wallMs(Date.UTC(2026, 10, 23, 10));
const context = () => {
  let n = 0;
  return { wallMs: NOW, newId: () => `task-${++n}`, ...USER };
};
const parse = (value: unknown) => taskFrom(value, 'tasks.jsonl, line 3', context());
const C = { command: ['true'] };
const SECRET = 'arn:aws:secretsmanager:eu-west-1:111122223333:secret:hub-AbCdEf';

describe('a submission', () => {
  it('resolves variables, secrets, and the working folder of the user', () => {
    const TOKEN = 'arn:aws:secretsmanager:eu-west-1:111122223333:secret:hub-AbCdEf:token::';
    const parsed = parse({ ...C, env: { HOME_VALUE: null }, secrets: { TOKEN }, workdir: '.', setup: 'make' });
    expect(parsed).toMatchObject({
      value: {
        environment: { HOME_VALUE: 'from here' },
        secrets: { TOKEN },
        workdir: { sha256: 'b'.repeat(64), bytes: 10, setup: 'make' },
      },
    });
  });

  it('does not repeat a secret that is used in place of its ARN', () => {
    const parsed = parse({ ...C, secrets: { TOKEN: 'hunter2' } });
    expect(parsed).toMatchObject({ ok: false, error: expect.stringContaining('must be the ARN of a secret') });
    expect(JSON.stringify(parsed)).not.toContain('hunter2');
  });

  it('accepts the example in the documentation', () => {
    const line =
      '{"id": "train-7", "command": ["python", "train.py"], "memory": "4GiB", "gpuMemory": "16GiB", "expected": "2h", ' +
      '"deadline": "12h", "checkpoint": {"folder": "./state/", "interval": "5m", "notify": "signal"}, "retries": 0, ' +
      '"priority": 0, "data": ["s3://bucket/set"], "env": {"SEED": "7"}}';
    expect(parseSubmissions(line, 'tasks.jsonl', context())).toEqual({
      ok: true,
      value: [
        {
          format: 1,
          id: 'train-7',
          run: 1,
          submittedMs: NOW,
          work: { kind: 'process', command: ['python', 'train.py'] },
          environment: { SEED: '7' },
          memoryMiB: 4_096,
          gpuMemoryMiB: 16_384,
          expectedMs: 7_200_000,
          deadline: { atMs: NOW + 43_200_000, policy: 'uniform-progress' },
          checkpoint: { folder: 'state', intervalMs: 300_000, notify: { by: 'signal' } },
          retries: 0,
          priority: 0,
          data: ['s3://bucket/set'],
          stopTimeoutMs: 30_000,
          resume: null,
        },
      ],
    });
  });

  it('has defaults for everything except the program', () => {
    const parsed = parse({ image: 'trainer:3', args: ['--seed', '7'], gpus: 1, memory: 100 });
    expect(parsed).toMatchObject({
      ok: true,
      value: {
        id: 'task-1',
        work: { kind: 'container', image: 'trainer:3', args: ['--seed', '7'], gpus: 1 },
        memoryMiB: 100,
        retries: TASK_DEFAULTS.retries,
        priority: TASK_DEFAULTS.priority,
        checkpoint: null,
        deadline: null,
      },
    });
  });

  const amounts: readonly (readonly [field: object, expected: object])[] = [
    [{ memory: '1.5GiB' }, { memoryMiB: 1_536 }],
    [{ memory: '1GB' }, { memoryMiB: 954 }],
    [{ memory: '2TiB' }, { memoryMiB: 2_097_152 }],
    [{ expected: '1h30m' }, { expectedMs: 5_400_000 }],
    [{ expected: '1.5h' }, { expectedMs: 5_400_000 }],
    [{ expected: '250ms' }, { expectedMs: 250 }],
    [{ expected: '1d' }, { expectedMs: 86_400_000 }],
    [{ stopTimeout: '0s' }, { stopTimeoutMs: 0 }],
    [{ data: 's3://b-1/x' }, { data: ['s3://b-1/x'] }],
    [{ checkpoint: 'state' }, { checkpoint: { folder: 'state', intervalMs: 600_000, notify: { by: 'signal' } } }],
    [
      { checkpoint: { folder: 's', interval: 'none', notify: 'http://localhost:8080/save' } },
      { checkpoint: { folder: 's', intervalMs: null, notify: { by: 'http', url: 'http://localhost:8080/save' } } },
    ],
    [
      { expected: '1h', deadline: { at: '2026-11-24T10:00Z', policy: 'adaptive' } },
      { deadline: { atMs: Date.UTC(2026, 10, 24, 10), policy: 'adaptive' } },
    ],
    [{ expected: '1h', deadline: '2026-11-24T10:00:00+02:00' }, { deadline: { atMs: Date.UTC(2026, 10, 24, 8) } }],
  ];
  it.each(amounts)('parses %j as %j', (field, expected) => {
    expect(parse({ ...C, ...field })).toMatchObject({ ok: true, value: expected });
  });

  const bad: readonly (readonly [value: unknown, problem: string])[] = [
    [7, 'must be an object such as {"command": ["true"]}, not 7.'],
    [{}, 'has neither a "command" nor an "image".'],
    [{ ...C, image: 'x' }, 'has a "command" and an "image". For a container, specify the command as "args".'],
    [{ image: 'x', command: 'a b' }, 'has a "command" and an "image". For a container, specify the command as "args".'],
    [{ ...C, args: [] }, '"args" requires "image". For a process, add the arguments to "command".'],
    [
      { command: 'sleep 5' },
      '"command" must be a list such as ["python", "train.py"]. For a shell, use ["sh", "-c", "..."].',
    ],
    [{ command: [] }, '"command" has no program.'],
    [{ command: ['a', 5] }, '"command[1]" must be text, not 5.'],
    [{ command: ['a', 'b\0'] }, '"command[1]" contains a NUL character.'],
    [{ ...C, memori: 5 }, '"memori" is not a valid key; did you mean "memory"?'],
    [
      { ...C, xyzzyq: 5 },
      expect.stringMatching(
        /^"xyzzyq" is not a valid key; valid keys are id, continue, fromStart, command, /,
      ) as unknown as string,
    ],
    [
      { ...C, checkpoint: { folder: 's', intervall: '5m' } },
      '"checkpoint.intervall" is not a valid key; did you mean "interval"?',
    ],
    [
      { ...C, id: 'Train_7' },
      expect.stringMatching(/^"id" must be at most 63 lowercase .* not "Train_7"\.$/) as unknown as string,
    ],
    [{ ...C, id: '../x' }, expect.stringMatching(/^"id" must be/) as unknown as string],
    [
      { ...C, memory: '4 gigs' },
      '"memory" must be a size such as "4GiB" or "512MiB", or an integer number of MiB, not "4 gigs".',
    ],
    [
      { ...C, memory: Number.NaN },
      '"memory" must be a size such as "4GiB" or "512MiB", or an integer number of MiB, not NaN.',
    ],
    [{ ...C, memory: -1 }, expect.stringMatching(/^"memory" must be a size/) as unknown as string],
    [{ ...C, memory: 0 }, '"memory" must be a size above 0.'],
    [{ ...C, memory: '900000TiB' }, '"memory" exceeds the size of any machine: "900000TiB".'],
    [{ ...C, expected: 90 }, '"expected" must be a duration such as "90s", "15m", "2h", or "1h30m", not 90.'],
    [{ ...C, expected: '900d' }, '"expected" must be at most one year, not "900d".'],
    [
      { ...C, expected: '1h', deadline: '2026-11-24 10:00' },
      expect.stringMatching(/^"deadline" must be a time with its zone/) as unknown as string,
    ],
    [{ ...C, expected: '1h', deadline: '2026-11-22T10:00Z' }, '"deadline" "2026-11-22T10:00Z" is in the past.'],
    [
      { ...C, expected: '3h', deadline: '2h' },
      'cannot meet its "deadline", because its "expected" duration is longer.',
    ],
    [
      { ...C, deadline: '2h' },
      expect.stringMatching(/^has a "deadline" but no "expected" duration/) as unknown as string,
    ],
    [{ ...C, checkpoint: '../x' }, '"checkpoint.folder" "../x" leaves the task\'s working folder.'],
    [
      { ...C, checkpoint: '/x' },
      '"checkpoint.folder" "/x" is absolute, but must be inside the task\'s working folder.',
    ],
    [
      { ...C, checkpoint: { folder: 'a/./b' } },
      expect.stringMatching(/has an empty segment or a segment "\."\.$/) as unknown as string,
    ],
    [
      { ...C, checkpoint: { folder: 's', notify: 'http://10.0.0.1/x' } },
      expect.stringMatching(/^"checkpoint.notify" must be/) as unknown as string,
    ],
    [
      { ...C, array: ['0-3'] },
      '"array" must be a range of indexes up to 99999, such as "0-99", "1,3,5", or "0-20:5", not a list of 1.',
    ],
    [{ ...C, retries: 1.5 }, '"retries" must be a whole number from 0 to 100, not 1.5.'],
    [{ ...C, priority: 10 }, '"priority" must be a whole number from 0 to 9, not 10.'],
    [
      { ...C, data: ['http://x'] },
      '"data[0]" must be a folder such as "./data", an S3 URL such as "s3://bucket/prefix", or "task:ID", not "http://x".',
    ],
    [{ ...C, env: { 'a-b': '1' } }, '"env": "a-b" is not a valid variable name.'],
    [{ ...C, env: { A: true } }, '"env.A" must be text, not true.'],
    [{ ...C, env: { A: null } }, '"env": the variable A is not set here. Set it, or specify its value.'],
    [{ ...C, secrets: { 'a-b': 'x' } }, '"secrets": "a-b" is not a valid variable name.'],
    [{ ...C, env: { A: '1' }, secrets: { A: SECRET } }, '"secrets" and "env" both set A. Remove one of them.'],
    [{ ...C, setup: 'make' }, '"setup" requires "workdir", the folder in which it runs.'],
    [{ ...C, workdir: '.', setupFiles: [] }, '"setupFiles" requires "setup", which reads them.'],
    [{ ...C, workdir: 'no' }, '"workdir": no does not exist.'],
    [
      { image: 'a', workdir: '.', setup: 'make' },
      '"setup" does not apply to "image". Run the commands when you build the image.',
    ],
    [{ ...C, env: { SYNKTI_X: '1' } }, '"env": the agent sets "SYNKTI_X". Use another name.'],
  ];
  it.each(bad)('rejects %j with one sentence', (value, problem) => {
    const parsed = parse(value);
    expect(parsed.ok).toBe(false);
    if (parsed.ok) return;
    const start = 'tasks.jsonl, line 3: ';
    expect(parsed.error.slice(0, start.length)).toBe(start);
    expect(parsed.error.slice(start.length)).toEqual(problem);
  });

  it('results in a task that nodes accept', () => {
    const field = fc.oneof(fc.jsonValue(), fc.constantFrom('1h', '4GiB', 'state', 's3://bucket/x', 3));
    const keys = [
      'memory',
      'gpuMemory',
      'expected',
      'deadline',
      'checkpoint',
      'retries',
      'priority',
      'data',
      'env',
      'id',
    ];
    fc.assert(
      fc.property(fc.dictionary(fc.constantFrom(...keys), field), (fields) => {
        const parsed = parse({ ...C, ...fields });
        if (parsed.ok) expect(parseTaskSpec(JSON.stringify(parsed.value))).toEqual(parsed);
        else expect(parsed.error).toMatch(/^tasks\.jsonl, line 3: .*[.?]$/);
      }),
      { seed: 4, numRuns: 500 },
    );
  });
});

describe('a file of submissions', () => {
  const file = (...lines: readonly string[]) => parseSubmissions(lines.join('\n'), 'tasks.jsonl', context());

  it('ignores empty lines but counts them', () => {
    expect(file('\uFEFF{"command":["a"]}', '', ' {"command":["b"]}\r', '')).toMatchObject({
      ok: true,
      value: [{ id: 'task-1' }, { id: 'task-2' }],
    });
    expect(file('{"command":["a"]}', '', '{"command":}')).toMatchObject({
      ok: false,
      error: expect.stringMatching(/^tasks\.jsonl, line 3 is not valid JSON: /),
    });
  });

  it('is rejected when an ID is repeated or there is no task', () => {
    expect(file('{"id":"a","command":["a"]}', '{"id":"a","command":["a"]}')).toEqual({
      ok: false,
      error: 'tasks.jsonl, line 2: the id "a" is already used in line 1. Use unique ids.',
    });
    expect(file('', ' ')).toEqual({ ok: false, error: 'tasks.jsonl contains no task.' });
  });
});
