/**
 * A new user with an empty folder, the packed package, and a shell. Each other file of this folder is one journey. Run one
 * with `node test/integ/journeys/NAME.ts` after `npm run prepack`.
 */
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

export const ROOT = join(import.meta.dirname, '../../..');
/** A busy machine needs minutes for steps that take seconds on an idle one. */
const LONGEST_MS = 1_200_000;
const NO_REGISTRY = /ENOTFOUND|ECONNREFUSED|ECONNRESET|ETIMEDOUT|EAI_AGAIN|ENETUNREACH|ERR_SOCKET_TIMEOUT/;

/** CI packs once, and names the folder that has the npm package and `wheels/`. Without it, a journey packs its own. */
const PACKAGES = process.env.SYNKTI_TEST_PACKAGES;

const startedMs = performance.now();
export const say = (text: string): boolean =>
  process.stdout.write(`[${((performance.now() - startedMs) / 1_000).toFixed(0).padStart(4)} s] ${text}\n`);

interface ShellOptions {
  readonly cwd?: string;
  /** Expected exit codes. Null: any */
  readonly codes?: readonly number[] | null;
}

export class User {
  /** Empty at first. */
  readonly folder = mkdtempSync(join(tmpdir(), 'synkti-journey-'));
  readonly environment: NodeJS.ProcessEnv = { ...process.env, NO_COLOR: '1' };

  /** Packs the package as `npm publish` does. Returns the path of the file. */
  pack(): string {
    if (PACKAGES !== undefined)
      return join(this.folder, this.shell(`cp ${PACKAGES}/*.tgz . && ls synkti-*.tgz`).trim());
    const packed = `npm pack --ignore-scripts --silent --pack-destination ${this.folder}`;
    return join(this.folder, this.shell(packed, { cwd: ROOT }).trim());
  }

  /** Puts both Python wheels into `wheels/`. */
  packWheels(): void {
    if (PACKAGES !== undefined) this.shell(`cp -r ${PACKAGES}/wheels .`);
    else this.shell(`node scripts/wheel.ts --no-build ${this.folder}/wheels`, { cwd: ROOT });
  }

  /** Installs the packed package, which needs no registry, and other packages. Adds their programs to the PATH. */
  install(...beside: readonly string[]): void {
    this.write('package.json', '{"name": "shop", "private": true}');
    const peers = beside.length === 0 ? '--omit=peer --legacy-peer-deps ' : '';
    const flags = `--ignore-scripts --loglevel=error --no-audit --no-fund --prefer-offline ${peers}`;
    this.shell(`npm install ${flags}${[this.pack(), ...beside].join(' ')}`);
    this.environment.PATH = `${join(this.folder, 'node_modules/.bin')}:${process.env.PATH}`;
  }

  /** Installs the packed package, and links the CDK, tsx, and the named packages of this checkout beside it. */
  installWithCdk(...others: readonly string[]): void {
    this.install();
    for (const name of ['aws-cdk-lib', 'constructs', 'tsx', '.bin/tsx', ...others]) {
      const link = join(this.folder, 'node_modules', name);
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(join(ROOT, 'node_modules', name), link);
    }
  }

