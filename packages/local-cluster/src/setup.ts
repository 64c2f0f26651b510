/** Remembers the node's Python and settings, so that open tasks keep them when another command starts the cluster. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { callersPython, type Interpreter, type LocalFiles, type NodeSetup, PROXY, textOf } from '@synkti/client/local';
import { isObject, jsonIn } from '@synkti/core/text/json';

/** @param offered the setup of the command that starts the cluster */
export async function chooseSetup(
  { folder }: LocalFiles,
  offered: NodeSetup,
  hasOpenTasks: boolean,
): Promise<NodeSetup & { readonly notes: readonly string[] }> {
  const path = join(folder, 'node.json');
  const saved = (hasOpenTasks ? jsonIn(textOf(path)) : null) as NodeSetup | null;
  if (!isObject(saved?.settings?.variables)) {
    writeFileSync(`${path}.new`, JSON.stringify(offered), { mode: 0o600, flush: true });
    renameSync(`${path}.new`, path);
    const unknown = `Nothing has recorded the Python of the open tasks, so they continue with ${offered.python?.version ?? 'none'}. To cancel them:\n  synkti down --local`;
    return { ...offered, notes: hasOpenTasks ? [unknown] : [] };
  }
  // A laptop can be in another network by now.
  const variables = Object.fromEntries([
    ...Object.entries(saved.settings.variables).filter(([name]) => !PROXY.test(name)),
    ...Object.entries(offered.settings.variables).filter(([name]) => PROXY.test(name)),
  ]);
  const python = saved.python && (await findAgain(saved.python, offered.python));
  const notes =
    saved.python === null || python !== null
      ? []
      : [
          `The open tasks had Python ${saved.python.version} (${saved.python.path}), which is gone. They continue with ${offered.python?.version ?? 'none'}. To cancel them:\n  synkti down --local`,
        ];
  return { python: python ?? offered.python, settings: { ...saved.settings, variables }, notes };
}

/** An update of the system can have moved the program, or replaced it with another version. */
async function findAgain({ path, version }: Interpreter, offered: Interpreter | null): Promise<Interpreter | null> {
  for (const program of [path, offered?.path ?? 'python3', `python${version}`]) {
    const found = await callersPython(program);
    if (found?.version === version) return found;
  }
  return null;
}
