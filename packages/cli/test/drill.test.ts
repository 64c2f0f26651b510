/** Evaluation and record of a drill. */
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CheckResult, evaluate, incidentsOf } from '@synkti/client/checks';
import { idOf, NOW_MS, opsNode, UNREAD, view } from '@synkti/client/test/scene';
import type { OpsNode } from '@synkti/client/view';
import { DrillObserver } from '@synkti/diagnostics/drill';
import { reportOf } from '@synkti/live-page/test/ui-scene';
import { goodEvents } from '@synkti/rehearsal/test/story';
import { describe, expect, it } from 'vitest';
import { drillLocally, dryRunText, recordOf } from '../src/drill/local.ts';
import { type DrillRecord, recordHtml, sealed, writeRecord } from '../src/drill/record.ts';

const three = { desired: 3 };
const STARTED_MS = NOW_MS + 500;

/** A drill of slot 1 with a read every two seconds. */
function observed(reads: readonly (readonly OpsNode[])[], isReported = true, before: readonly OpsNode[] = []) {
  const observer = new DrillObserver({
    view: view([...before, opsNode(0), opsNode(1), opsNode(2)], {}, three),
    hits: [idOf(1)],
    startedMs: STARTED_MS,
  });
  const atMs = (i: number): number => NOW_MS + (i + 1) * 2_000;
  for (const [i, nodes] of reads.entries()) observer.observe(view(nodes, { atMs: atMs(i) }, three));
  if (isReported) observer.report(reportOf(1, STARTED_MS + 300), atMs(reads.length));
  return { progress: observer.progress, checks: evaluate(observer.timeline(atMs(reads.length))).checks };
}

const others = [opsNode(0), opsNode(2)];
const replacement = (change: Partial<OpsNode> = {}, generation = 2) =>
  opsNode(1, generation, { launchTimeMs: NOW_MS, ...change });
const draining = opsNode(1, 1, { phase: 'draining' });
const gone = opsNode(1, 1, { state: 'terminated', phase: 'drained' });
const idsOf = (checks: readonly CheckResult[], wanted: CheckResult['state']): string[] =>
  checks.flatMap(({ id, state }) => (state === wanted ? [id] : []));

describe('a drill', () => {
  it('uses the checks of a rehearsal, and skips those that it cannot observe', () => {
    const { checks, progress } = observed([
      [...others, draining, replacement({ phase: null })],
      [...others, draining, replacement()],
      [...others, gone, replacement()],
    ]);
    expect(idsOf(checks, 'fail')).toEqual([]);
    expect(idsOf(checks, 'pass')).toEqual([
      'slots-refilled',
      'one-replacement',
      'no-other-loss',
      'drained-in-time',
      'nothing-left',
    ]);
    // The report of the node has the exact times of the drain and its deadline.
    expect(checks.find(({ id }) => id === 'drained-in-time')?.figure).toBe('at least 117.0 s before the deadline');
    expect(progress).toEqual([{ slot: 1, isDraining: true, isGone: true, isServing: true, isReported: true }]);
  });

  it('is in progress until the slot serves and the old node is gone', () => {
    const { progress } = observed([[...others, draining, replacement()]], false);
    expect(progress).toEqual([{ slot: 1, isDraining: true, isGone: false, isServing: true, isReported: false }]);
  });

  it('does not count a replacement as serving while its health is unknown', () => {
    const start = { view: view([opsNode(1)], {}, { desired: 1 }), startedMs: STARTED_MS };
    const observer = new DrillObserver({ ...start, hits: [idOf(1)] });
    const nodes = [gone, replacement()];
    observer.observe(view(nodes, { ...UNREAD, atMs: NOW_MS + 2_000 }, { desired: 1 }));
    expect(observer.progress[0]?.isServing).toBe(false);
    observer.observe(view(nodes, { atMs: NOW_MS + 4_000 }, { desired: 1 }));
    expect(observer.progress[0]?.isServing).toBe(true);
  });

  it.each<[string, ReturnType<typeof observed>, string[]]>([
    [
      'nothing happened',
      observed([[...others, opsNode(1)]], false),
      ['slots-refilled', 'one-replacement', 'drained-in-time'],
    ],
    ['the node writes no report', observed([[...others, gone, replacement()]], false), ['drained-in-time']],
    [
      'there are two replacements',
      observed([
        [...others, draining, replacement()],
        [...others, gone, replacement(), replacement({}, 3)],
      ]),
      ['one-replacement', 'nothing-left'],
    ],
    [
      'another node is lost',
      observed([
        [opsNode(0), opsNode(2, 1, { state: 'shutting-down' }), draining, replacement()],
        [opsNode(0), opsNode(2, 1, { state: 'terminated' }), gone, replacement()],
      ]),
      ['slots-refilled', 'no-other-loss'],
    ],
  ])('fails when %s', (_, { checks }, ids) => {
    expect(idsOf(checks, 'fail')).toEqual(ids);
  });

  it('ignores nodes that left before it started', () => {
    const leaving = opsNode(2, 0, { phase: 'drained' });
    const { checks } = observed(
      [
        [...others, leaving, draining, replacement()],
        [...others, leaving, gone, replacement()],
      ],
      true,
      [leaving],
    );
    expect(idsOf(checks, 'fail')).toEqual([]);
    expect(checks.find(({ id }) => id === 'one-replacement')?.figure).toBe('1 launched, no duplicate nodes');
  });

  it('passes when EC2 interrupts another node, too', () => {
    const second = opsNode(2, 2, { launchTimeMs: NOW_MS + 2_000 });
    const { checks } = observed([
      [...others, draining, replacement(), second],
      [opsNode(0), opsNode(2, 1, { phase: 'draining' }), gone, replacement(), second],
    ]);
    expect(idsOf(checks, 'fail')).toEqual([]);
  });

  it('ignores a read in which a node is missing', () => {
    const { checks } = observed([
      [opsNode(0), draining, replacement()],
      [...others, gone, replacement()],
    ]);
    expect(idsOf(checks, 'fail')).toEqual([]);
  });
});

