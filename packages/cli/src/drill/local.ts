/** A drill without AWS: a rehearsal in its own process. Its report becomes the record. */

import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import type { CheckResult, Loss } from '@synkti/client/checks';
import { makeFolder } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { shellLine } from '../nodes/run-exec.ts';
import { stoppable } from '../signals.ts';
import { writeError, writeOut } from '../terminal.ts';
import type { DrillFlags } from './flags.ts';
import { type DrillRecord, writeRecord } from './record.ts';

const FOR_AWS = [
  'nodes',
  'node',
  'zone',
  'role',
  'alarm',
  'url',
  'header',
  'rate',
  'force',
  'cluster',
  'endpoint',
  'profile',
  'region',
] as const;

/** The part of a rehearsal's JSON that the record needs. */
interface RehearsalReport {
  readonly passed: boolean;
  readonly startedAt?: string;
  readonly problem?: string;
  readonly run?: { readonly scenario: string; readonly nodes: number; readonly seed: string };
  readonly checks?: readonly CheckResult[];
  readonly incidents?: readonly Loss[];
}

/** @returns the exit code */
export async function drillLocally(rest: readonly string[], flags: DrillFlags): Promise<number> {
  const given = FOR_AWS.find((name) => flags[name] !== undefined);
  if (given !== undefined)
    throw new UserError(`Cannot combine --${given} with --local. Put the flags of synkti rehearse after --.`);
  if (rest.some((word) => word === '--keep' || word.startsWith('--json'))) {
    throw new UserError(
      'A drill always ends and writes its own record. Use --keep and --json only with synkti rehearse.',
    );
  }
  const folder = mkdtempSync(join(tmpdir(), 'synkti-drill-'));
  const file = join(folder, 'report.json');
  const args = [...process.execArgv, process.argv[1] ?? '', 'rehearse', ...rest, '--json', file];
  if (flags.dryRun === true) {
    rmSync(folder, { recursive: true });
    writeOut(dryRunText(rest, flags.json === true));
    return 0;
  }
  try {
    makeFolder(flags.output, '--output');
    // At a terminal, Ctrl-C also reaches the rehearsal. Wait until it has cleaned up.
    const code = await stoppable((signal) => startRehearsal(args, flags.json === true, signal));
    const report = reportIn(file);
    if (report === null) {
      if (code === 130) writeError('Canceled. No record was written. To start again, repeat the command.\n');
      return code === 0 ? 1 : code;
    }
    const record = recordOf(report);
    const files = writeRecord(flags.output, record);
    if (flags.json === true) writeOut(`${JSON.stringify({ format: 1, command: 'drill', record, files }, null, 2)}\n`);
    // The rehearsal has already printed its report.
    else writeOut(`\nRecord written: ${files.join(', ')}\n`);
    return code;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Formats the command that a dry run would start. Exported for its tests. */
export function dryRunText(rest: readonly string[], json: boolean): string {
  const line = shellLine(['synkti', 'rehearse', ...rest]);
  const facts = { format: 1, command: 'drill', steps: [line], dryRun: true };
  return json ? `${JSON.stringify(facts, null, 2)}\n` : `Command: ${line}\nDry run: nothing was changed.\n`;
}

function startRehearsal(args: readonly string[], quiet: boolean, signal: AbortSignal): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, { stdio: ['ignore', quiet ? 'ignore' : 'inherit', 'inherit'] });
    const stop = (): void => void child.kill('SIGINT');
    // A second signal would stop the rehearsal immediately, and the terminal has already sent one.
    if (process.stdin.isTTY !== true) signal.addEventListener('abort', stop, { once: true });
    child.once('error', reject);
    child.once('close', (code) => {
      signal.removeEventListener('abort', stop);
      resolve(code ?? 130);
    });
  });
}

function reportIn(file: string): RehearsalReport | null {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as RehearsalReport;
  } catch {
    return null;
  }
}

/** Exported for its tests. */
export function recordOf(report: RehearsalReport): DrillRecord {
  const { run } = report;
  const now = new Date().toISOString();
  const described =
    run === undefined ? (report.problem ?? '') : `${run.scenario}; ${countText(run.nodes, 'node')}, seed ${run.seed}`;
  return {
    format: 1,
    kind: 'rehearsal',
    cluster: 'rehearsal',
    region: null,
    what: `A rehearsal on this machine. ${described}`,
    startedAt: report.startedAt ?? now,
    endedAt: now,
    passed: report.passed,
    checks: report.checks ?? [],
    incidents: report.incidents ?? [],
    signedOff: { by: `${userInfo().username} (this machine)`, account: null },
  };
}
