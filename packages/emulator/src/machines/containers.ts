import { execFile } from 'node:child_process';

/** Docker engine of this computer, on which the programs of machines start containers. */
export interface ContainerEngine {
  /** Path of its Unix socket. */
  readonly socket: string;
  /** Label of each such container. Its value is the machine's `MachinePlace.mark`. */
  readonly label: string;
}

const TIMEOUT_MS = 30_000;

/** Returns the IDs of the containers whose mark starts with this text. Rejects if Docker does not respond. */
export const containersOf = (engine: ContainerEngine, marks: string): Promise<string[]> =>
  marked(engine, ['ps', '-a'], marks);

async function marked(engine: ContainerEngine, list: readonly string[], marks: string): Promise<string[]> {
  const format = `{{.ID}} {{.Label "${engine.label}"}}`;
  const lines = await docker(engine, [...list, '--filter', `label=${engine.label}`, '--format', format]);
  return lines.split('\n').flatMap((line) => {
    const [id = '', mark = ''] = line.split(' ');
    return id !== '' && mark.startsWith(marks) ? [id] : [];
  });
}

/** Also removes running containers, and the networks with such a mark. Does nothing if Docker does not respond. */
export async function removeContainers(engine: ContainerEngine, marks: string): Promise<void> {
  const [ids = [], networks = []] = await Promise.all([
    containersOf(engine, marks),
    marked(engine, ['network', 'ls'], marks),
  ]).catch(() => []);
  // Another program can remove some at the same time.
  if (ids.length > 0) await docker(engine, ['rm', '--force', '--volumes', ...ids]).catch(() => {});
  if (networks.length > 0) await docker(engine, ['network', 'rm', ...networks]).catch(() => {});
}

function docker({ socket }: ContainerEngine, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) =>
    execFile('docker', ['--host', `unix://${socket}`, ...args], { timeout: TIMEOUT_MS }, (error, stdout) =>
      error === null ? resolve(stdout) : reject(error),
    ),
  );
}
