/** Every task has a usage, so each release must still read the leases, records, and handoffs that contain one. */
import { describe, expect, it } from 'vitest';
import { recordLine } from '../../core/tasks/queue/arrays.js';
import { isApparentlyFree, serializeLease } from '../../core/tasks/queue/leases.js';
import { parseLease, parseRecordLine } from '../../core/tasks/queue/parse.js';
import type { Lease } from '../../core/tasks/queue/task.js';
import { parseNote, writeNote } from '../../core/tasks/worker/drain/note.js';
import { earlierRelease } from '../formats/release.js';
import { leaseOf, specOf } from '../tools/client/tasks/fake-queue.js';
import { attempt } from '../tools/rehearsal/tasks/facts.js';
import { NEEDS_HISTORY, RELEASES } from './releases.js';

const spec = specOf('a');
const attempts = [attempt(1, 'i-a', 'interrupted'), attempt(2, 'i-b', 'lost'), attempt(3, 'i-c', 'interrupted')];
const plain: Lease = { ...leaseOf(spec, 'free'), fencingToken: 3, attempts };
const EXTRAS = [
  { usage: { peakMemoryMiB: 10, cpuMs: 500 }, saveProblem: 'a name with "]}," and \\ in it ]},' },
  {},
  { usage: { peakMemoryMiB: 20, cpuMs: 0 } },
];
const lease: Lease = { ...plain, attempts: attempts.map((one, index) => ({ ...one, ...EXTRAS[index] })) };
const note = { type: 'yours', task: 'a.1', lease, etag: '"1"' } as const;

describe('the usage of executions', () => {
  it.for(RELEASES)('does not keep release $version from reading a task', NEEDS_HISTORY, async (release) => {
    const earlier = await earlierRelease(release);
    const read = release.version === '0.4.0' ? lease : plain;
    expect(earlier.parseLease(serializeLease(lease))).toEqual({ ok: true, value: read });
    expect(earlier.parseRecordLine(recordLine({ spec, lease }))).toEqual({ ok: true, value: { spec, lease: read } });
    expect(earlier.parseNote(writeNote(note))).toEqual({ ok: true, value: { ...note, lease: read } });
  });

  it('is read back by this release', () => {
    expect(parseLease(serializeLease(lease))).toEqual({ ok: true, value: lease });
    expect(parseRecordLine(recordLine({ spec, lease }))).toEqual({ ok: true, value: { spec, lease } });
    expect(parseNote(writeNote(note))).toEqual({ ok: true, value: note });
    expect(isApparentlyFree(serializeLease(lease).length)).toBe(true);
  });

  it('is left out if it is damaged, and the lease stays valid', () => {
    expect(parseLease(serializeLease(lease).replace('"cpuMs":500', '"cpuMs":-1'))).toEqual({ ok: true, value: plain });
  });

  it('changes nothing in a lease without one', () => {
    expect(serializeLease(plain).trimEnd()).toBe(JSON.stringify(plain));
  });
});
