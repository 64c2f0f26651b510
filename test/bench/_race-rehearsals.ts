/**
 * Agents and fallback functions act at the same time in real rehearsals of the example stack. EC2 interrupts three of six
 * nodes, and no queue has a delay, so agents and functions act at the same moment. In every second rehearsal,
 * EventBridge delivers each event twice. The numbers come from the report.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const NODES = 6;
/** A rehearsal takes about a minute on an idle machine. */
const TIMEOUT_MS = 300_000;

interface RehearsalReport {
  readonly passed: boolean;
  /** The reason why the rehearsal did not run. */
  readonly problem?: string;
  readonly duplicates?: number;
  readonly checks?: readonly {
    readonly id: string;
    readonly state: string;
    readonly figure: string;
    readonly because: readonly string[];
  }[];
  readonly run?: {
    readonly wallMs: number;
    readonly calls: readonly { readonly action: string; readonly principal: string; readonly count: number }[];
  };
}

interface RaceTotals {
  readonly played: number;
  /** Slots that two nodes held for longer than the surplus window. */
  readonly duplicates: number;
  readonly emptySlots: number;
  /** Failed checks. */
  readonly failedChecks: number;
  /** Rehearsals without a report. */
  readonly failed: number;
}

/** Runs the rehearsals one after another. */
export function raceRehearsals(count: number, say: (line: string) => void): RaceTotals {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-race-'));
  const totals = { played: 0, duplicates: 0, emptySlots: 0, failedChecks: 0, failed: 0 };
  try {
    const template = synthesize(folder);
    // Copies the program, so that a build does not change it during the measurement.
    cpSync(join(ROOT, 'dist'), join(folder, 'dist'), { recursive: true });
    for (let seed = 1; seed <= count; seed++) {
      const report = rehearse(folder, template, seed);
      const check = (id: string) => report.checks?.find((one) => one.id === id);
      const [one, refilled] = [check('one-replacement'), check('slots-refilled')];
      if (one === undefined || refilled === undefined) {
        totals.failed++;
        say(`rehearsal ${seed}: no report: ${report.problem ?? 'the rehearsal wrote none'}`);
        continue;
      }
      totals.played++;
      const duplicates = one.because.filter((why) => why.includes('both ran in slot')).length;
      const empty = refilled.because.filter((why) => why.endsWith('at the end')).length;
      const failures = (report.checks ?? []).filter(({ state }) => state === 'fail');
      totals.duplicates += duplicates;
      totals.emptySlots += empty;
      totals.failedChecks += failures.length;
      const launches = (principal: string): number =>
        (report.run?.calls ?? [])
          .filter((call) => call.action === 'CreateFleet' && call.principal === principal)
          .reduce((sum, call) => sum + call.count, 0);
      say(
        `rehearsal ${seed}: ${one.figure}; ${refilled.figure}; CreateFleet by nodes ${launches('node')}, ` +
          `by functions ${launches('function')}; ${Math.round((report.run?.wallMs ?? 0) / 1000)} s`,
      );
      for (const { id, because } of failures) say(`  FAIL ${id}: ${because.join('; ')}`);
    }
    return totals;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function synthesize(folder: string): string {
  const { status, stderr } = spawnSync(process.execPath, [join(ROOT, 'bin/app.ts')], {
    cwd: ROOT,
    env: { ...process.env, CDK_OUTDIR: folder },
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`Cannot synthesize the example app:\n${stderr}`);
  return join(folder, 'SynktiExample.template.json');
}

function rehearse(folder: string, template: string, seed: number): RehearsalReport {
  const file = join(folder, `report-${seed}.json`);
  const slot = (offset: number): number => (seed + offset) % NODES;
  const { stdout, error } = spawnSync(
    process.execPath,
    [
      ...[
        join(folder, 'dist/synkti.mjs'),
        'rehearse',
        '--template',
        template,
        '--json',
        file,
        '--seed',
        `race-${seed}`,
      ],
      ...['--race', `${slot(0)}@1s`, '--race', `${slot(2)},${slot(4)}@4s`],
      ...(seed % 2 === 0 ? ['--double-events'] : []),
    ],
    // Ctrl-C stops all processes of the rehearsal.
    { encoding: 'utf8', timeout: TIMEOUT_MS, killSignal: 'SIGINT' },
  );
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as RehearsalReport;
  } catch {
    const last = (stdout ?? '').trim().split('\n').at(-1) ?? '';
    return { passed: false, problem: error === undefined ? last : `${error.message}; last line: ${last}` };
  }
}