describe('the record of a drill', () => {
  const record: DrillRecord = {
    format: 1,
    kind: 'fis',
    cluster: 'web',
    region: 'us-east-1',
    what: 'Experiment <EXP1>',
    startedAt: '2026-01-17T10:30:00.123Z',
    endedAt: '2026-01-17T10:32:00.000Z',
    passed: false,
    checks: [
      { id: 'a', text: 'a & b', state: 'fail', figure: '1 of 2', because: ['not for <i-1>'] },
      { id: 'c', text: 'c', state: 'skip', figure: '-', because: [] },
    ],
    incidents: incidentsOf({ events: goodEvents() }),
    signedOff: { by: 'arn:aws:iam::123456789012:user/x', account: '123456789012' },
  };

  it('is written as JSON and HTML with a digest', () => {
    const folder = mkdtempSync(join(tmpdir(), 'drill-test-'));
    try {
      const [json = '', html = ''] = writeRecord(join(folder, 'new'), record);
      expect(json).toMatch(/drill-20260117T103000Z\.json$/);
      const { sha256, ...rest } = JSON.parse(readFileSync(json, 'utf8')) as ReturnType<typeof sealed>;
      expect(sha256).toBe(createHash('sha256').update(JSON.stringify(rest)).digest('hex'));
      expect(readFileSync(html, 'utf8')).toContain(sha256);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it('escapes text and loads nothing from other hosts', () => {
    const html = recordHtml(sealed(record));
    expect(html).toContain('Experiment &lt;EXP1&gt;');
    expect(html).toContain('a &amp; b');
    expect(html).toContain('not for &lt;i-1&gt;');
    expect(html).toContain('1 of 1 checks failed (1 skipped).');
    expect(html).toContain('i-a, slot 0.1, us-east-1a: replacement launched after about 1 s, serving after about 5 s');
    expect(html).toContain("default-src 'none'");
    expect(html).not.toMatch(/https?:\/\/|<script/);
  });

  it('refuses a folder for its record before the rehearsal starts', async () => {
    await expect(drillLocally([], { output: '/dev/null/x' })).rejects.toThrow('Cannot create --output /dev/null/x');
  });

  it('prints the command of a rehearsal on a dry run', () => {
    expect(dryRunText([], false)).toBe('Command: synkti rehearse\nDry run: nothing was changed.\n');
    const flags = ['--workload', 'node server.js', '--interrupt', '0,1@5s'];
    expect(dryRunText(flags, false)).toContain("synkti rehearse --workload 'node server.js' --interrupt 0,1@5s\n");
    expect(JSON.parse(dryRunText(flags, true))).toMatchObject({
      command: 'drill',
      steps: [expect.stringContaining('synkti rehearse --workload')],
      dryRun: true,
    });
  });

  it('includes the checks of a rehearsal, with skipped ones', () => {
    const made = recordOf({
      passed: true,
      checks: [
        { id: 'one', text: 'one', state: 'pass', figure: '1', because: [] },
        { id: 'two', text: 'two', state: 'skip', figure: '-', because: [] },
      ],
    });
    expect(made.checks.map(({ state }) => state)).toEqual(['pass', 'skip']);
    expect(recordOf({ passed: false, problem: 'Cannot deploy it.' }).what).toContain('Cannot deploy it.');
  });
});
