/**
 * Warns about the time zone, because nodes in AWS use UTC. A machine's zone is no variable of its shell, so the note on
 * unsent variables misses it.
 */
import type { Advice } from '@synkti/client/terminal';
import type { PlannedRun } from './diagnosis/rule.ts';

/**
 * Matches the calls of Python and R that turn a time into a local date, or the reverse. The clock time in a log changes
 * no result.
 */
export const USES_ZONE =
  /\b(fromtimestamp\([^,()]*\)|(astimezone|timestamp|today)\(\)|(localtime|mktime|Sys\.Date|as\.POSIX[cl]t)\()/;

/** Returns advice if a node would calculate other dates than this machine. */
export function timeZoneAdvice(
  { project, task }: Pick<PlannedRun, 'project' | 'task'>,
  zone: string | undefined = Intl.DateTimeFormat().resolvedOptions().timeZone,
  shell: NodeJS.ProcessEnv = process.env,
): Advice[] {
  const isSet = shell.TZ !== undefined || 'TZ' in { ...task.environment, ...task.each };
  // A container has UTC on this machine too.
  if (isSet || task.work.kind !== 'process' || zone === undefined || /^(Etc\/)?(UTC|GMT|Unknown)$/.test(zone))
    return [];
  const path = project.findInCode(USES_ZONE);
  if (path === undefined) return [];
  const text = `${path} uses the local time zone, which is ${zone} here, but UTC on a node.`;
  return [{ text, remedy: 'pass-time-zone', changes: { env: [`TZ=${zone}`] }, isRepeated: true }];
}
