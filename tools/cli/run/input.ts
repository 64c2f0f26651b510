/** A task gets no standard input, so `synkti run` tells a user who has piped some. */
import { spawnSync } from 'node:child_process';
import { fstatSync } from 'node:fs';

const PRINT_IF_FILLED = 'import fcntl, termios; print(any(fcntl.ioctl(0, termios.FIONREAD, bytes(4))))';

/** It neither reads nor waits, because the input can belong to the caller's `while read` loop. */
export function hasInput(descriptor = 0): boolean {
  const stats = fstatSync(descriptor);
  if (!stats.isFIFO()) return stats.isFile() && stats.size > 0;
  if (process.platform !== 'linux') return stats.size > 0;
  // Linux tells the bytes in a pipe only through a call that Node.js lacks.
  const { stdout } = spawnSync('python3', ['-ISc', PRINT_IF_FILLED], { stdio: [descriptor, 'pipe', 'ignore'] });
  return String(stdout).trim() === 'True';
}
