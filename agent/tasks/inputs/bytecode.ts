/**
 * Compiles the modules of a cached virtual environment to bytecode while its first tasks already run. Tasks cannot write into
 * the environment, so without this, each would compile its imports again. But PyTorch and its companions have over 10,000
 * modules, of which a program imports few, so no task waits for it.
 *
 * The environment stays sealed. The node's own Python reads the modules as a task user, runs none of them, and returns the
 * bytecode through a pipe. Only the agent writes, and no task has any influence on the result.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { lstat, mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB, MINUTE_MS } from '@synkti/core/units';
import type { Log } from '../../base/log.ts';
import { processEnvironment } from '../program/program.ts';
import { asUser, killUserProcesses, type TaskUsers } from '../program/task-users.ts';
import type { FolderCache } from './folder-cache.ts';
import { likelyImports, listModules } from './module-order.ts';

interface CompilerOptions {
  readonly users: TaskUsers;
  /** The PATH on which the setup has found `python3`, if it differs from the agent's own. */
  readonly searchPath: string | undefined;
}

/** This file is in a cached folder until all its modules are compiled, so that a restarted agent finishes the work. */
export const BYTECODE_PENDING = 'bytecode.pending';

/** One process compiles this many modules. It then returns its user, for which a task may be waiting. */
const BATCH_SIZE = 100;
/**
 * The niceness of the compiler. For the modules that a program is unlikely to import, it leaves the CPUs to the tasks,
 * but still finishes on a busy node.
 */
const NICENESS = { likely: 0, other: 10 };
const BATCH_LIMITS = { timeout: 10 * MINUTE_MS, maxBuffer: 256 * MIB };

/**
 * Prints the tag in the names of bytecode files, and then for each path the length and the content of its file (PEP 552).
 * The content is empty if the file is up to date, or if the module does not compile, as with examples for Python 2.
 */
const COMPILE_SCRIPT = `import importlib.util as util, marshal, os, struct, sys
os.nice(int(sys.argv[1]))
out = sys.stdout.buffer
out.write(sys.implementation.cache_tag.encode() + b"\\n")
for path in sys.argv[2:]:
    try:
        stats, cached = os.stat(path), util.cache_from_source(path)
        header = util.MAGIC_NUMBER + struct.pack("<III", 0, int(stats.st_mtime) % 2**32, stats.st_size % 2**32)
        is_current = os.path.isfile(cached) and open(cached, "rb").read(16) == header
        body = b"" if is_current else header + marshal.dumps(compile(open(path, "rb").read(), path, "exec"))
    except Exception:
        body = b""
    out.write(struct.pack("<I", len(body)) + body)`;

/** Starts to compile the environment of a setup's cached folder, unless that is done or under way. */
export function compileInBackground(
  folder: string,
  options: CompilerOptions & { readonly cache: FolderCache; readonly log: Log['write'] },
): void {
  if (!existsSync(join(folder, BYTECODE_PENDING))) return;
  options.cache.maintain(basename(folder), (signal) =>
    compileEnvironment(folder, options, signal).catch((error) => {
      if (!signal.aborted) options.log('warn', 'bytecode-not-compiled', { folder, why: messageOf(error) });
    }),
  );
}

/**
 * Compiles all modules of a cached folder's virtual environment, the likely imports first, and then deletes the file
 * that marks the work as pending.
 */
export async function compileEnvironment(folder: string, options: CompilerOptions, signal: AbortSignal): Promise<void> {
  const modules = await listModules(join(folder, 'python'));
  if (modules !== null) {
    const remaining = new Set(modules.paths);
    const compileAll = async (paths: AsyncIterable<string> | Iterable<string>, niceness: number): Promise<void> => {
      const batch: string[] = [];
      for await (const path of paths) {
        remaining.delete(path);
        batch.push(join(modules.sitePackages, path));
        if (batch.length === BATCH_SIZE) await compileBatch(batch.splice(0), niceness, options, signal);
      }
      if (batch.length > 0) await compileBatch(batch, niceness, options, signal);
    };
    await compileAll(likelyImports(modules), NICENESS.likely);
    const isTest = (path: string): number => Number(/(^|\/)tests?\//.test(path));
    const others = [...remaining].sort((a, b) => isTest(a) - isTest(b));
    await compileAll(others, NICENESS.other);
  }
  await rm(join(folder, BYTECODE_PENDING), { force: true });
}

async function compileBatch(
  paths: readonly string[],
  niceness: number,
  options: CompilerOptions,
  signal: AbortSignal,
): Promise<void> {
  const output = await runPython(
    ['-I', '-S', '-W', 'ignore', '-c', COMPILE_SCRIPT, `${niceness}`, ...paths],
    options,
    signal,
  );
  let offset = output.indexOf('\n') + 1;
  const tag = output.toString('latin1', 0, offset - 1);
  if (!/^[\w-]{1,40}$/.test(tag)) throw new Error('python3 has printed something else than bytecode');
  for (const path of paths) {
    signal.throwIfAborted();
    const body = output.subarray(offset + 4, offset + 4 + output.readUInt32LE(offset));
    offset += 4 + body.length;
    // A package can have a read-only folder, and Python manages without the file.
    if (body.length > 0)
      await writeBytecodeFile(path, tag, body).catch((error) => error.code === 'EACCES' || Promise.reject(error));
  }
}

/** Runs the node's `python3` as a task user, and returns its output. It may have to wait for a free user. */
async function runPython(args: readonly string[], options: CompilerOptions, signal: AbortSignal): Promise<Buffer> {
  const { users, searchPath } = options;
  const user = await users.acquire();
  try {
    const [program = '', ...words] = user === null ? ['python3', ...args] : asUser(user, ['python3', ...args]);
    const env = processEnvironment(user, '/', searchPath === undefined ? {} : { PATH: searchPath });
    return await new Promise((resolve, reject) => {
      execFile(program, words, { ...BATCH_LIMITS, cwd: '/', env, signal, encoding: 'buffer' }, (error, stdout) =>
        // The error's own message has the whole command.
        error === null ? resolve(stdout) : reject(new Error(`python3 has failed: ${error.code ?? error.signal}`)),
      );
    });
  } finally {
    if (user !== null) await killUserProcesses(user).finally(() => users.release(user));
  }
}

/** Writes a module's `.pyc` file under a temporary name, and renames it, because a task can import it at any time. */
async function writeBytecodeFile(source: string, tag: string, body: Buffer): Promise<void> {
  const folder = join(dirname(source), '__pycache__');
  await mkdir(folder, { mode: 0o755 }).catch((error) => error.code === 'EEXIST' || Promise.reject(error));
  // The setup may have left a link under this name.
  if (!(await lstat(folder)).isDirectory()) return;
  const draft = join(folder, crypto.randomUUID());
  try {
    await writeFile(draft, body, { flag: 'wx', mode: 0o644 });
    await rename(draft, join(folder, `${basename(source, '.py')}.${tag}.pyc`));
  } catch (error) {
    await rm(draft, { force: true });
    throw error;
  }
}