  write(path: string, content: string | Uint8Array): void {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true });
    writeFileSync(join(this.folder, path), content);
  }

  /** Replaces texts that must exist, so that a changed template does not go unnoticed. */
  edit(path: string, changes: readonly (readonly [string, string])[]): void {
    let text = readFileSync(join(this.folder, path), 'utf8');
    for (const [before, after] of changes) {
      if (!text.includes(before)) throw new Error(`${path} has no line "${before}".`);
      text = text.replace(before, after);
    }
    this.write(path, text);
  }

  /** Returns both output streams. @throws Error with the output for another exit code */
  shell(command: string, { cwd = this.folder, codes = [0] }: ShellOptions = {}): string {
    say(`$ ${command}`);
    const options = { cwd, env: this.environment, encoding: 'utf8', timeout: LONGEST_MS } as const;
    const { status, stdout, stderr } = spawnSync('bash', ['-c', command], { ...options, maxBuffer: 64 * 1_048_576 });
    if (codes === null || codes.includes(status ?? -1)) return `${stdout}${stderr}`;
    throw new Error(`${command} exited with ${status}:\n${`${stdout}${stderr}`.split('\n').slice(-60).join('\n')}`);
  }

  /**
   * Interrupts a node with a drill. Its verdict does not count, because it judges times, which a busy machine misses.
   * EC2 may not list a new node for a minute, so a drill that refuses to start is repeated for that long.
   */
  interrupt(flags: string): void {
    const drill = `synkti drill --yes --force ${flags}`;
    this.shell(`for _ in {1..13}; do ${drill}; code=$?; [ $code = 2 ] || break; sleep 5; done; exit $code`, {
      codes: [0, 1],
    });
  }

  /** Starts a command in the background. */
  start(command: string, cwd = this.folder) {
    say(`$ ${command} &`);
    const child = spawn('bash', ['-c', `exec ${command}`], { cwd, env: this.environment });
    let output = '';
    const ended = new Promise<{ code: number | null; output: string }>((resolve) => {
      child.once('close', (code) => resolve({ code, output }));
    });
    const shows = (text: RegExp): Promise<string> =>
      new Promise((resolve, reject) => {
        const fail = (): void => reject(new Error(`${command} did not print ${text}:\n${output.slice(-6_000)}`));
        const late = setTimeout(fail, LONGEST_MS);
        const read = (): void => {
          if (!text.test(output)) return;
          clearTimeout(late);
          resolve(output);
        };
        child.stdout.on('data', read);
        child.stderr.on('data', read);
        void ended.then(() => {
          clearTimeout(late);
          fail();
        });
        read();
      });
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
    return { child, ended, shows };
  }

  /**
   * Starts a rehearsal with `--keep`, sets the variables that it prints, runs the user's commands, and stops it with Ctrl-C.
   * Returns its output.
   */
  async during(rehearse: string, act: (shown: string) => Promise<void> | void, cwd?: string): Promise<string> {
    const rehearsal = this.start(`${rehearse} --keep`, cwd);
    try {
      const shown = await rehearsal.shows(/runs until you press Ctrl-C[\s\S]*(get-parameter|describe-stacks)/);
      for (const [, name = '', value] of shown.matchAll(/^ {2}export (\w+)=(.*)$/gm)) this.environment[name] = value;
      await act(shown);
    } finally {
      rehearsal.child.kill('SIGINT');
      await rehearsal.ended;
    }
    return (await rehearsal.ended).output;
  }

  /** Repeats a command until its output contains the text. */
  async repeat(command: string, text: RegExp): Promise<string> {
    for (const end = performance.now() + LONGEST_MS; performance.now() < end;) {
      const output = this.shell(command, { codes: null });
      if (text.test(output)) return output;
      await new Promise((resolve) => setTimeout(resolve, 2_000));
    }
    throw new Error(`${command} did not print ${text}.`);
  }
}

/** Stops the journey if the condition is false. @param output explains a failure */
export function check(holds: boolean, what: string, output = ''): void {
  if (!holds) throw new Error(`Expected: ${what}\n${output.slice(-8_000)}`);
  say(`PASS  ${what}`);
}

/** Checks of a rehearsal that do not depend on the speed of the machine. */
const CHECKS = [
  'Every lost node is replaced',
  'Each lost node gets exactly one replacement',
  'A workload stops only after the node is deregistered',
];
/** A rehearsal fails with code 1 if another check fails, for example because responses are too slow. */
export const REHEARSED = { codes: [0, 1] };

export function checkReport(what: string, report: string): void {
  for (const text of CHECKS) check(report.includes(`PASS  ${text}`), `${what}: ${text}`, report);
}

/** Runs a journey, and deletes its folder. Skips it if the package registry cannot be reached. */
export async function journey(act: (user: User) => Promise<void>): Promise<void> {
  const user = new User();
  try {
    await act(user);
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    if (/^\S*(npm|pip) install/.test(text) && NO_REGISTRY.test(text)) {
      say('Skipped: cannot reach the package registry.');
    } else {
      say(text);
      process.exitCode = 1;
    }
  } finally {
    rmSync(user.folder, { recursive: true, force: true });
  }
}
