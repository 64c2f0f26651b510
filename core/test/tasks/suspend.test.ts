import { whyWaiting } from '@synkti/client/view';
import { describe, expect, it } from 'vitest';
import { cpuFingerprint, cpuGeneration } from '../../hardware/cpu.ts';
import { planAttempt, widen } from '../../slots/plan.ts';
import { type PlacedNode, poolsIn } from '../../slots/pools.ts';
import { type Provisioning, startProvisioning } from '../../slots/provisioning-state.ts';
import type { TasksWorkload } from '../../spec/spec.ts';
import { optionFacts } from '../../tasks/queue/input/task-options.ts';
import { taskFrom } from '../../tasks/queue/submission.ts';
import { violatedRule } from '../../tasks/rules.ts';
import { countConnections } from '../../tasks/suspend/connections.ts';
import { explainCriuError } from '../../tasks/suspend/criu-errors.ts';
import { parseImageFacts, writeImageFacts } from '../../tasks/suspend/facts.ts';
import { isHdf5, isSqlite, listingState } from '../../tasks/suspend/open-files.ts';
import { canStop, longWriteBytes, mayBeUnbuffered, mayHaveLostBytes } from '../../tasks/suspend/pipe-writes.ts';
import { wallMs } from '../../time.ts';
import { at, slotLaunchOf, specOf } from '../fixtures.ts';
import { OPTIONS } from './worker/bench.ts';
import { SPEC } from './worker/samples.ts';

const context = { wallMs: wallMs(0), newId: () => 'a', variable: () => undefined, pack: () => null as never };
const read = (line: object) => taskFrom({ command: ['a'], suspend: true, ...line }, 'x', context);
const WORKLOAD: TasksWorkload = { ...OPTIONS.workload, suspend: { cpuWaitMs: 900_000 } };

describe('the option suspend', () => {
  it('needs a node of this release, and saves every 30 minutes', () => {
    const checkpoint = { intervalMs: 1_800_000, notify: { by: 'none' } };
    expect(read({})).toMatchObject({ value: { format: 2, requires: ['suspend'], suspend: true, checkpoint } });
    expect(read({ suspendInterval: 'none' })).toMatchObject({ value: { checkpoint: { intervalMs: null } } });
    expect(read({ suspend: false })).toEqual(read({ suspend: null }));
  });

  it.each([
    [{ command: null, image: 'a' }, 'not for a container'],
    [{ gpus: 1 }, 'the memory of a GPU'],
    [{ gpuMemory: 1 }, 'the memory of a GPU'],
    [{ checkpoint: 'state' }, 'Use one'],
    [{ suspend: null, suspendInterval: '1m' }, '"suspendInterval" requires "suspend"'],
    [{ suspend: 'yes' }, 'true or false'],
  ])('is refused with %j', (line, problem) => {
    expect(read(line)).toEqual({ ok: false, error: expect.stringContaining(problem) });
  });

  it('is refused by a node too, and by a cluster without it', () => {
    const task = read({});
    if (!task.ok) throw new Error(task.error);
    const withGpus = { ...WORKLOAD, gpuMemoryMiB: 100 };
    expect(violatedRule(task.value, WORKLOAD)).toBeNull();
    expect(violatedRule(task.value, OPTIONS.workload)).toContain('does not offer');
    const works = [{ kind: 'container', image: 'a', args: [], gpus: 0 } as const, { ...task.value.work, gpus: 1 }];
    for (const change of [{ gpuMemoryMiB: 1 }, ...works.map((work) => ({ work }))]) {
      expect(violatedRule({ ...task.value, ...change }, withGpus)).toContain('a container or a GPU');
    }
  });
});

it.each([
  [60_000, 'its memory and files, every 1m and after an interruption notice'],
  [null, 'its memory and files, after an interruption notice'],
])('shows what a task with suspend saves, for the interval %s', (intervalMs, text) => {
  const checkpoint = { folder: 'image', intervalMs, notify: { by: 'none' } } as const;
  expect(optionFacts({ ...SPEC, suspend: true, checkpoint }, 0)).toContainEqual(['Saves', text]);
});

