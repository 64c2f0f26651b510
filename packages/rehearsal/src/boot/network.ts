/**
 * Runs a rehearsal with booted nodes in a network namespace of its own, which has only the loopback device. Nothing in it
 * can reach another machine, AWS, or the metadata service of this computer, whatever the programs of a machine image do.
 *
 *     synkti rehearse --boot -> container with the namespace -> the same command, inside the namespace
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { isOnlyLoopback } from '@synkti/core/loopback';
import { UserError } from '@synkti/core/text/user-error';
import { findEngine } from '../service/docker.ts';
import { type Docker, dockerOf, LABEL, type MachineImage, readMachineImage } from './machine-image.ts';
import type { BootSettings } from './node.ts';

/** Set inside: the name of the container whose network the nodes join. */
const NETWORK = 'SYNKTI_BOOT_NETWORK';

/**
 * Prepares a rehearsal with `--boot`. Returns the exit code if the rehearsal ran in another process.
 *
 * @param named the name of a Docker image; true: the files of this computer
 * @throws UserError
 */
export async function openBoot(named: string | boolean): Promise<BootSettings | number> {
  const engine = findEngine();
  if (engine === undefined) {
    throw new UserError(
      '--boot needs a Docker engine on this computer. Install and start it: apt-get install docker.io',
    );
  }
  if (process.getuid?.() !== 0) throw new UserError('--boot needs root, because it starts systemd. Run it with sudo.');
  const docker = dockerOf(engine);
  const network = ownNetwork();
  const image = await readMachineImage(named, docker);
  return network === null ? runInside(docker, image) : { docker, image, network };
}

/** The container whose network this process uses. Null: it is outside. @throws Error if the network has a way out */
function ownNetwork(): string | null {
  const container = process.env[NETWORK];
  if (container === undefined) return null;
  if (!isOnlyLoopback(readFileSync('/proc/self/net/dev', 'utf8'))) {
    throw new Error(`${NETWORK} is set, but this network has devices besides the loopback device.`);
  }
  return container;
}

/** Runs this command again inside a new network. Returns its exit code. @throws UserError if that is impossible */
async function runInside(docker: Docker, image: MachineImage): Promise<number> {
  const name = `synkti-network-${randomBytes(6).toString('hex')}`;
  const args = ['run', '--rm', '--interactive', '--name', name, '--label', LABEL, '--network', 'none', ...image.mounts];
  // The container ends with its input, even if this process is killed.
  const holder = spawn('docker', [...docker.host, ...args, '--entrypoint', '/bin/cat', image.name], {
    // Ctrl-C must not end it before the rehearsal.
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  try {
    const isRunning = new Promise<boolean>((resolve) => {
      holder.stdout.once('data', () => resolve(true));
      holder.once('exit', () => resolve(false));
    });
    holder.stdin.write('It runs.\n');
    if (!(await isRunning)) throw new UserError(`--boot: Docker cannot start the image ${image.name}.`);
    const pid = (await docker.run('inspect', '--format', '{{.State.Pid}}', name)).trim();
    const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
    const inside = spawn('nsenter', [`--net=/proc/${pid}/ns/net`, '--', ...command], {
      stdio: 'inherit',
      env: { ...process.env, [NETWORK]: name, AWS_EC2_METADATA_DISABLED: 'true' },
    });
    // The terminal sends Ctrl-C to both processes.
    process.on('SIGINT', () => {});
    for (const signal of ['SIGTERM', 'SIGHUP'] as const) process.on(signal, () => inside.kill(signal));
    const [code] = await once(inside, 'exit');
    return code ?? 1;
  } finally {
    holder.stdin.end();
  }
}
