/** Runs the user's job of `--run` on this machine, as a client of the rehearsed cluster. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { printable } from '@synkti/core/text/printable';
import { type AwsEmulator, findProcesses, MACHINE_MARK, RUN_MARKER, signal } from '@synkti/emulator';
import type { JobFacts } from './job-facts.ts';
import type { JobSettings } from './job-settings.ts';

/** What the job learns about the cluster. */
export interface JobContext {
  readonly cloud: Pick<AwsEmulator, 'runDir' | 'environment'>;
  /** Variables with the name of the cluster, its addresses, and the outputs of its stack. */
  readonly variables: Readonly<Record<string, string>>;
  /** Prints one line. */
  readonly report: (text: string) => void;
}

const LAST_LINES = 12;
const MAX_LINE = 500;
/** Later lines appear only at the end of the report, so that a job cannot flood the screen. */
const MAX_SHOWN_LINES = 2_000;
/** A child of the job can keep its output open. */
const LAST_OUTPUT_MS = 500;

export class Job {
  readonly #settings: JobSettings;
  readonly #report: JobContext['report'];
  readonly #startedMs = Date.now();
  readonly #mark: string;
  readonly #pid: number | undefined;
  readonly #limit: NodeJS.Timeout;
  readonly #lastLines: string[] = [];
  #lines = 0;
  #facts: JobFacts | null = null;

  constructor(settings: JobSettings, { cloud, variables, report }: JobContext) {
    this.#settings = settings;
    this.#report = report;
    // With this mark, the watchdog of the emulator also ends the job if the rehearsal is killed.
    const machine = `${readFileSync(join(cloud.runDir, RUN_MARKER), 'utf8').trim()}/job`;
    this.#mark = `${MACHINE_MARK}=${machine}`;
    // A profile, a session token, or the endpoint of one service could lead the job to a real account.
    const shell = Object.entries(process.env).filter(([name]) => !/^(AWS|SYNKTI)_/.test(name));
    const child = spawn('/bin/sh', ['-c', settings.command], {
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        PYTHONUNBUFFERED: '1',
        ...Object.fromEntries(shell),
        ...settings.environment,
        ...cloud.environment,
        AWS_CONFIG_FILE: '/dev/null',
        AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
        ...variables,
        [MACHINE_MARK]: machine,
      },
    });
    this.#pid = child.pid;
    for (const stream of [child.stdout, child.stderr]) this.#read(stream);
    this.#limit = setTimeout(() => this.#end(null, 'reached its time limit', settings.limitMs), settings.limitMs);
    child.on('error', (error) => this.#end(null, `could not start: ${error.message}`));
    child.on('exit', (code, by) => {
      const end = (): void => this.#end(code, code === null ? `was terminated by ${by}` : `exited with code ${code}`);
      clearTimeout(this.#limit);
      child.on('close', end);
      setTimeout(end, LAST_OUTPUT_MS).unref();
    });
    report(`>> your job starts: ${settings.command}`);
  }

  get isOver(): boolean {
    return this.#facts !== null;
  }

  /** Ends the job if it still runs, and all processes that it left. */
  async stop(): Promise<JobFacts> {
    const facts = this.#facts ?? this.#factsOf(null, 'was stopped with the rehearsal', null);
    this.#facts = facts;
    clearTimeout(this.#limit);
    if (this.#pid !== undefined && !this.#isStopped) signal(-this.#pid, 'SIGKILL');
    this.#isStopped = true;
    for (const pid of await findProcesses(this.#mark)) signal(pid, 'SIGKILL');
    return facts;
  }

  #isStopped = false;

  #end(exitCode: number | null, ending: string, exceededMs: number | null = null): void {
    if (this.#facts !== null) return;
    this.#facts = this.#factsOf(exitCode, ending, exceededMs);
    this.#report(`>> your job ${ending}`);
    void this.stop();
  }

  #factsOf(exitCode: number | null, ending: string, exceededMs: number | null): JobFacts {
    const times = { startedMs: this.#startedMs, endedMs: Date.now() };
    return { command: this.#settings.command, ...times, exitCode, ending, exceededMs, lastLines: this.#lastLines };
  }

  #read(stream: NodeJS.ReadableStream): void {
    let rest = '';
    stream.setEncoding('utf8');
    stream.on('data', (chunk: string) => {
      const lines = (rest + chunk).split('\n');
      rest = lastState(lines.pop() ?? '');
      for (const line of lines) this.#line(line);
    });
    stream.on('end', () => this.#line(rest));
  }

  #line(text: string): void {
    const line = printable(stripVTControlCharacters(lastState(text))).trimEnd();
    if (line === '' || this.#facts !== null) return;
    this.#lastLines.push(line);
    if (this.#lastLines.length > LAST_LINES) this.#lastLines.shift();
    if (++this.#lines <= MAX_SHOWN_LINES) this.#report(`job: ${line}`);
    if (this.#lines === MAX_SHOWN_LINES) this.#report('job: further output is not shown');
  }
}

/** A progress bar rewrites its line after each carriage return. */
const lastState = (line: string): string =>
  line
    .slice(line.slice(0, -1).lastIndexOf('\r') + 1)
    .slice(0, MAX_LINE)
    .replace(/\r$/, '');
