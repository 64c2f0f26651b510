/**
 * Runs a shell on a node, as the SSM agent does. A node has neither systemd nor a power switch. Stubs at the start of
 * PATH replace their commands and send the requests to this process.
 */
import { spawn } from 'node:child_process';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { embeddedFile } from '@synkti/embedded';
import { signal } from './processes.ts';

/** A request of a script to the node's operating system. */
export type SystemRequest =
  { readonly verb: 'stop' | 'restart' | 'poweroff' } | { readonly verb: 'kill'; readonly signal: NodeJS.Signals };

export interface ShellResult {
  /** Null when the script was killed or could not start. */
  readonly exitCode: number | null;
  readonly timedOut: boolean;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ShellOptions {
  readonly script: string;
  readonly directory: string;
  readonly environment: Readonly<Record<string, string>>;
  /** Process ID of the node's main process; null when it does not run. */
  readonly mainPid: number | null;
  /** Name of the machine's only systemd unit. */
  readonly unit: string;
  readonly timeoutMs: number;
  readonly onRequest: (request: SystemRequest) => void;
  readonly onGroup: (pid: number) => void;
}

/** Returns the script that replaces each command. */
const stubScripts = (): Readonly<Record<string, string>> => ({
  systemctl: embeddedFile('systemctl.sh'),
  journalctl: embeddedFile('journalctl.sh'),
  sudo: '#!/bin/sh\nwhile :; do case "$1" in -*) shift ;; *) break ;; esac; done\nexec "$@"\n',
  shutdown: '#!/bin/sh\necho poweroff >&3\n',
  poweroff: '#!/bin/sh\necho poweroff >&3\n',
  reboot: '#!/bin/sh\necho poweroff >&3\n',
  halt: '#!/bin/sh\necho poweroff >&3\n',
});

/** Paths of the real commands, which scripts must not run on this system. */
const REAL = /(?:\/usr)?\/s?bin\/(systemctl|journalctl|sudo|shutdown|poweroff|reboot|halt)\b/g;
const MAX_OUTPUT = 48_000;
const MAX_REQUESTS = 100;

/** Runs a script until it exits. Never rejects. */
export function runShell(options: ShellOptions): Promise<ShellResult> {
  const { script, directory, environment, mainPid, timeoutMs, onRequest, onGroup } = options;
  return new Promise((resolve) => {
    const stubs = join(directory, '.system');
    mkdirSync(stubs, { recursive: true });
    for (const [name, text] of Object.entries(stubScripts())) {
      writeFileSync(join(stubs, name), text);
      chmodSync(join(stubs, name), 0o755);
    }
    // A machine in a container has the real commands.
    const container = environment.EMULATOR_CONTAINER;
    const words =
      container === undefined
        ? ['-c', script.replaceAll(REAL, '$1')]
        : ['-c', 'exec docker exec "$0" /bin/sh -c "$1"', container, script];
    const child = spawn('/bin/sh', words, {
      cwd: directory,
      detached: true,
      env: {
        ...environment,
        PATH: `${stubs}:${environment.PATH ?? '/usr/bin:/bin'}`,
        EMULATOR_UNIT: options.unit,
        EMULATOR_MAIN_PID: mainPid === null ? '' : String(mainPid),
      },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
    if (child.pid !== undefined) onGroup(child.pid);
    const output = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      child[name]?.on('data', (data: Buffer) => {
        output[name] = (output[name] + data.toString('utf8')).slice(0, MAX_OUTPUT);
      });
    }
    let asked = '';
    let requests = 0;
    child.stdio[3]?.on('data', (data: Buffer) => {
      const lines = (asked + data.toString('utf8')).split('\n');
      asked = lines.pop() ?? '';
      for (const line of lines) {
        const request = requestOf(line);
        if (request !== null && ++requests <= MAX_REQUESTS) onRequest(request);
      }
    });
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      if (child.pid !== undefined) signal(-child.pid, 'SIGKILL');
    }, timeoutMs);
    const end = (exitCode: number | null): void => {
      clearTimeout(timer);
      resolve({ exitCode: timedOut ? null : exitCode, timedOut, ...output });
    };
    child.once('error', (error) => {
      output.stderr += error.message;
      end(null);
    });
    child.once('close', (code) => end(code));
  });
}

function requestOf(line: string): SystemRequest | null {
  const [verb, name = ''] = line.split(' ');
  switch (verb) {
    case 'poweroff':
    case 'stop':
    case 'restart':
      return { verb };
    case 'kill': {
      const full = name.startsWith('SIG') ? name : `SIG${name}`;
      const known = ['SIGTERM', 'SIGKILL', 'SIGINT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGSTOP', 'SIGCONT'] as const;
      const found = known.find((one) => one === full);
      return found === undefined ? null : { verb, signal: found };
    }
    default:
      return null;
  }
}