it('tells CPUs apart by their instructions only', () => {
  const x86 = (flags: string, vendor = 'GenuineIntel') =>
    cpuFingerprint(`vendor_id\t: ${vendor}\nvmx flags\t: a\nflags\t\t: ${flags}\n`);
  const arm = (part: string, features = 'fp sve') => cpuFingerprint(`Features\t: ${features}\nCPU part\t: ${part}\n`);
  expect(x86('sse2 avx2 monitor arch_perfmon')).toBe(x86('avx2 sse2'));
  const others = [x86('sse2 avx2'), x86('sse2 avx2 avx512f'), x86('sse2 avx2 aes'), x86('sse2 avx2', 'AuthenticAMD')];
  expect(new Set([...others, arm('0xd40'), arm('0xd4f'), arm('0xd40', 'fp')]).size).toBe(7);
  const types = ['m7i.large', 'c7i-flex.large', 'r6idn.xlarge', 'm5d.large', 'c7gn.large', 'm5ad.large', 'i4i.large'];
  expect(types.map(cpuGeneration)).toEqual(['7i', '7i', '6i', '5', '7g', '5a', 'i4i']);
});

describe("the launch of a slot's next node", () => {
  const types = ['m6i.large', 'c6i.large', 'm7i.large'];
  const pools = types.map((instanceType) => ({ instanceType, zone: 'a', subnetId: 's' }));
  const node = (generation: number, instanceType: string, slot = 0): PlacedNode => {
    return { slot, generation, instanceType, zone: 'a', lifecycle: 'spot', status: 'gone' };
  };

  function requests(workload: TasksWorkload, nodes: readonly PlacedNode[]): string[][] {
    const spec = specOf({ workloads: [workload], launch: { ...specOf().launch, pools } });
    const start: Provisioning = { ...startProvisioning('required', slotLaunchOf(0, 5), at(0), []), stage: 'claim' };
    const planned = planAttempt(start, spec, () => ({ nodes, failedZones: [], purpose: 'fill' }), wallMs(0));
    expect(widen(planned, false)).not.toBeNull();
    return (planned.round?.choices ?? []).map((choice) =>
      poolsIn(choice, pools).map(({ instanceType }) => instanceType),
    );
  }

  it("asks for the last node's CPU first, and avoids its reclaimed pool", () => {
    const nodes = [
      node(3, 'm7i.large'),
      { ...node(4, 'm6i.large'), status: 'reclaimed' } as const,
      node(9, 'm7i.large', 1),
    ];
    expect(requests(WORKLOAD, nodes)).toEqual([
      ['c6i.large'],
      ['m6i.large', 'c6i.large'],
      ['c6i.large', 'm7i.large'],
      types,
    ]);
  });

  it('asks for all types without suspend, without a last node, or if the cluster has lost its CPU', () => {
    expect(requests(OPTIONS.workload, [node(4, 'm6i.large')])).toEqual([types]);
    expect(requests(WORKLOAD, [])).toEqual([types]);
    expect(requests(WORKLOAD, [node(4, 'm5.large')])).toEqual([types]);
  });
});

it.each([
  ['an idle connection', '01', 0, 0, 80, 'idle'],
  ['a download', '01', 0, 1, 80, 'inUse'],
  ['an upload', '01', 16, 0, 443, 'inUse'],
  ['one that the server has closed', '08', 0, 1, 80, 'idle'],
  ['the unread end of a download', '08', 0, 2, 80, 'inUse'],
  ['one with a closing alert of TLS', '08', 0, 32, 443, 'idle'],
  ['a listener with waiting clients', '0A', 0, 3, 0, null],
] as const)('counts %s', (_, state, unsent, unread, port, kind) => {
  const hex = (value: number, digits: number): string => value.toString(16).toUpperCase().padStart(digits, '0');
  const line = (inode: number): string =>
    `   0: 0100007F:9C40 0100007F:${hex(port, 4)} ${state} ${hex(unsent, 8)}:${hex(unread, 8)} 00:00000000 00000000  1000        0 ${inode} 1`;
  const table = ['  sl  local_address rem_address   st tx_queue rx_queue', line(77), line(78), ''].join('\n');
  expect(countConnections(table, new Set(['77']))).toEqual({
    idle: 0,
    inUse: 0,
    internal: 0,
    ...(kind && { [kind]: 1 }),
  });
});

