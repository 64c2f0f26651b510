/**
 * Explains why a service with a fixed port cannot run. All nodes share this machine, so each node's service has its own port
 * in the variable PORT. On systems without /proc, the explanation names no process.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type OpenPort, openPorts } from '@synkti/core/text/open-ports';
import { type AwsEmulator, MACHINE_MARK } from '@synkti/emulator';
import { readOr, sourcesIn } from './sources.ts';
import type { WorkloadSettings } from './workload.ts';

const POLL_MS = 1_000;
const LOG_CHARS = 8_192;

/** Node.js, Python, Flask, Django, Vite, Next.js, and others. */
const IN_USE = /EADDRINUSE|address already in use|port( \d+)? is (already )?in use|already running on port/i;

/** Watches the logs of the service for a port in use. */
export class FixedPortWatch {
  readonly #cloud: AwsEmulator;
  readonly #workload: WorkloadSettings;
  readonly #timer: NodeJS.Timeout;
  /** Null: there is none. */
  problem: string | null = null;

  constructor(cloud: AwsEmulator, workload: WorkloadSettings) {
    this.#cloud = cloud;
    this.#workload = workload;
    this.#timer = setInterval(() => this.#look(), POLL_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Also finds the fixed port of a single node, which is not in use by another one. */
  explain(): string | null {
    return this.problem ?? explainFixedPort(basename(this.#cloud.runDir), this.#workload);
  }

  #look(): void {
    const isInUse = this.#cloud.instances().some(({ instanceId }) => {
      const log = join(this.#cloud.runDir, instanceId, 'state', 'logs', `${this.#workload.name}.log`);
      return IN_USE.test(read(log).slice(-LOG_CHARS));
    });
    if (isInUse) this.problem ??= explainFixedPort(basename(this.#cloud.runDir), this.#workload);
  }
}

/** Arguments that set the address and port of a framework's server. */
const ARGUMENTS = [
  [/\b(uvicorn|fastapi|flask|vite|streamlit|next|ng|webpack)\b/, '--host 0.0.0.0 --port $PORT'],
  [/\b(gunicorn|hypercorn)\b/, '--bind 0.0.0.0:$PORT'],
  [/\b(rails|puma)\b/, '-b 0.0.0.0 -p $PORT'],
  [/\brunserver\b/, '0.0.0.0:$PORT'],
  [/\bhttp\.server\b/, '$PORT'],
] as const;

function explainFixedPort(run: string, { command, workingDirectory }: WorkloadSettings): string | null {
  const listeners = listenersOf(run);
  const holder = listeners.find(({ scope }) => scope === 'all addresses') ?? listeners[0];
  if (holder === undefined) return null;
  const { port, pid, program, scope, isWanted } = holder;
  const who = `process ${pid}, ${program}`;
  const [, words] = ARGUMENTS.find(([name]) => name.test(program)) ?? [];
  if (isWanted) {
    const how = words === undefined ? 'with the host 0.0.0.0' : `with these arguments: ${words}`;
    return `The service (${who}) listens only on 127.0.0.1, which a load balancer cannot reach. Let it listen on all addresses, for example ${how}.`;
  }
  const place = workingDirectory === null || words !== undefined ? null : lineWithPort(workingDirectory, port, program);
  const [where, others] =
    scope === 'all addresses' ? ['', ''] : [' of 127.0.0.1', ', and a load balancer cannot reach it'];
  return [
    `The service listens on the fixed port ${port}${where}, so only one node can run it${others}. The process ${pid} (${program}) holds the port.`,
    words !== undefined
      ? `Add these arguments to the command: ${words}`
      : place !== null
        ? `Use the variable PORT in ${place.file}, line ${place.line}:\n\n  ${place.text}\n\n`
        : `Change ${command.at(-1)} so that it listens on all addresses and on the port in the variable PORT.`,
    `Or add --isolate --port ${port} to run each node in its own network namespace (Linux).`,
  ].join(' ');
}

interface Listener extends OpenPort {
  readonly pid: number;
  readonly program: string;
  /** It listens on the right port, but only on 127.0.0.1. */
  readonly isWanted: boolean;
}

interface ServiceProcess {
  readonly pid: number;
  readonly host: string;
  readonly port: number;
}

/** Finds the processes of a run, with their environment. Systems without /proc return none. */
export const processesOf = (run: string): { readonly pid: number; readonly environment: string }[] =>
  list('/proc').flatMap((pid) => {
    const environment = /^\d+$/.test(pid) ? read(`/proc/${pid}/environ`) : '';
    return environment.includes(`${MACHINE_MARK}=${run}`) ? [{ pid: Number(pid), environment }] : [];
  });

/** Finds the processes of a run that must listen on a port. */
export const serviceProcesses = (run: string): ServiceProcess[] =>
  processesOf(run).flatMap(({ pid, environment }) => {
    const variable = (name: string): string => new RegExp(`(?:^|\0)${name}=([^\0]+)`).exec(environment)?.[1] ?? '';
    const port = Number(variable('PORT'));
    return port > 0 ? [{ pid, host: variable('HOST'), port }] : [];
  });

/** Finds the processes of a run that listen on a wrong port or address, and not on the right one. */
function listenersOf(run: string): Listener[] {
  const sockets = new Map([...openPorts(read('/proc/net/tcp')), ...openPorts(read('/proc/net/tcp6'))]);
  return serviceProcesses(run).flatMap(({ pid, host, port: wanted }) => {
    const own = list(`/proc/${pid}/fd`).flatMap((fd) => {
      const socket = sockets.get(/^socket:\[(\d+)\]$/.exec(link(`/proc/${pid}/fd/${fd}`))?.[1] ?? '');
      return socket === undefined ? [] : [socket];
    });
    if (own.some(({ port, scope }) => port === wanted && (scope !== '127.0.0.1' || scope === host))) return [];
    const program = read(`/proc/${pid}/cmdline`).split('\0').join(' ').trim().slice(0, 100);
    return own
      .filter(({ port, scope }) => scope !== 'other' || port === wanted)
      .map((socket) => ({ ...socket, pid, program, isWanted: socket.port === wanted }));
  });
}

/** Lines that already use the variable PORT. */
const USES_VARIABLE = /env\S*\bPORT\b/i;

/** Finds the line that probably sets the port. Files in the command of the program are first. */
export function lineWithPort(
  folder: string,
  port: number,
  program = '',
): { readonly file: string; readonly line: number; readonly text: string } | null {
  const isWanted = new RegExp(`\\b${port}\\b`);
  const words = program.split(' ');
  const sources = [...sourcesIn(folder)].sort(
    (a, b) => Number(words.includes(b.file)) - Number(words.includes(a.file)),
  );
  for (const { file, text } of sources) {
    const lines = text.split('\n');
    const at = lines.findIndex(
      (line) => isWanted.test(line) && /listen|port|bind|serve|run/i.test(line) && !USES_VARIABLE.test(line),
    );
    if (at >= 0) return { file, line: at + 1, text: (lines[at] ?? '').trim().slice(0, 200) };
  }
  return null;
}

const read = readOr((path) => readFileSync(path, 'latin1'), '');
const link = readOr((path) => readlinkSync(path), '');
const list = readOr<readonly string[]>((path) => readdirSync(path), []);
