/** Suggests the command that follows a rehearsal. Pure. */
import { shellWord } from '@synkti/core/text/split-command';
import { type FlagName, type Flags, optionOf } from '../flags.ts';
import type { Settings } from '../settings.ts';
import { isShortened } from '../timings.ts';

/** A longer command would fill the last screen. */
const MAX_COMMAND = 150;

const wordsOf = (flags: Flags): string[] =>
  Object.entries(flags).flatMap(([name, given]) =>
    [given ?? []].flat().flatMap((value) => {
      const option = optionOf(name as FlagName);
      return typeof value === 'string' ? [option, shellWord(value)] : [option];
    }),
  );

/** The logs of a run that was too busy have nothing to teach. */
export const AFTER_BUSY = 'Next, run the same command again when this machine is less busy.';

/** @param hasInterruption true if `--compare` would show a difference */
export function nextStepText(
  flags: Flags,
  settings: Settings,
  passed: boolean,
  hasInterruption: boolean,
  deployCommand = 'npx cdk deploy',
): string {
  const deploy = `Next, deploy the app:\n  ${deployCommand}`;
  const again = (purpose: string, more: Flags): string => {
    const command = ['synkti rehearse', ...wordsOf({ ...flags, ...more })].join(' ');
    // The value of a variable can be a secret, which must not appear in the log of a build.
    const isShown = command.length <= MAX_COMMAND && !flags.env?.some((text) => text.includes('='));
    // A flag that stayed would win over the new one: `--notice` shortens the notice even with `--real-time`.
    const dropped = (Object.keys(more) as FlagName[]).filter(
      (name) => more[name] === undefined && flags[name] !== undefined,
    );
    const changes = [wordsOf(more).join(' '), ...dropped.map(optionOf)].join(' and without ');
    return `Next, ${purpose}:\n  ${isShown ? command : `the same command with ${changes}`}`;
  };
  const { stack, seed, workload, tasks, timings } = settings;
  if (!passed && flags.keepLogs !== undefined && settings.sameResult !== null)
    return `Next, read the logs and the outputs of the tasks in each run:\n  ls ${shellWord(flags.keepLogs)}/*/*/results`;
  if (!passed && flags.keepLogs !== undefined)
    return `Next, read the logs of the nodes:\n  ls ${shellWord(flags.keepLogs)}/*`;
  if (!passed)
    return again('repeat it with all details and the logs', { seed, verbose: true, keepLogs: 'rehearsal-logs' });
  // `--real-time` would test nothing here: with the notice of AWS, a node lets a task of a rehearsal's length finish.
  if (settings.sameResult !== null && stack !== null) return deploy;
  if (stack !== null) {
    const stubbed = stack.imagesNotRun.length > 0 && flags.stub === undefined;
    if (stubbed) return again('run your real containers', { docker: true });
    if (isShortened(timings)) return again('use the times of AWS', { notice: undefined, realTime: true });
    return deploy;
  }
  if (hasInterruption && !settings.compares && settings.sameResult === null && !settings.ui)
    return again('compare it with a cluster that does not react to notices', { compare: true });
  if (workload.isOwn || tasks?.isOwn === true)
    return 'Next, add a SynktiCluster to your CDK app, and rehearse the app:\n  synkti rehearse --app';
  return tasks === null
    ? 'Next, rehearse your own server:\n  synkti rehearse --workload "node server.js" --health /health'
    : 'Next, rehearse your own tasks:\n  synkti rehearse --task-file tasks.jsonl';
}
