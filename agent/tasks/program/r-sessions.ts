/** Reads the code of a task's R processes, from which core/stop/r-code.ts decides whether they get SIGUSR1. */
import { readlinkSync } from 'node:fs';
import { resolve } from 'node:path';
import { ancestorsOf } from '@synkti/core/stop/process-tree';
import { decodeArguments, expectsSignal, mainScript, mentionedScripts } from '@synkti/core/stop/r-code';
import type { LiveProcess, Processes } from '@synkti/core/stop/state';
import { MIB } from '@synkti/core/units';
import { processOwner } from '../../drivers/exit-status.ts';
import { readProcFile } from '../../drivers/process-group.ts';
import { readRegularFile, type TaskView } from '../files/open-folder.ts';

/** These limits keep a task from using up the time of a drain. */
const MAX_FILES = 64;
const MAX_FILE_BYTES = MIB / 4;
const MAX_FOLDERS = 4;

/** Returns the IDs of the R processes that save their work at SIGUSR1 for a later execution. It never rejects. */
export async function findResumingSessions(tree: Processes): Promise<number[]> {
  const found: number[] = [];
  /** The workers of a session have the same arguments, so one decision serves them all. */
  const decisions = new Map<string, boolean>();
  for (const session of tree.filter(({ name, hasOtherUse }) => name === 'R' && hasOtherUse === true)) {
    const key = readProcFile(session.pid, 'cmdline');
    // Without /proc or the script, nothing shows that the task can do without the signal.
    const expects = decisions.get(key) ?? (await isResuming(session, tree).catch(() => true));
    decisions.set(key, expects);
    if (expects) found.push(session.pid);
  }
  return found;
}

/** Returns true if an R session's code expects SIGUSR1. @throws if the process or its script cannot be read */
async function isResuming(session: LiveProcess, tree: Processes): Promise<boolean> {
  const command = decodeArguments(readList(session.pid, 'cmdline'));
  const shells = ancestorsOf(tree, [session]).filter(({ isShell }) => isShell);
  const shellWords = shells.flatMap(({ pid }) => readList(pid, 'cmdline').slice(1));
  // A script can change its working directory, but /proc keeps the variables with which the process started.
  const startFolder = readList(session.pid, 'environ').find((entry) => entry.startsWith('PWD=/'));
  const current = [session, ...shells].map(({ pid }) => readlinkSync(`/proc/${pid}/cwd`));
  const folders = [...new Set([startFolder?.slice('PWD='.length) ?? [], current].flat())].slice(0, MAX_FOLDERS);
  const user = Number.parseInt(processOwner(session.pid) ?? '', 10);
  const view = { root: `/proc/${session.pid}/root`, user: user === 0 || user === process.geteuid?.() ? null : user };

  const script = mainScript(command);
  const code = [...command, ...shellWords];
  const paths = new Set([script ?? [], '.Rprofile', code.flatMap(mentionedScripts), shellWords].flat());
  let count = 0;
  // The iteration also visits the paths that are added on the way.
  for (const path of paths) {
    if (++count > MAX_FILES) break;
    const text = await readFirst(path, folders, view);
    if (text === null && path === script) throw new Error(`cannot read ${path}`);
    code.push(text ?? '');
    for (const mentioned of mentionedScripts(text ?? '')) paths.add(mentioned);
  }
  return expectsSignal(command, code);
}

const readList = (pid: number, name: string): string[] =>
  Buffer.from(readProcFile(pid, name), 'latin1').toString().split('\0');

/** Returns the start of a file in the first folder that has it, or null if the task can read it in none. */
async function readFirst(path: string, folders: readonly string[], view: TaskView): Promise<string | null> {
  for (const folder of folders) {
    const content = await readRegularFile(resolve(folder, path), MAX_FILE_BYTES, view).catch(() => null);
    if (content !== null) return content.toString();
  }
  return null;
}