it.each([
  ['0', 73_728, true, 'safe'],
  ['2147483647', 60_040, false, 'safe'],
  ['9223372036854775807', 69_632, false, 'safe'],
  ['3304849294117558588', 69_632, false, 'unsafe'],
  ['512', 45, true, { maxBytes: 4_096 }],
  ['9216', 73_728, true, { maxBytes: 73_728 }],
  ['9215', 73_728, true, 'unsafe'],
])('judges the position %s in a folder of %i bytes', (position, bytes, isOnXfs, state) => {
  expect(listingState({ position, bytes, isOnXfs })).toEqual(state);
});

it.each([
  ['both ends', '0100007F', 78, { internal: 2 }],
  ['an end that listens on IPv6', '0000000000000000FFFF00000100007F', 78, { internal: 2 }],
  ['an end that it has yet to accept', '0100007F', 0, { internal: 1 }],
  ['only one end', '0100007F', 99, { idle: 1 }],
])('counts a connection of which a task has %s', (_, host, inode, counts) => {
  const table = [
    '0: 00000000:0050 00000000:0000 0A 0:0 0:0 0 1000 0 76',
    '1: 0100007F:9C40 0100007F:0050 01 0:0 0:0 0 1000 0 77',
    `2: ${host}:0050 ${host}:9C40 01 0:0 0:0 0 1000 0 ${inode}`,
  ].join('\n');
  expect(countConnections(table, new Set(['76', '77', '78']))).toEqual({ idle: 0, inUse: 0, internal: 0, ...counts });
});

describe('piped output', () => {
  it.each([
    ['python -u a.py', '', true],
    ['python -Bum a', '', true],
    ['python -W ignore -X dev -u a.py', '', true],
    ['python a.py', 'PYTHONUNBUFFERED=x', true],
    ['python a.py -u', 'PYTHONUNBUFFERED=', false],
    ['python -m a -u', 'PYTHONUNBUFFERED=0', false],
    ['python -Wdefault -munittest -u', '', false],
  ])('of "%s" with "%s" is unbuffered: %s', (command, variable, expected) => {
    expect(mayBeUnbuffered(command.split(' '), ['A=1', variable])).toBe(expected);
  });

  it.each([
    ['1 0x1 0x7f00 0x1001 0x0', 'x64', 4_097],
    ['64 0x1 0x7f00 0x1001 0x0', 'arm64', 4_097],
    ['1 0x1 0x7f00 0x1000 0x0', 'x64', 0],
    ['1 0x3 0x7f00 0x1001 0x0', 'x64', 0],
    ['0 0x1 0x7f00 0x1001 0x0', 'x64', 0],
  ])('in the call %s on %s is at risk with %i bytes', (call, architecture, bytes) => {
    expect(longWriteBytes(call, architecture, [1])).toBe(bytes);
  });

  it('may be unbuffered if its process has overwritten its variables with a title', () => {
    expect(mayBeUnbuffered(['worker', ''], ['', '', ''])).toBe(true);
  });

  const BEFORE = {
    isRunning: true,
    waitsForCpuInWrite: false,
    longWriteBytes: 0,
    userTicks: 5,
    sleeps: 5,
    writes: 5,
    writtenBytes: 5,
  };

  it.each([
    ['sleeps elsewhere', { isRunning: false }, true],
    ['sleeps in a long write', { isRunning: false, longWriteBytes: 9_000, userTicks: 6 }, false],
    ['may have been in the kernel all the time', {}, false],
    ['has computed, and waits for a CPU in a write', { userTicks: 6, waitsForCpuInWrite: true }, false],
    ['computes, and prints short lines', { userTicks: 6, writes: 7, writtenBytes: 8_197, sleeps: 6 }, true],
    ['writes much without waiting', { userTicks: 6, writes: 6, writtenBytes: 9_005 }, true],
    ['writes much, and waits', { userTicks: 6, writes: 6, writtenBytes: 9_005, sleeps: 6 }, false],
  ])('allows the stop of a thread that %s: %j, %s', (_, change, expected) => {
    expect(canStop(BEFORE, { ...BEFORE, ...change })).toBe(expected);
  });

  it.each([
    [1, 0, false],
    [1, 9_000, false],
    [1, 4_096, true],
    [2, 9_000, true],
  ])('may be lost after %i writes with %i bytes, of which the last had 9,000: %s', (writes, bytes, expected) => {
    const stopped = { ...BEFORE, longWriteBytes: 9_000, writes: 5 + writes, writtenBytes: 5 + bytes };
    expect(mayHaveLostBytes(BEFORE, stopped)).toBe(expected);
  });
});

