/**
 * Runs a CDK app like `cdk synth`: in a shell, with environment variables for the output folder and the context. An app whose
 * context lacks lookups runs again with their answers.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { readJson } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { elapsedText, showSpan } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { signal } from '@synkti/emulator';
import { answerTo, type Lookup, zonesOf } from './lookups.ts';
import { ACCOUNT_ID } from './places.ts';

export interface Synthesized {
  /** Output folder of the app. */
  readonly directory: string;
  /** Warnings of the app, and lookups that the emulator answered. */
  readonly remarks: readonly string[];
  readonly remove: () => void;
}

export interface Surroundings {
  /** The values of SSM parameters. */
  readonly ssm?: Readonly<Record<string, string>>;
  /** The account of the user's credentials, if the command has asked AWS for it. */
  readonly account?: string | undefined;
}

const TIMEOUT_MS = 300_000;
/** Number of output lines in the error message after a failure. */
const TAIL_LINES = 20;
const TAIL_BYTES = 16_384;
/** Linux limits the size of one environment variable. The CDK reads a larger context from a file. */
const MAX_CONTEXT = 100_000;
/** An answer can lead to other lookups. */
const MAX_RUNS = 10;

/**
 * @param command null: use the app in cdk.json of this folder
 * @param region of stacks that do not set one
 * @throws UserError
 */
export async function synthesize(
  command: string | null,
  folder: string,
  region: string,
  { ssm = {}, account: known }: Surroundings = {},
): Promise<Synthesized> {
  const project = objectIn(join(folder, 'cdk.json'));
  const app = command ?? project.app;
  if (typeof app !== 'string' || app.trim() === '') {
    throw new UserError(
      `--app has no value, and ${folder} has no cdk.json with "app". Go to the folder of your CDK app, or use --app "npx tsx bin/app.ts".`,
    );
  }
  // Like `cdk deploy --app cdk.out`.
  const synthesized = resolve(folder, app);
  if (existsSync(join(synthesized, 'manifest.json'))) return { directory: synthesized, remarks: [], remove: () => {} };
  const directory = mkdtempSync(join(tmpdir(), 'synkti-app-'));
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  const cached = objectIn(join(folder, 'cdk.context.json'));
  const account = known ?? accountIn(cached) ?? process.env.CDK_DEFAULT_ACCOUNT ?? ACCOUNT_ID;
  // Nearly each app with an account looks up its zones. Without this answer, it would have to run twice.
  const zones = { [`availability-zones:account=${account}:region=${region}`]: zonesOf(region) };
  const given = { ...DEFAULT_CONTEXT, ...zones, ...membersOf(project.context), ...cached };
  const answers: Record<string, unknown> = {};
  try {
    for (let run = 1; run <= MAX_RUNS; run++) {
      const context = JSON.stringify({ ...given, ...answers });
      const overflow = join(directory, 'context.json');
      if (context.length > MAX_CONTEXT) writeFileSync(overflow, context);
      const errors = await runApp(app, folder, {
        CDK_OUTDIR: directory,
        ...(context.length > MAX_CONTEXT ? { CONTEXT_OVERFLOW_LOCATION_ENV: overflow } : { CDK_CONTEXT_JSON: context }),
        CDK_DEFAULT_REGION: region,
        CDK_DEFAULT_ACCOUNT: account,
      });
      const unknown = missingIn(directory, app).filter(({ key }) => !Object.hasOwn(answers, key));
      if (unknown.length > 0) {
        for (const lookup of unknown) answers[lookup.key] = answerTo(lookup, ssm);
        continue;
      }
      return { directory, remarks: [...errors, ...answeredText(answers)], remove };
    }
    throw new UserError(`The app "${app}" needs new lookups after each of ${MAX_RUNS} runs.`);
  } catch (error) {
    remove();
    if (/^\S*cdk\.out\/?$/.test(app) || existsSync(`${synthesized}/`)) {
      throw new UserError(
        `${synthesized} has no manifest.json, so it is not a synthesized app. Run "npx cdk synth" first, or use --app without a value in the folder of your CDK app.`,
      );
    }
    const [why] = answeredText(answers);
    throw why === undefined ? error : new UserError(`${messageOf(error)}\n${why}`);
  }
}

