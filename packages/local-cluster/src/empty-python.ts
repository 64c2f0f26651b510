/** A virtual environment without packages, which hides those of this machine from tasks. Real nodes lack them too. */
import { spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const hasPython = (): boolean => python('python3', '--version') !== null;

/** Returns what the program has printed. Null: it failed. */
function python(program: string, ...args: readonly string[]): string | null {
  const { stdout, status } = spawnSync(program, args, { encoding: 'utf8', timeout: 30_000 });
  return status === 0 ? stdout : null;
}

/** Without the current folder, in which a user's file can have the name of a standard module. */
const LIST_COMMANDS =
  'import sys; sys.path.pop(0); import importlib.metadata as m; print(*(e.name for d in m.distributions() for e in d.entry_points if e.group == "console_scripts"))';

/** Returns the folder with the commands. Null: this machine cannot create it. */
export function createEmptyPython(runDir: string, selected: string | undefined): string | null {
  const root = join(runDir, `python${selected ?? ''}`);
  const folder = join(root, 'bin');
  if (existsSync(join(folder, 'pip'))) return folder;
  const programs = [...(selected === undefined ? [] : [`python${selected}`]), 'python3'];
  if (!programs.some((program) => python(program, '-I', '-m', 'venv', '--without-pip', root) !== null)) return null;
  // A command of a package, such as torchrun, names its interpreter in its first line, so it must be hidden too.
  const listed = (python('python3', '-c', LIST_COMMANDS) ?? '').split(/\s+/);
  const isOfSystem = (name: string): boolean =>
    name === 'aws' || [folder, '/usr/bin', '/bin'].some((one) => existsSync(join(one, name)));
  for (const name of [...listed.filter((one) => /^\w[\w.-]*$/.test(one) && !isOfSystem(one)), 'pip3', 'pip']) {
    const text = `${name}: not found. Real nodes lack the Python packages of this machine. Install them in the setup of the task.`;
    writeFileSync(join(folder, name), `#!/bin/sh\necho '${text}' >&2\nexit 127\n`, { mode: 0o755 });
  }
  return folder;
}
