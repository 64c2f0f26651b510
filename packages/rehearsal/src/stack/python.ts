/** Compares the Python that tasks get on real nodes with the one that they get in a rehearsal. */
import { spawnSync } from 'node:child_process';

/** Amazon Linux 2023 keeps this version as `python3`. */
const DEFAULT_VERSION = '3.9';

function versionOf(command: string): string | null {
  const { stdout, status } = spawnSync(command, ['--version'], { encoding: 'utf8', timeout: 30_000 });
  return status === 0 ? (/\d+\.\d+/.exec(stdout)?.[0] ?? null) : null;
}

/**
 * Returns a sentence for the report, or null if the versions are equal.
 * @param selected the option `python` of the workload
 */
export function pythonDifference(selected: string | undefined, localVersion = versionOf): string | null {
  if (selected !== undefined && /^3\.\d+$/.test(selected) && localVersion(`python${selected}`) === selected)
    return null;
  const local = localVersion('python3');
  if (local === (selected ?? DEFAULT_VERSION)) return null;
  const here = local === null ? 'find no Python here' : `run on Python ${local} here`;
  return selected === undefined
    ? `Tasks ${here}, but on ${DEFAULT_VERSION} on Amazon Linux 2023. Set python in Workload.tasks.`
    : `Tasks ${here}, but on ${selected} on real nodes. Install python${selected} to rehearse with it.`;
}
