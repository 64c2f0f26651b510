import { readFileSync } from 'node:fs';
import type { S3Client } from '@aws-sdk/client-s3';
import { s3Calls } from '@synkti/aws/s3';
import { parseReport } from '@synkti/client/incidents';
import { parseLaunchRecord } from '@synkti/client/test/internals';
import { parseRelease } from '@synkti/core/release/record';
import type { Result } from '@synkti/core/result';
import { parseUsageReport } from '@synkti/core/stored/tasks/usage-reports';
import { parseGate } from '@synkti/core/tasks/gates/gate';
import { parseRequest } from '@synkti/core/tasks/inspection/protocol';
import { parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { parseDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { parseStates } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { writeManifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { parseDataVersions } from '@synkti/core/tasks/queue/data/data-versions';
import { parseListing } from '@synkti/core/tasks/queue/data/local-data';
import { parseKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { parseHead, parseShard, writeHead, writeShard } from '@synkti/core/tasks/queue/store/journal-index';
import { parseReservation } from '@synkti/core/tasks/queue/store/reservation';
import { parsePins, parseUsedVersions } from '@synkti/core/tasks/versions/pins';
import { memberOf } from '@synkti/core/test/fixtures';
import { anyMember, message } from '@synkti/core/test/gossip/arbitraries';
import { CHECKPOINT, FULL_SPEC, LEASE } from '@synkti/core/test/tasks/worker/samples';
import { wallMs } from '@synkti/core/time';
import { NEEDS_HISTORY, RELEASES, type Version } from '@synkti/testing/releases';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import * as current from './core.ts';
import { earlierRelease, nextRelease } from './release.ts';

/** What nodes and functions of a release stored and sent: a key and a text per line. */
const storedBy = (version: Version) =>
  readFileSync(new URL(`./stored-${version}.txt`, import.meta.url), 'utf8')
    .trim()
    .split('\n')
    .map((line) => line.split('\t') as [key: string, text: string]);
const STORED = storedBy('0.1.0');
const textOf = (key: string, stored = STORED): string => stored.find(([one]) => one === key)?.[1] ?? '';

const wholeOf = <T>(parsed: Result<T>): T => {
  if (parsed.ok) return parsed.value;
  throw new Error(parsed.error);
};

/** Some readers check the version of the format, and leave it out of their result. */
const withFormat = (parse: (text: string) => Result<object>) => (text: string) => ({
  ok: true,
  value: { format: 1, ...wholeOf(parse(text)) },
});

const READERS: Readonly<Record<string, (text: string) => unknown>> = {
  'tasks/open': (text) => ('task' in JSON.parse(text) ? parseArrayPart(text) : current.parseTaskSpec(text)),
  'tasks/lease': current.parseLease,
  'tasks/blocked/_reserved': withFormat(parseReservation),
  'tasks/blocked': parseGate,
  'tasks/index/head': (text) => ({ ok: true, value: JSON.parse(writeHead(wholeOf(parseHead(text)))) }),
  'tasks/index': (text) => ({ ok: true, value: JSON.parse(writeShard(wholeOf(parseShard(text)))) }),
  'tasks/checkpoints/.*details': withFormat(parseDetails),
  'tasks/checkpoints/.*states': parseStates,
  'tasks/checkpoints/kept': withFormat(parseKeptFiles),
  'tasks/checkpoints/.*/data$': withFormat(parseDataVersions),
  'tasks/checkpoints': (text) => {
    const manifest = wholeOf(current.parseManifest(text));
    // Up to 0.11.0, each link was also a pair of empty folders.
    const ends = (text.includes('.synkti-links/') ? manifest.links : []).flatMap(({ path, target }, index) => [
      `.synkti-links/${index}/from/${path}`,
      `.synkti-links/${index}/to${target && `/${target}`}`,
    ]);
    return {
      ok: true,
      value: JSON.parse(writeManifest({ ...manifest, emptyFolders: [...manifest.emptyFolders, ...ends] })),
    };
  },
  'tasks/logs/usage': (text) => ({ ok: true, value: { format: 1, executions: wholeOf(parseUsageReport(text)) } }),
  'tasks/logs/versions/': withFormat(parsePins),
  'tasks/logs/.*\\.versions\\.': withFormat(parseUsedVersions),
  'tasks/failed': current.parseRecordLine,
  'tasks/ended': current.parseRecordLine,
  'tasks/workdirs': withFormat(parseListing),
  'inspection/requests': withFormat(parseRequest),
  'slots/size': (text) => ({ ok: true, value: JSON.parse(current.sizeText(wholeOf(current.parseSize(text)))) }),
  'slots/release': withFormat(parseRelease),
  note: current.parseNote,
  incidents: (text) => ({ ok: true, value: { format: 1, cluster: JSON.parse(text).cluster, ...parseReport(text) } }),
  launches: (text) => ({ ok: true, value: parseLaunchRecord(text, JSON.parse(text).slotLaunch) }),
};

describe.each(RELEASES)('data of release $version', ({ version }) => {
  const stored = storedBy(version);
  const objects = stored.flatMap(([key, text]) => {
    const reader = Object.entries(READERS).find(([start]) => new RegExp(`^${start}`).test(key))?.[1];
    return reader === undefined ? [] : [[key, text, reader] as const];
  });

  it.each(objects)('is read whole: %s', (_, text, read) => {
    expect(read(text)).toMatchObject({ ok: true, value: JSON.parse(text) });
  });

  it('includes the spec and its revision', () => {
    const text = textOf('spec', stored);
    // `chunkedCheckpoints` has no effect any longer, but it is still part of the revision.
    const { desired, workloads } = JSON.parse(text.replace(',"chunkedCheckpoints":true', ''));
    const parsed = current.parseSpec(text);
    expect(parsed).toMatchObject({ ok: true, value: { desired, workloads } });
    expect(parsed.ok && current.wantedRevision(parsed.value)).toBe(textOf('revision', stored));
  });
});

it('reads the usage in the leases and records of release 0.4.0', () => {
  const stored = storedBy('0.4.0');
  const records = stored.filter(([key]) => /^tasks\/(ended|failed)/.test(key));
  const leases = [
    wholeOf(current.parseLease(textOf('tasks/lease/big-0.1', stored))),
    ...records.map(([, text]) => wholeOf(current.parseRecordLine(text)).lease),
  ];
  const usages = leases.flatMap(({ attempts }) => attempts.map(({ usage }) => usage));
  expect(usages).toEqual(Array(5).fill({ peakMemoryMiB: 2, cpuMs: 0 }));
});

it('keeps a lease of release 0.4.0 valid if its usage is damaged', () => {
  const text = textOf('tasks/lease/long.1', storedBy('0.4.0'));
  expect(current.parseLease(text.replace('"cpuMs":0', '"cpuMs":-1'))).toEqual({ ok: true, value: JSON.parse(text) });
});

describe('other data of release 0.1.0', () => {
  it('includes slot records, and a claim keeps the fields of a later release', async () => {
    const bodies = STORED.filter(([key]) => /^slots\/\d/.test(key)).map(([, text]) => text);
    expect(bodies).toHaveLength(3);
    for (const text of bodies) {
      const { slot, generation, attempt, ...state } = JSON.parse(text);
      const sent: { readonly Body?: string }[] = [];
      const client = {
        async send({ input }: { readonly input: { readonly Body?: string } }) {
          sent.push(input);
          const body = JSON.stringify({ ...JSON.parse(text), budget: 3 });
          return { ETag: '"1"', Body: [Buffer.from(body)] };
        },
      };
      const s3 = s3Calls(() => client as unknown as S3Client);
      const options = { abortSignal: new AbortController().signal };
      const slotLaunch = { slot, generation, attempt };
      expect(await s3.readSlotRecord({ bucket: 'b', slot }, options)).toEqual({ slotLaunch, etag: '"1"', ...state });
      const claim = { by: 'me', atMs: wallMs(5) };
      await s3.writeSlotRecord({ bucket: 'b', slot, slotLaunch, etag: '"1"', claim }, options);
      expect(JSON.parse(sent[1]?.Body ?? '')).toEqual({ format: 1, ...slotLaunch, claim, budget: 3 });
    }
  });
});

/** Workloads as the construct writes them, with any of their optional fields. */
const optional = <T extends object>(fields: { readonly [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(fields, { requiredKeys: [] });
const count = fc.integer({ min: 1, max: 1_000 });
const path = fc.constantFrom('/', '/health');
const base = optional({
  environment: fc.constantFrom({}, { B: '1', A: '{{' }),
  secrets: fc.constant({ TOKEN: 'arn:aws:secretsmanager:us-east-1:111122223333:secret:token-AbCdEf' }),
  inFlightPath: path,
  stopTimeoutMs: count,
});
const served = optional({
  replicas: count,
  memoryMiB: count,
  gpuMemoryMiB: count,
  targetGroupArns: fc.constant(['arn:aws:elasticloadbalancing:us-east-1:111122223333:targetgroup/web/1']),
  health: fc
    .tuple(path, optional({ intervalMs: fc.constant(500), unhealthyAfter: fc.constant(2) }))
    .map(([one, rest]) => ({ ...rest, path: one })),
});
const own = fc.oneof(
  fc.tuple(served, optional({ workingDirectory: fc.constant('/opt') })).map((parts) => ({
    ...parts[1],
    kind: 'process',
    command: ['a', 'b'],
    port: 80,
    ...parts[0],
  })),
  fc
    .tuple(
      served,
      optional({
        args: fc.constant(['x']),
        gpus: fc.constant(-1),
        shmSizeMiB: count,
        roleArn: fc.constant('arn:aws:iam::111122223333:role/app'),
        mounts: fc.constantFrom(
          [],
          [
            { target: '/a', source: '/b' },
            { source: '/c', target: '/d', readOnly: false },
          ],
        ),
        needsInstanceMetadata: fc.boolean(),
      }),
    )
    .map((parts) => ({ image: 'nginx', ...parts[1], port: 80, ...parts[0], kind: 'container' })),
  optional({
    memoryMiB: count,
    gpuMemoryMiB: count,
    maxTasks: fc.integer({ min: 1, max: 9 }),
    leaseMs: fc.constant(6_000),
    processes: fc.boolean(),
    useImageUser: fc.boolean(),
    needsInstanceMetadata: fc.boolean(),
    shmSizeMiB: count,
  }).map((fields) => ({ ...fields, kind: 'tasks' })),
);
const workload = fc.tuple(base, own).map(([one, other]) => ({ name: 'main', ...one, ...other }));

const specText = (workloads: readonly object[], more: object = {}): string =>
  JSON.stringify({ ...JSON.parse(textOf('spec')), workloads, ...more });

const revisionIn = ({ parseSpec, wantedRevision }: typeof current, text: string): string => {
  const parsed = parseSpec(text);
  return parsed.ok ? wantedRevision(parsed.value) : parsed.error;
};

describe('the previous release reads what this release', NEEDS_HISTORY, () => {
  it('sends to its nodes by gossip', async () => {
    const earlier = await earlierRelease();
    fc.assert(
      fc.property(fc.array(message, { maxLength: 5 }), fc.array(anyMember, { maxLength: 3 }), (messages, members) => {
        const exchange = { sender: 'i-1', members };
        const [datagram, stream] = [current.encodeMessages(messages), current.encodeExchange(exchange)];
        const [heard, read] = [wholeOf(earlier.decodeMessages(datagram)), wholeOf(earlier.decodeExchange(stream))];
        expect([heard, read]).toMatchObject([messages, exchange]);
        expect([earlier.encodeMessages(heard), earlier.encodeExchange(read)]).toEqual([datagram, stream]);
      }),
    );
  });

  it('writes for tasks and for the size', async () => {
    const earlier = await earlierRelease();
    const change = { cause: 'cpu', load: 3, headroom: 0, from: 1, atMs: wallMs(5), by: 'i-1' } as const;
    const size = { revision: 1, desired: 2, removedSlots: [], specVersion: 1, change };
    const note = { type: 'yours', task: 'train-7.1', lease: LEASE, etag: '"1"' } as const;
    expect(earlier.parseSize(current.sizeText(size))).toEqual({ ok: true, value: size });
    expect(earlier.parseNote(current.writeNote(note))).toEqual({ ok: true, value: note });
    expect(earlier.parseNote(current.writeNote({ type: 'offer', spec: FULL_SPEC, stateMiB: 1, keepMs: 1 })).ok).toBe(
      true,
    );
    expect(
      earlier.parseNote(current.writeNote({ type: 'take', task: 'train-7.1', fencingToken: 3, checkpoint: CHECKPOINT }))
        .ok,
    ).toBe(true);
  });

  it.each([true, false])('writes into a manifest, with isConfirmed %s', async (isConfirmed) => {
    const contents = { files: [], emptyFolders: ['none'], links: [{ path: 'latest', target: 'none' }], isConfirmed };
    const manifest = { format: 2, task: 'a.1', fencingToken: 1, seq: 1, ...contents } as const;
    expect((await earlierRelease()).parseManifest(writeManifest(manifest))).toEqual({ ok: true, value: manifest });
  });

  it('writes into a spec, and both compute the same revision', async () => {
    const earlier = await earlierRelease();
    fc.assert(
      fc.property(workload, (one) => {
        const text = specText([one]);
        expect(revisionIn(current, text)).toBe(revisionIn(earlier, text));
      }),
    );
  });
});

describe('the next release', () => {
  it('has the same revision of a spec, with a new field and another default', async () => {
    const next = await nextRelease(
      ['spec/workloads.ts', 'integer(0, 3_600_000, 30_000)', 'integer(0, 3_600_000, 45_000)'],
      ['spec/workloads.ts', '  ...PLACED,', '  ...PLACED,\n  nice: (field) => field.integer(0, 19, 5),'],
    );
    const text = specText([{ name: 'main', kind: 'process', command: ['a'], nice: 3 }], { budget: { usd: 3 } });
    const parsed = next.parseSpec(text);
    expect(parsed.ok && parsed.value.workloads[0]).toMatchObject({ nice: 3, stopTimeoutMs: 45_000 });
    expect(revisionIn(current, text)).toBe(revisionIn(next, text));
    expect(revisionIn(current, text)).not.toBe(revisionIn(current, text.replace('"nice":3', '"nice":4')));
  });

  it('gets a new field of gossip through nodes of the previous release', NEEDS_HISTORY, async () => {
    const member = memberOf('i-0');
    const later = { ...member, meta: { ...member.meta, cachedData: ['1x9k2q', 'zone-id=use1-az1'] } };
    for (const { decodeExchange, encodeExchange } of [await earlierRelease(), current]) {
      const read = decodeExchange(current.encodeExchange({ sender: 'i-1', members: [later] }));
      expect(read.ok && current.decodeExchange(encodeExchange(read.value))).toMatchObject({
        value: { members: [later] },
      });
    }
  });

  it('can send a new drain cause, which this one reads as a stop', () => {
    const member = memberOf('i-0');
    const later = { ...member, meta: { ...member.meta, leaving: { cause: 'moved', deadlineMs: 5 } as never } };
    const sent = current.encodeExchange({ sender: 'i-1', members: [later] });
    expect(current.decodeExchange(sent)).toMatchObject({
      value: { members: [{ meta: { leaving: { cause: 'stop' } } }] },
    });
  });
});
