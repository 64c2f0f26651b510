/** Finds the Python that the user would get in this shell. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Interpreter } from './place.ts';

const DESCRIBE =
  'import os, sys; print("%d.%d" % sys.version_info[:2], os.path.realpath(getattr(sys, "_base_executable", sys.executable)))';

/** Returns null if there is none. @param program an interpreter to take instead of the one on the PATH */
export async function callersPython(program?: string): Promise<Interpreter | null> {
  for (const one of program === undefined ? ['python', 'python3'] : [program]) {
    const ran = await promisify(execFile)(one, ['-I', '-S', '-c', DESCRIBE], { timeout: 60_000 }).catch(() => null);
    const [, version, path] = /^(3\.\d+) (.+)$/m.exec(ran?.stdout ?? '') ?? [];
    if (version !== undefined && path !== undefined) return { version, path };
  }
  return null;
}
