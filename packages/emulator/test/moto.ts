/** Starts the public emulator moto as a process, to compare results and to forward calls. */
import { spawn, spawnSync } from 'node:child_process';
import { createServer } from 'node:net';
import { eventually } from './eventually.ts';

/** Null when `moto_server` is available, or else the reason. */
export const motoMissing = (): string | null =>
  spawnSync('moto_server', ['--help'], { stdio: 'ignore' }).status === 0
    ? null
    : 'moto_server is not on PATH (pip install "moto[server]")';

export interface Moto {
  readonly url: string;
  stop(): void;
}

export async function startMoto(): Promise<Moto> {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const child = spawn('moto_server', ['-H', '127.0.0.1', '-p', String(port)], { stdio: 'ignore', detached: true });
  const stop = (): void => {
    if (child.pid === undefined || child.exitCode !== null) return;
    // Kill the process group, because a version manager may start moto as its child.
    process.kill(-child.pid, 'SIGKILL');
  };
  try {
    await eventually(
      'moto responds',
      () =>
        fetch(`${url}/moto-api/`).then(
          ({ ok }) => ok,
          () => false,
        ),
      60_000,
    );
  } catch (error) {
    stop();
    throw error;
  }
  return { url, stop };
}

function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });
}