/** Synthesizes the app of the current folder, which can take minutes. @param report prints one line. @throws UserError */
export async function synthesizeWithProgress(
  command: string | null,
  region: string,
  report: (text: string) => void,
  surroundings: Surroundings = {},
): Promise<Synthesized> {
  report(`Synthesizing ${command ?? 'the app of cdk.json'}`);
  const startedMs = Date.now();
  const progress = setInterval(() => report(`Still synthesizing, ${showSpan(Date.now() - startedMs)}`), 10_000);
  const made = await synthesize(command, process.cwd(), region, surroundings).finally(() => clearInterval(progress));
  report(`Synthesized in ${elapsedText(Date.now() - startedMs)}`);
  return made;
}

const answeredText = (answers: object): readonly string[] => {
  const keys = Object.keys(answers);
  if (keys.length === 0) return [];
  return [
    `cdk.context.json has no value for these lookups, so they find resources as in a new AWS account (a default VPC has only public subnets): ${keys.join(', ')}`,
  ];
};

/** The account of earlier lookups, whose results are valid for it only. */
const accountIn = (context: Readonly<Record<string, unknown>>): string | undefined =>
  Object.keys(context)
    .map((key) => /:account=(\d{12}):/.exec(key)?.[1])
    .find((account) => account !== undefined);

function missingIn(directory: string, app: string): readonly Lookup[] {
  const manifest = join(directory, 'manifest.json');
  if (existsSync(manifest)) return (objectIn(manifest).missing as readonly Lookup[] | undefined) ?? [];
  throw new UserError(
    `The app "${app}" succeeded but wrote no cloud assembly. Make sure that it creates an App and calls synth().`,
  );
}

/** Context that `cdk` itself adds. */
const DEFAULT_CONTEXT = {
  'aws:cdk:enable-path-metadata': true,
  'aws:cdk:enable-asset-metadata': true,
  'aws:cdk:version-reporting': false,
  'aws:cdk:bundling-stacks': ['**'],
};

const objectIn = (path: string): Readonly<Record<string, unknown>> =>
  existsSync(path) ? membersOf(readJson(path, 'the file')) : {};

const membersOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Record<string, unknown>) : {};

/** The messages of npx and of Node.js for a package that is not installed. A path does not name a package. */
const MISSING_PACKAGE = /npx canceled due to missing packages|Cannot find (?:package|module) '[@\w][^:']*'/;

/** Returns the lines that the app wrote to stderr. @throws UserError */
async function runApp(
  command: string,
  folder: string,
  environment: Readonly<Record<string, string>>,
): Promise<readonly string[]> {
  // Start a process group, so that all of its processes can be stopped.
  const child = spawn(command, {
    shell: true,
    cwd: folder,
    env: { ...process.env, ...environment },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let tail = '';
  let errors = '';
  const keep = (data: Buffer): void => {
    tail = (tail + data.toString('utf8')).slice(-TAIL_BYTES);
  };
  child.stdout.on('data', keep);
  child.stderr.on('data', (data: Buffer) => {
    keep(data);
    errors = (errors + data.toString('utf8')).slice(-TAIL_BYTES);
  });
  let why: string | null = null;
  const end = (reason: string): void => {
    why ??= reason;
    if (child.pid !== undefined) signal(-child.pid, 'SIGKILL');
  };
  const stop = (): void => end('was canceled');
  const timer = setTimeout(end, TIMEOUT_MS, `took longer than ${TIMEOUT_MS / 60_000} minutes`);
  process.once('SIGINT', stop);
  process.once('SIGTERM', stop);
  const status = await new Promise<number | string | null>((done) => {
    child.once('error', (error) => done(error.message));
    child.once('close', (code, signalName) => done(code ?? signalName));
  });
  clearTimeout(timer);
  process.off('SIGINT', stop);
  process.off('SIGTERM', stop);
  if (status === 0) return errors.split('\n').filter((line) => line.trim() !== '');
  const lines = tail.trimEnd().split('\n').slice(-TAIL_LINES);
  why ??= `failed (${status ?? 'no status'})`;
  const advice = MISSING_PACKAGE.test(tail)
    ? `\nInstall the app's packages first, for example with "npm install".`
    : '';
  throw new UserError(`The app "${command}" ${why}.${lines.map((line) => `\n  ${line}`).join('')}${advice}`);
}
