/**
 * A task can run each file of its workdir, because users on Windows cannot mark a file as executable. But that bit must
 * not reach the output when the task changes, copies, or compresses a data file. So a file that was not executable gets
 * an unusual mode, which such operations pass on, and which `chmod +x` replaces.
 */
export const RUNNABLE_DATA_MODE = 0o745;

/** Returns true if the user or the task has made a file executable. */
export const isExecutable = (mode: number): boolean =>
  (mode & 0o100) !== 0 && (mode & 0o111) !== (RUNNABLE_DATA_MODE & 0o111);
