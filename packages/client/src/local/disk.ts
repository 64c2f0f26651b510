/** Measures what the local cluster has on this machine's disks. */
import { execFile } from 'node:child_process';
import { localFiles, type RunningCluster } from './place.ts';

export interface LocalDisk {
  readonly folder: string;
  /** Results, logs, checkpoints, and uploads. A size is null if it cannot be measured. */
  readonly storedBytes: number | null;
  /** Installed packages, cached data, and the files of running tasks. */
  readonly nodeBytes: number | null;
}

/** Both flags are those of POSIX. `du` counts hard links once, and prints its sum even if a file has vanished meanwhile. */
const sizeOf = (folder: string): Promise<number | null> =>
  new Promise((resolve) => {
    execFile('du', ['-sk', `${folder}/`], { timeout: 20_000 }, (_, stdout) =>
      resolve(/^\s*\d/.test(stdout) ? 1_024 * Number.parseInt(stdout, 10) : null),
    );
  });

export async function measureDisk({ scratch }: RunningCluster): Promise<LocalDisk> {
  const { folder } = localFiles();
  const [storedBytes, nodeBytes] = await Promise.all([sizeOf(folder), scratch === undefined ? null : sizeOf(scratch)]);
  return { folder, storedBytes, nodeBytes };
}
