/** Installs a pinned CDK in the user's cache, and runs it outside the user's project. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Session } from '@synkti/client';
import { appFiles } from '@synkti/client/up';
import { messageOf } from '@synkti/core/text/error-message';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { synthesize } from '@synkti/rehearsal/app';
import type { OwnPackage } from '../init/own-package.ts';
import { writeError } from '../terminal.ts';
import { appContext, appInput, type UpCluster } from './app.ts';
import { withCredentials } from './cdk-credentials.ts';

export interface PreparedApp {
  /** This folder has the cloud assembly. */
  readonly directory: string;
  /** Runs the command line of the CDK in the session's account, and returns whether it succeeded. */
  cdk(session: Session, ...words: readonly string[]): Promise<boolean>;
  remove(): void;
}

export async function prepareApp(cluster: UpCluster, own: OwnPackage, signal: AbortSignal): Promise<PreparedApp> {
  const modules = await findCdk(own, signal);
  writeError('Preparing the deployment, and checking your account.\n');
  const files = { ...appFiles(appInput(cluster)), 'cdk.context.json': appContext(cluster) };
  const { directory, remove } = await synthesizeFiles(files, cluster, own, modules);
  const cdk: PreparedApp['cdk'] = (session, ...words) =>
    withEnvironment(session, (env) =>
      succeeds(process.execPath, [cdkProgram(modules), ...words], { cwd: dirname(directory), env, signal }),
    );
  return { directory, cdk, remove };
}

/** Returns the folder node_modules with the pinned CDK, and installs it if it is missing. @throws UserError */
export async function findCdk(own: OwnPackage, signal: AbortSignal): Promise<string> {
  if (!existsSync(join(own.root, 'dist/lib/index.js'))) {
    throw new UserError(`This copy of Synkti lacks the construct. In ${own.root}, run:\n  npm run prepack`);
  }
  return join(await installCdk(own, signal), 'node_modules');
}

export const cdkProgram = (modules: string): string => join(modules, 'aws-cdk/bin/cdk');

/** Synthesizes the app that `node app.mjs` runs, in a temporary folder. @param files their texts by their paths */
export async function synthesizeFiles(
  files: Readonly<Record<string, string>>,
  place: Pick<UpCluster, 'account' | 'region'>,
  own: OwnPackage,
  modules: string,
): Promise<Omit<PreparedApp, 'cdk'>> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-up-'));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  try {
    // npm never gets our name, which could belong to a stranger there. A link instead of a copy would not find this CDK.
    for (const path of ['package.json', 'dist']) {
      cpSync(join(own.root, path), join(folder, 'node_modules/synkti', path), { recursive: true, dereference: true });
    }
    for (const name of Object.keys(own.peers)) symlinkSync(join(modules, name), join(folder, 'node_modules', name));
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), text);
    }
    const made = await synthesize(`${shellWord(process.execPath)} app.mjs`, folder, place.region, place);
    const directory = join(folder, 'cdk.out');
    renameSync(made.directory, directory);
    return { directory, remove };
  } catch (error) {
    remove();
    throw error;
  }
}

/** Calls `work` with an environment in which the CDK, or Synkti itself, uses the session's account and Region. */
export async function withEnvironment<T>(session: Session, work: (env: NodeJS.ProcessEnv) => Promise<T>): Promise<T> {
  return withCredentials((await session.client('sts')).config.credentials, environmentOf(session), work);
}

/** Returns the folder of the installation. It gets its name last, so that no command finds half of one. */
async function installCdk({ pinnedCdk }: OwnPackage, signal: AbortSignal): Promise<string> {
  const cache = process.env.XDG_CACHE_HOME || join(homedir(), '.cache');
  const target = resolve(cache, 'synkti', `cdk-${Object.values(pinnedCdk).join('-')}`);
  if (existsSync(target)) return target;
  writeError(`Installing the AWS CDK, once, in ${target}\n`);
  const partial = folderBeside(target);
  try {
    writeFileSync(join(partial, 'package.json'), JSON.stringify({ private: true, dependencies: pinnedCdk }));
    const words = ['install', '--prefix', '.', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
    if (!(await succeeds('npm', words, { cwd: partial, env: process.env, signal }))) {
      throw new Error('npm could not install the AWS CDK. Fix the error above, and try again.');
    }
    renameSync(partial, target);
  } catch (error) {
    // Another command may have installed it at the same time.
    if (!existsSync(target)) throw error;
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
  return target;
}

function folderBeside(target: string): string {
  try {
    mkdirSync(dirname(target), { recursive: true });
    return mkdtempSync(`${target}.partial-`);
  } catch (error) {
    throw new UserError(
      `Cannot install the AWS CDK: ${messageOf(error)}.\nSet XDG_CACHE_HOME to a writable directory.`,
    );
  }
}

interface RunOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
}

/** All output goes to stderr, because it is progress. @throws UserError if the program is missing */
async function succeeds(
  program: string,
  words: readonly string[],
  { signal, ...options }: RunOptions,
): Promise<boolean> {
  if (signal.aborted) return false;
  const child = spawn(program, words, { ...options, stdio: ['ignore', 2, 2] });
  const stop = (): boolean => child.kill();
  signal.addEventListener('abort', stop);
  try {
    return (await once(child, 'close'))[0] === 0;
  } catch (error) {
    throw new UserError(`Cannot run ${program}: ${messageOf(error)}. Install Node.js with npm.`);
  } finally {
    signal.removeEventListener('abort', stop);
  }
}

function environmentOf({ endpoint, region }: Session): NodeJS.ProcessEnv {
  const isReplaced = (name: string): boolean => endpoint !== null && name.startsWith('AWS_ENDPOINT_URL');
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !isReplaced(name))),
    ...(endpoint !== null && { AWS_ENDPOINT_URL: endpoint, CDK_S3_FORCE_PATH_STYLE: 'true' }),
    AWS_REGION: region,
    // The user has not chosen this CDK, and cannot act on news about it.
    CDK_NOTICES: 'false',
    CDK_DISABLE_VERSION_CHECK: 'true',
    CDK_DISABLE_CLI_TELEMETRY: 'true',
  };
}
