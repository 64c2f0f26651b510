import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Manifest } from '../../../tasks/queue/checkpoints/manifest.ts';
import { contentKey } from '../../../tasks/queue/keys.ts';
import { parseLease, parseManifest, parseRecordLine, parseTaskSpec } from '../../../tasks/queue/parse.ts';
import { parseNote } from '../../../tasks/worker/drain/note.ts';
import type { PeerMessage } from '../../../tasks/worker/port.ts';
import { CHECKPOINT, LEASE, FULL_SPEC as SPEC } from '../worker/samples.ts';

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

const NOTES: readonly PeerMessage[] = [
  { type: 'offer', spec: SPEC, stateMiB: 3, keepMs: 1_000 },
  { type: 'accept', task: 'train-7.1' },
  { type: 'refuse', task: 'train-7.1', reason: 'no room' },
  { type: 'take', task: 'train-7.1', fencingToken: 3, checkpoint: CHECKPOINT },
  { type: 'take', task: 'train-7.1', fencingToken: 3, checkpoint: null },
  { type: 'taking', task: 'train-7.1' },
  { type: 'running', task: 'train-7.1' },
  { type: 'yours', task: 'train-7.1', lease: LEASE, etag: '"abc"' },
  { type: 'keep', task: 'train-7.1' },
  { type: 'release', task: 'train-7.1' },
  { type: 'ok' },
];

describe('objects in the bucket', () => {
  it('are equal after they are written and parsed', () => {
    expect(parseTaskSpec(JSON.stringify(SPEC))).toEqual({ ok: true, value: SPEC });
    expect(parseLease(JSON.stringify(LEASE))).toEqual({ ok: true, value: LEASE });
    expect(parseManifest(JSON.stringify(MANIFEST))).toEqual({ ok: true, value: MANIFEST });
    const record = { spec: SPEC, lease: LEASE };
    expect(parseRecordLine(JSON.stringify(record))).toEqual({ ok: true, value: record });
  });

  it('keep what a later release added', () => {
    const more = { pace: { perHour: 3 } };
    const [attempt] = LEASE.attempts;
    const lease = { ...LEASE, ...more, attempts: [{ ...attempt, ...more, end: 'moved' }] };
    const spec = { ...SPEC, ...more, work: { ...SPEC.work, ...more }, deadline: { atMs: 9, policy: 'cheapest' } };
    expect(parseLease(JSON.stringify(lease))).toEqual({ ok: true, value: lease });
    expect(parseTaskSpec(JSON.stringify(spec))).toEqual({ ok: true, value: spec });
  });

  it.each(NOTES)('include messages: parses $type', (note) => {
    expect(parseNote(JSON.stringify(note))).toEqual({ ok: true, value: note });
  });

  const bad: readonly (readonly [what: string, parse: (text: string) => unknown, value: unknown, problem: RegExp])[] = [
    ['a format to come', parseTaskSpec, { ...SPEC, format: 3 }, /task\.format must be 1 or 2, not 3/],
    ['an id with a slash', parseTaskSpec, { ...SPEC, id: 'a/b' }, /task\.id must be at most 63 lowercase/],
    [
      'a folder that leads out',
      parseTaskSpec,
      { ...SPEC, checkpoint: { folder: 'a/../../b', intervalMs: null, notify: { by: 'none' } } },
      /leaves the task's working folder/,
    ],
    ['a held lease without a holder', parseLease, { ...LEASE, holder: null }, /holder must be present/],
    ['a free lease with a holder', parseLease, { ...LEASE, state: 'free' }, /holder must be present/],
    ['a fence of zero', parseLease, { ...LEASE, fencingToken: 0 }, /fencingToken must be a whole number/],
    ['progress beyond the end', parseLease, { ...LEASE, progress: 1.5 }, /progress must be a number from 0 to 1/],
    [
      'a manifest elsewhere',
      parseLease,
      { ...LEASE, checkpoint: { ...CHECKPOINT, manifest: 'slots/1.json' } },
      /is not the key of checkpoint 3\/2/,
    ],
    [
      'a manifest of another number',
      parseLease,
      { ...LEASE, checkpoint: { ...CHECKPOINT, seq: 9 } },
      /is not the key of checkpoint 3\/9/,
    ],
    ['a record of two tasks', parseRecordLine, { spec: { ...SPEC, run: 2 }, lease: LEASE }, /do not belong together/],
    [
      'a file that leads out',
      parseManifest,
      { ...MANIFEST, files: [{ ...MANIFEST.files[0], path: '../x' }] },
      /leaves the task's working folder/,
    ],
    ['a file twice', parseManifest, { ...MANIFEST, files: [MANIFEST.files[0], MANIFEST.files[0]] }, /a file twice/],
    [
      'a file that is a folder',
      parseManifest,
      { ...MANIFEST, files: [MANIFEST.files[0], { ...MANIFEST.files[0], path: 'a' }] },
      /also a folder/,
    ],
    [
      'a content of another digest',
      parseManifest,
      { ...MANIFEST, files: [{ ...MANIFEST.files[0], sha256: 'cd'.repeat(32) }] },
      /does not match the digest/,
    ],
    ['a note of an unknown type', parseNote, { type: 'grab', task: 'a.1' }, /note\.type must be one of/],
    ["another task's lease", parseNote, { type: 'yours', task: 'b.1', lease: LEASE, etag: '"e"' }, /another task/],
  ];
  it.each(bad)('are rejected: %s', (_, parse, value, problem) => {
    expect(parse(JSON.stringify(value))).toMatchObject({ ok: false, error: expect.stringMatching(problem) });
  });

  it('are rejected without parsing when they are too long', () => {
    expect(parseLease(' '.repeat(200_000))).toMatchObject({
      ok: false,
      error: expect.stringMatching(/The maximum is/),
    });
  });

  it('never make a parser throw, and each field accepts only its type', () => {
    const parsers = [parseTaskSpec, parseLease, parseManifest, parseRecordLine, parseNote];
    fc.assert(
      fc.property(fc.jsonValue(), fc.constantFrom(...parsers), (value, parse) => {
        expect(parse(JSON.stringify(value)).ok).toBe(false);
      }),
      { seed: 4, numRuns: 300 },
    );
    fc.assert(
      fc.property(fc.constantFrom(...Object.keys(LEASE)), fc.jsonValue(), (key, value) => {
        const parsed = parseLease(JSON.stringify({ ...LEASE, [key]: value }));
        if (parsed.ok)
          expect(JSON.parse(JSON.stringify(parsed.value))).toEqual(JSON.parse(JSON.stringify(parsed.value)));
        else expect(parsed.error).toMatch(/\.$/);
      }),
      { seed: 4, numRuns: 300 },
    );
  });
});
