/** Parts of Synkti that process external input. A target throws when its part does not meet a guarantee. */

import { isDeepStrictEqual } from 'node:util';
import { jsonLine, readable } from '@synkti/cli/test/internals';
import { readJournal } from '@synkti/client/change';
import { parseReport } from '@synkti/client/incidents';
import { parseLaunchRecord } from '@synkti/client/test/internals';
import { readEvent } from '@synkti/core/fallback/event';
import { readStackRequest } from '@synkti/core/fallback/stack';
import { readImds, SIGNAL_NAMES } from '@synkti/core/interruption/signals';
import { parseRelease, releaseText } from '@synkti/core/release/record';
import { provenSpec, specToRun } from '@synkti/core/release/versions';
import { readTypeRequirements, type TypeRequirements } from '@synkti/core/sizes/allowed-types';
import { launchRequest } from '@synkti/core/slots/launch';
import { parseSpec } from '@synkti/core/spec/parse';
import { parseCopy, writeCopy } from '@synkti/core/tasks/inspection/blocks';
import { frameLine, parseFrames } from '@synkti/core/tasks/inspection/frames';
import { parseRequest, writeRequest } from '@synkti/core/tasks/inspection/protocol';
import type { Manifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { parseKeptFiles, writeKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { contentKey, journalKey, packKey } from '@synkti/core/tasks/queue/keys';
import { parseLease, parseManifest, parseRecordLine, parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import { liveLogHeader, parseLiveLogHeader } from '@synkti/core/tasks/queue/reports/live-log';
import { parseHead, parseShard, writeHead, writeShard } from '@synkti/core/tasks/queue/store/journal-index';
import { parseReservation, writeReservation } from '@synkti/core/tasks/queue/store/reservation';
import { parseSubmissions } from '@synkti/core/tasks/queue/submission';
import { parseImageFacts, writeImageFacts } from '@synkti/core/tasks/suspend/facts';
import { parseNote } from '@synkti/core/tasks/worker/drain/note';
import type { PeerMessage } from '@synkti/core/tasks/worker/port';
import { specOf } from '@synkti/core/test/fixtures';
import { nextSpec, OLD, recordOf } from '@synkti/core/test/release/fixtures';
import { CHECKPOINT, LEASE, FULL_SPEC as SPEC, USER } from '@synkti/core/test/tasks/worker/samples';
import { visible } from '@synkti/core/text/printable';
import { wallMs } from '@synkti/core/time';
import { AwsError } from '@synkti/emulator/parts';
import { decodeAwsChunked, Params, readSignature } from '@synkti/emulator/test/internals';
import { reportOf } from '@synkti/live-page/test/ui-scene';
import { awsAnswers } from './aws-answers.ts';
import { datagrams } from './datagrams.ts';
import { EXPANDING, takeExpanding } from './expanding.ts';

export interface Target {
  readonly name: string;
  /** Valid inputs. */
  readonly samples: readonly Buffer[];
  /** Number of cases, relative to the fastest targets. */
  readonly share: number;
  /** Returns whether the input was accepted. */
  take(input: Buffer): boolean | Promise<boolean>;
  close?(): Promise<void>;
}

const json = (...values: readonly unknown[]): Buffer[] => values.map((value) => Buffer.from(JSON.stringify(value)));
const NOW = wallMs(Date.UTC(2026, 0, 17, 9, 30));
const CONTROL = /[^\P{Cc}\t\n]/u;

/** An error message must state the reason without repeating a long input. */
function refused(why: string): false {
  must(why !== '' && why.length < 2_000, `an error message of ${why.length} characters`);
  return false;
}

function must(holds: boolean, what: string): void {
  if (!holds) throw new Error(what);
}

const releases: Target = {
  name: 'release records',
  samples: [Buffer.from(releaseText(recordOf(OLD)))],
  share: 1,
  take(input) {
    const parsed = parseRelease(input.toString('utf8'));
    if (!parsed.ok) return refused(parsed.error);
    // An agent starts with a valid record, and a function launches with it.
    const spec = provenSpec(specToRun(OLD.launch, nextSpec(), parsed.value), parsed.value);
    must(launchRequest(spec, { slot: 0, generation: 1, attempt: 0 }).overrides.length > 0, 'a launch has a pool');
    return true;
  },
};

const specs: Target = {
  name: 'specs',
  samples: json(specOf()),
  share: 1,
  take(input) {
    const parsed = parseSpec(input.toString('utf8'));
    if (!parsed.ok) return refused(parsed.error);
    const again = parseSpec(JSON.stringify(parsed.value));
    must(again.ok && isDeepStrictEqual(again.value, parsed.value), 'a valid spec does not change when it is written');
    must(
      launchRequest(parsed.value, { slot: 0, generation: 1, attempt: 0 }).token.length <= 64,
      'a launch token is short',
    );
    return true;
  },
};

const SHA = 'ab'.repeat(32);
const MANIFEST: Manifest = {
  format: 1,
  task: 'train-7.1',
  fencingToken: 3,
  seq: 2,
  files: [{ path: 'a/b.bin', bytes: 5, sha256: SHA, key: contentKey(SPEC, 1, 1, SHA), mode: 0o644 }],
  emptyFolders: ['a/none'],
  links: [{ path: 'latest', target: 'a' }],
  isConfirmed: false,
};
const CHUNKED_MANIFEST = {
  ...MANIFEST,
  format: 2,
  packs: [{ key: packKey(SPEC, 1, 1, SHA.slice(0, 16)), bytes: 9 }],
  files: [{ path: 'a/b.bin', mode: 0o644, chunks: [[0, 4, 5, SHA]] }],
};
const NOTE: PeerMessage = { type: 'take', task: 'train-7.1', fencingToken: 3, checkpoint: CHECKPOINT };
const PARSERS = [
  parseManifest,
  parseLease,
  parseTaskSpec,
  parseRecordLine,
  parseNote,
  parseHead,
  parseReservation,
  parseShard,
  parseLiveLogHeader,
  parseKeptFiles,
  parseRequest,
  parseCopy,
  (text: string) => parseFrames(Buffer.from(text)),
  parseImageFacts,
];
const INDEXED = { id: 'a-1', run: 1, state: 'done', fencingToken: 1, array: 'a' } as const;
const INDEX_AND_LOG = [
  writeHead({ untilMs: NOW, checkedMs: NOW, shards: [3], latest: ['a'] }),
  writeShard(new Map([[journalKey(NOW, 'cli', 1), { runs: [INDEXED], shards: 1 }]])),
  liveLogHeader({ part: 0, endByte: 5 }),
  writeRequest({ task: 'a.1', fencingToken: 1, question: { kind: 'log', from: null }, receivedBytes: 0 }),
  writeCopy([{ path: 'a', size: 1, blocks: [SHA] }]),
  `${frameLine({ type: 'data', offset: 3 }, 1)}a${frameLine({ type: 'end', reason: 'done' }, 0)}`,
  writeReservation({ ids: ['a'], renewals: 1 }),
  writeKeptFiles({
    files: 1,
    bytes: 5,
    emptyFolders: ['logs'],
    links: [{ path: 'latest', target: 'step-9' }],
    leftOut: [{ files: 1, paths: ['model'], reason: 'the limit is 10 GiB' }],
  }),
].map((text) => Buffer.from(text));
const IMAGE_FACTS = writeImageFacts({
  clocks: { monotonic: 5, boottime: 6 },
  lastPid: 402,
  logId: 'file[1f:2a]',
  connections: 0,
  cpu: 'x1',
  outsideFiles: [{ path: '/bin/sh', stamp: SHA }],
  listedFolders: [{ path: '/tmp', maxBytes: 4_096 }],
  dataVersions: ['v'],
  credentials: { port: 61_000, token: 't' },
});
const manifests: Target = {
  name: 'manifests, leases and tasks in S3',
  samples: [
    ...json(MANIFEST, CHUNKED_MANIFEST, LEASE, SPEC, NOTE, { spec: SPEC, lease: LEASE }),
    ...INDEX_AND_LOG,
    Buffer.from(IMAGE_FACTS),
  ],
  share: 1,
  take(input) {
    const results = PARSERS.map((parse) => parse(input.toString('utf8')));
    must(
      results.every((one) => one.ok || one.error.length < 2_000),
      'an error message is short',
    );
    return results.some(({ ok }) => ok);
  },
};

const expanding: Target = {
  name: 'gates and parts of arrays',
  samples: EXPANDING.accepted.map((text) => Buffer.from(text)),
  share: 1,
  take: (input) => takeExpanding(input.toString('utf8')),
};

const taskFiles: Target = {
  name: 'task files',
  samples: [
    `{"id": "train-7", "command": ["python", "train.py"], "memory": "4GiB", "expected": "2h", "deadline": "12h"}`,
    `{"image": "trainer:3", "args": ["--seed", "7"], "gpus": 1}\n{"command": ["a"], "data": ["s3://bucket/c"], "env": {"A": "1"}}`,
    `{"command":["a"],"checkpoint":{"folder":"state","interval":"5m","notify":"signal"},"retries":2,"priority":7}`,
  ].map((text) => Buffer.from(text)),
  share: 1,
  take(input) {
    let ids = 0;
    const parsed = parseSubmissions(input.toString('utf8'), 'tasks.jsonl', {
      wallMs: NOW,
      newId: () => `id-${++ids}`,
      ...USER,
    });
    if (!parsed.ok) return refused(parsed.error);
    for (const task of parsed.value) {
      const read = parseTaskSpec(JSON.stringify(task));
      must(read.ok, `a node rejects a submitted task: ${read.ok ? '' : read.error}`);
    }
    return true;
  },
};

const RANGE = { min: 0, max: null };
const REQUIREMENTS: TypeRequirements = {
  architecture: 'x86_64',
  vCpus: RANGE,
  memoryMiB: RANGE,
  accelerators: RANGE,
  acceleratorMemoryMiB: 0,
  acceleratorMemoryCeilingMiB: null,
  sameAccelerators: false,
  acceleratorTypes: [],
  acceleratorManufacturers: [],
  acceleratorNames: [],
  cpuManufacturers: [],
  generations: ['current'],
  burstable: 'excluded',
  excluded: ['m5*'],
  zones: ['eu-west-1a'],
  most: 12,
};

const ofEvent = (detailType: string, detail: object) => ({
  source: 'aws.ec2',
  'detail-type': detailType,
  time: '2026-01-17T10:30:00Z',
  detail,
});
const events: Target = {
  name: 'events',
  samples: json(
    ofEvent('EC2 Spot Instance Interruption Warning', {
      'instance-id': 'i-0123456789abcdef0',
      'instance-action': 'stop',
    }),
    ofEvent('EC2 Instance State-change Notification', { 'instance-id': 'i-0123456789abcdef0', state: 'terminated' }),
    {
      RequestType: 'Create',
      ResponseURL: 'a',
      StackId: 'b',
      RequestId: 'c',
      LogicalResourceId: 'd',
      ResourceProperties: {},
    },
    REQUIREMENTS,
  ),
  share: 1,
  take(input) {
    const text = input.toString('utf8');
    const reading = readEvent(text);
    if (reading.kind === 'invalid') refused(reading.why);
    const wanted = readTypeRequirements(text);
    const request = readStackRequest(parsedJson(text));
    return reading.kind !== 'invalid' || wanted.ok || request !== null;
  },
};

const metadata: Target = {
  name: 'metadata',
  samples: [
    '{"action":"terminate","time":"2026-01-17T10:30:00Z"}',
    '{"noticeTime":"2026-01-17T10:30:00Z"}',
    '[{"Code":"instance-stop","EventId":"instance-event-1","NotBefore":"21 Jan 2026 09:00:43 GMT","State":"active"}]',
  ].map((text) => Buffer.from(text)),
  share: 1,
  take(input) {
    const read = SIGNAL_NAMES.map((signal) => readImds(signal, 200, input.toString('utf8')));
    return read.some((notices) => typeof notices !== 'string' && notices.length > 0);
  },
};

const LOG_LINE = { time: '2026-01-17T09:30:00.000Z', level: 'info', code: 'drain', node: 'i-1', slot: 1, error: 'x' };
const RECORD = {
  format: 1,
  slotLaunch: { slot: 1, generation: 1, attempt: 0 },
  instanceId: 'i-0123456789abcdef0',
  by: 'peer',
  launchedBy: null,
  atMs: NOW,
};
const logs: Target = {
  name: 'log lines and reports',
  samples: [
    ...json(LOG_LINE, { format: 1, ...reportOf(1, NOW), writtenBy: undefined }, RECORD),
    Buffer.from(`${JSON.stringify(LOG_LINE)}\nplain \u001b[31mtext\n-- cursor: s=1;i=2\n`),
  ],
  share: 1,
  take(input) {
    const text = input.toString('utf8');
    const { lines } = readJournal(text);
    for (const line of lines) {
      must(!CONTROL.test(readable(line)), 'a log line has no control characters');
      must(!CONTROL.test(visible(jsonLine(line, 'i-1'))), 'its JSON has no control characters');
    }
    const isRecord = parseReport(text) !== null || parseLaunchRecord(text, { slot: 1, generation: 1 }) !== null;
    return isRecord || lines.some((line) => readable(line) !== line);
  },
};

/** The emulator may reject requests, but only with an AWS error. */
const requests: Target = {
  name: 'requests to the AWS endpoint',
  samples: [
    `AWS4-HMAC-SHA256 Credential=AKIA/20260117/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=${'0'.repeat(64)}`,
    `5;chunk-signature=${'0'.repeat(64)}\r\nhello\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n`,
    'Action=RunInstances&Filter.1.Name=a&Filter.1.Value.1=b&Tag.member.1.Key=c',
  ].map((text) => Buffer.from(text)),
  share: 1,
  take(input) {
    const text = input.toString('latin1');
    const headers = { authorization: text, 'x-amz-date': '20260117T093000Z' };
    const readers = [
      () => readSignature(headers, new URLSearchParams()),
      () => readSignature({}, new URLSearchParams(text)),
      () => decodeAwsChunked(input, null),
      () => Params.parse(new URLSearchParams(text)).structs('Filter'),
    ];
    return readers.some((read) => {
      try {
        read();
        return true;
      } catch (error) {
        if (error instanceof AwsError) return false;
        throw error;
      }
    });
  },
};

function parsedJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

export const openTargets = async (): Promise<readonly Target[]> => [
  datagrams(),
  manifests,
  expanding,
  specs,
  releases,
  taskFiles,
  await awsAnswers(),
  events,
  metadata,
  logs,
  requests,
];
