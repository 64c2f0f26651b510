/**
 * Finds the broken invariants that agents and functions have logged. They keep running after one, so all other checks
 * can pass although Synkti has a bug: see core/invariant.ts.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type Check, checksOf } from '@synkti/client/checks';
import { countText } from '@synkti/core/text/format';
import { isObject, jsonIn } from '@synkti/core/text/json';

export interface BrokenInvariant {
  readonly statement: string;
  /** The instance IDs and function names in whose logs the statement appears. */
  readonly reporters: readonly string[];
}

const LOG_CODE = 'invariant-broken';

/** Reads the logs in the emulator's directory, so call it before the emulator stops and deletes them. */
export function readBrokenInvariants(runDir: string): BrokenInvariant[] {
  const functionsDir = join(runDir, 'lambda');
  const logs = [
    ...namesIn(runDir).map((instanceId) => ({ reporter: instanceId, path: join(runDir, instanceId, 'agent.log') })),
    ...namesIn(functionsDir)
      .filter((file) => file.endsWith('.log'))
      .map((file) => ({ reporter: basename(file, '.log'), path: join(functionsDir, file) })),
  ];
  const reportersByStatement = new Map<string, Set<string>>();
  for (const { reporter, path } of logs) {
    // A process logs each statement only once, so the line can be in the rotated part of the log.
    for (const statement of statementsIn(textOrEmpty(`${path}.1`) + textOrEmpty(path))) {
      reportersByStatement.set(statement, (reportersByStatement.get(statement) ?? new Set<string>()).add(reporter));
    }
  }
  return [...reportersByStatement].map(([statement, reporters]) => ({ statement, reporters: [...reporters] }));
}

function statementsIn(log: string): string[] {
  return log.split('\n').flatMap((line) => {
    const entry = line.includes(LOG_CODE) ? jsonIn(line) : null;
    // Agents write the log code as `code`, and functions write it as `message`.
    const isReport = isObject(entry) && (entry.code === LOG_CODE || entry.message === LOG_CODE);
    return isReport ? [String(entry.statement)] : [];
  });
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory).sort();
  } catch {
    return [];
  }
}

function textOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

export function brokenInvariantText({ statement, reporters: [first, ...others] }: BrokenInvariant): string {
  const more = others.length === 0 ? '' : ` and ${countText(others.length, 'other')}`;
  return `${first}${more} logged a broken invariant, which is a bug in Synkti: ${statement}`;
}

const INVARIANT_CHECK_TEXT = { 'invariants-hold': "Synkti's own invariants hold" } as const;

/** Returns a failed check, or none. A passed check would tell users nothing about their own cluster. */
export function invariantChecks(broken: readonly BrokenInvariant[]): Check[] {
  if (broken.length === 0) return [];
  const finding = { figure: `${broken.length} broken`, because: broken.map(brokenInvariantText) };
  return checksOf(INVARIANT_CHECK_TEXT, { 'invariants-hold': finding });
}