it.each([
  ['Error (criu/proc_parse.c:502): Unknown thing 600 (x)', /^CRIU cannot save something that the program uses\./],
  ["Error (criu/sk-inet.c:9): inet: Can't bind inet socket (id 1): Address already in use", /^a port on which/],
  [
    'Warn  (criu/sk-inet.c:1): x\nError (criu/page-xfer.c:2): Unable: No space left on device',
    /disk of the node is full/,
  ],
  ["Error (criu/cr-dump.c:1): Task 422 with SysVIPC shmem map @7ff2d5dda000 doesn't live in IPC ns", /System V IPC$/],
])('explains %j in its own words', (output, reason) => {
  expect(explainCriuError('dump', output)).toMatch(reason);
});

it('recognizes a file of HDF5, also after a block of its user', () => {
  const headers = [0, 512, 3].map((offset) => `${'x'.repeat(offset)}\x89HDF\r\n\x1a\n`);
  expect(headers.map(isHdf5)).toEqual([true, true, false]);
});

it('recognizes an SQLite database in either mode', () => {
  const headers = ['SQLite format 3\0\x10\0\x01', 'SQLite format 3\0\x10\0\x02', '\x01'.repeat(19), ''];
  expect(headers.map(isSqlite)).toEqual([true, true, false, false]);
});

it("reads an image's facts, and refuses those that would reach a shell or a port of the node", () => {
  const facts = {
    cpu: 'a',
    clocks: { monotonic: 1, boottime: 2 },
    lastPid: 500,
    logId: 'file[1c:ff]',
    connections: 0,
    outsideFiles: [{ path: '/bin/sh', stamp: 'a' }],
    listedFolders: [{ path: '/tmp', maxBytes: 4_096 }],
    dataVersions: [],
    credentials: { port: 61_000, token: 't' },
  };
  expect(parseImageFacts(writeImageFacts(facts))).toEqual({ ok: true, value: facts });
  // A node of 0.4.0 would leave these processes stopped, so it must refuse the image.
  expect(JSON.parse(writeImageFacts({ ...facts, pausedPids: [402] })).format).toBe(2);
  expect(JSON.parse(writeImageFacts(facts)).format).toBe(1);
  for (const change of [
    { lastPid: '1; id' },
    { logId: 'a' },
    { credentials: { port: 7946, token: 't' } },
    { format: 3 },
    { hdf5Files: [{ path: '/a', id: '1:2\n' }] },
  ]) {
    expect(parseImageFacts(JSON.stringify({ format: 1, ...facts, ...change })).ok).toBe(false);
  }
});

it('says that a task waits for a matching CPU, and for how long', () => {
  const facts = { spec: specOf({ workloads: [WORKLOAD] }), running: 1, busyNodes: null, nowMs: 0 };
  const slots = [{ state: 'serving', size: null, refusal: null }] as const;
  const why = (waitedMs: number, imageType: string | null) =>
    whyWaiting({ need: null, unfit: null, ahead: 0, waitedMs, suspend: { imageType } }, { ...facts, slots }).text;
  expect(why(300_000, 'm6i.large')).toMatch(
    /Its image needs a CPU like that of m6i\.large\. In 10 ?m.*, it starts over on any node\.$/,
  );
  for (const text of [why(900_000, 'm6i.large'), why(300_000, null)])
    expect(text).toMatch(/Only a node on which CRIU works takes it\.$/);
});
