/**
 * Runs a service in its own network namespace, so that several nodes of one machine can use the same fixed port:
 *
 *     isolate.mjs PORT -- PROGRAM ARGUMENTS
 *
 * Sockets in a folder connect the namespaces. HOST:PORT of the node leads to the service. The service can reach the emulated
 * AWS and the metadata service, but nothing else.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type ListenOptions, type NetConnectOpts } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const [first = '', ...rest] = process.argv.slice(2);
const { env } = process;

/** Addresses that the service can reach. */
const services = [env.AWS_ENDPOINT_URL, env.AWS_EC2_METADATA_SERVICE_ENDPOINT].flatMap((text) => {
  if (text === undefined) return [];
  const { hostname: host, port } = new URL(text);
  return [{ host, port: Number(port) }];
});

/** Forwards each connection. */
async function relay(from: ListenOptions, to: NetConnectOpts): Promise<void> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    const other = connect({ ...to, allowHalfOpen: true });
    socket.pipe(other).pipe(socket);
    socket.on('error', () => other.destroy());
    other.on('error', () => socket.destroy());
    socket.on('close', () => other.destroy());
    other.on('close', () => socket.destroy());
  });
  await once(server.listen(from), 'listening');
}

/** Ends with the same result as the child process, and forwards signals to it. */
function follow(child: ChildProcess, cleanUp: () => void = () => {}): void {
  for (const name of ['SIGTERM', 'SIGINT'] as const) process.on(name, () => child.kill(name));
  child.on('error', (error) => {
    process.stderr.write(`${error.message}\n`);
    cleanUp();
    process.exit(1);
  });
  child.on('exit', (code, signal) => {
    cleanUp();
    process.exit(code ?? (signal === null ? 1 : 128));
  });
}

async function outside(port: string, command: readonly string[]): Promise<void> {
  // In the folder of the node, which the rehearsal deletes even if this process is killed.
  const folder = mkdtempSync(join(env.HOME ?? tmpdir(), 'net-'));
  for (const [i, service] of services.entries()) await relay({ path: join(folder, `out-${i}`) }, service);
  await relay({ host: env.HOST ?? '127.0.0.1', port: Number(env.PORT) }, { path: join(folder, 'in') });
  const flags = process.getuid?.() === 0 ? ['--net'] : ['--user', '--map-root-user', '--net'];
  const own = [process.execPath, process.argv[1] ?? '', '--inside', folder, port, ...command];
  follow(spawn('unshare', [...flags, '--', ...own], { stdio: 'inherit' }), () =>
    rmSync(folder, { recursive: true, force: true }),
  );
}

async function inside([folder = '', port = '', program = '', ...args]: readonly string[]): Promise<void> {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  for (const [i, service] of services.entries()) await relay(service, { path: join(folder, `out-${i}`) });
  await relay({ path: join(folder, 'in') }, { host: '127.0.0.1', port: Number(port) });
  follow(spawn(program, args, { stdio: 'inherit', env: { ...env, HOST: '0.0.0.0', PORT: port } }));
}

if (first === '--inside') await inside(rest);
else await outside(first, rest.slice(1));
