/** The settings of `--run`, and the variables that tell the job about the cluster. */
import { UserError } from '@synkti/core/text/user-error';
import { type Flags, readFlag } from '../flags.ts';
import { readProgram } from '../service/workload.ts';

export interface JobSettings {
  /** A command for the shell. */
  readonly command: string;
  readonly limitMs: number;
  /** The variables of `--env` and `--env-file`. */
  readonly environment: Readonly<Record<string, string>>;
}

/** A command without the syntax or the built-in commands of a shell. */
const PLAIN_COMMAND = /^(?!(?:exit|exec|cd|\.|:|set|export|eval|command|wait)(?: |$))[\w./ -]+$/;

/** Null: there is no job. @throws UserError */
export function readJob(flags: Flags, environment: JobSettings['environment']): JobSettings | null {
  if (flags.run === undefined) {
    if (flags.runLimit === undefined) return null;
    throw new UserError('--run-limit needs a job. Add --run "python job.py".');
  }
  const command = flags.run.trim();
  if (command === '') throw new UserError('--run is empty. Specify the command of your job, such as "python job.py".');
  // Otherwise, a typing error would show only after the cluster has started.
  if (PLAIN_COMMAND.test(command)) readProgram(command, '--run', null, null);
  return { command, limitMs: readFlag(flags, 'runLimit'), environment };
}

interface ClusterAccess {
  readonly cluster: string;
  /** The URL of the load balancer, or null if there is none. */
  readonly url: string | null;
  readonly outputs: Readonly<Record<string, string>>;
  /** In the order of the slots. */
  readonly addresses: readonly string[];
  readonly nodesFile: string;
}

export const jobVariables = ({
  cluster,
  url,
  outputs,
  addresses,
  nodesFile,
}: ClusterAccess): Record<string, string> => ({
  SYNKTI_CLUSTER: cluster,
  ...(url === null ? {} : { SYNKTI_URL: url }),
  SYNKTI_NODE_IPS: addresses.join(','),
  SYNKTI_NODES_FILE: nodesFile,
  SYNKTI_OUTPUTS: JSON.stringify(outputs),
  ...Object.fromEntries(Object.entries(outputs).map(([name, value]) => [`SYNKTI_OUTPUT_${name}`, value])),
});
