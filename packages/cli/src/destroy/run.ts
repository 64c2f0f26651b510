/**
 * `synkti cdk-destroy`. The CDK prints "destroyed" and exits with 0 for a stack that does not exist. With the wrong profile
 * or Region, a user would believe that the cluster is gone, and keep paying for it. So this command looks for each stack
 * before and after the deletion, and gives the CDK only those that it has found.
 */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { credentialsIn } from '@synkti/aws/client';
import {
  type CodePrompt,
  openSession,
  profileOfCdk,
  readSettingFiles,
  regionOfCdk,
  type Session,
} from '@synkti/client';
import { readIdentity } from '@synkti/client/doctor';
import { readJson, wrap } from '@synkti/client/terminal';
import { isObject } from '@synkti/core/text/json';
import { UserError } from '@synkti/core/text/user-error';
import { type StackFile, stacksIn } from '@synkti/rehearsal/app';
import { codePrompt } from '../mfa.ts';
import { writeError } from '../terminal.ts';
import { type Caller, stackExists } from './lookup.ts';
import { parseRequest, type Request, selectStacks } from './selection.ts';

/** Runs the CDK's command line, and returns its exit code. */
export type Cdk = (words: readonly string[], env: NodeJS.ProcessEnv) => Promise<number>;

/** With --no-install, npx runs only the CDK of the project. The output of `cdk list` is of no use here. */
export const projectCdk =
  (json: boolean): Cdk =>
  (words, env) =>
    new Promise((done, fail) => {
      const stdout = words[0] === 'list' ? 'ignore' : json ? process.stderr : 'inherit';
      spawn('npx', ['--no-install', 'cdk', ...words], { env, stdio: ['inherit', stdout, 'inherit'] })
        .once('error', fail)
        .once('close', (code) => done(code ?? 1));
    });

const say = (text: string): void => writeError(`${wrap(text, 80).join('\n')}\n`);

export interface Outcome {
  readonly exitCode: number;
  readonly account: string;
  readonly stacks: readonly {
    readonly name: string;
    readonly account: string;
    readonly region: string;
    readonly state: 'deleted' | 'remains' | 'not-found';
  }[];
}

/** @throws UserError */
export async function destroy(words: readonly string[], cdk: Cdk, env = process.env): Promise<Outcome> {
  const request = parseRequest(words);
  const profile = request.profile ?? profileOfCdk(env);
  // The stack is where the CDK has deployed it, so the CDK's rules decide.
  const region = request.region ?? regionOfCdk(await readSettingFiles(), profile, env);
  const access = { ...(request.profile && { profile: request.profile }), ...(region && { region }) };
  const ask = codePrompt();
  let usesMfa = false;
  const askForCode: CodePrompt | undefined =
    ask &&
    ((device, signal) => {
      usesMfa = true;
      return ask(device, signal);
    });
  const session = await openSession(access, { ...env, AWS_PROFILE: profile }, { askForCode });
  try {
    const identity = await readIdentity(session);
    const shared = await accessOfCdk(session, request, env, usesMfa);
    const run: Run = (...own) => cdk([...own, ...shared.flags], shared.env);
    const hasKeys = request.profile === undefined && credentialsIn(env) !== null;
    return await destroyIn({ session, ...identity }, hasKeys, request, run);
  } catch (error) {
    throw session.explain(error);
  } finally {
    session.close();
  }
}

type Run = (...words: string[]) => Promise<number>;

/** @param hasKeys true if the keys are from the environment, and not from the profile */
async function destroyIn(caller: Caller, hasKeys: boolean, request: Request, run: Run): Promise<Outcome> {
  const { session, account } = caller;
  const directory = await synthesize(request, run);
  if (directory === null) throw new Error('Nothing was deleted, because the CDK could not synthesize the app.');
  const stacks = stacksIn(directory, session.region);
  const selected = selectStacks(
    stacks,
    stacks.filter(({ file }) => dirname(file) === directory),
    request,
  );
  const accountOf = (stack: StackFile): string => stack.account ?? account;
  const place = (stack: StackFile): string =>
    `account ${accountOf(stack)}, Region ${stack.region}${session.profile === null || hasKeys ? '' : ` (profile "${session.profile}")`}`;
  const existing = async (candidates: readonly StackFile[], outcome: string): Promise<StackFile[]> => {
    const present: StackFile[] = [];
    for (const stack of candidates) {
      const exists = await stackExists(caller, stack);
      if (exists === null) throw noAccessError(outcome, `${stack.name} in ${place(stack)}`, account);
      if (exists) present.push(stack);
    }
    return present;
  };
  const found = await existing(selected, 'Nothing was deleted.');
  for (const stack of found) say(`Found the stack ${stack.name} in ${place(stack)}.`);
  // The selection already has the dependent stacks. Without --exclusively, the CDK would add those that were not found.
  const paths = found.map(({ path }) => path);
  const code =
    found.length === 0
      ? 0
      : await run('destroy', ...paths, '--exclusively', `--app=${directory}`, ...request.forDeletion);
  // Older versions of the CDK also exit with 0 if the user declines.
  const remaining = await existing(found, 'The deletion is not confirmed.');
  for (const stack of remaining) say(`The stack ${stack.name} still exists in ${place(stack)}.`);

  const missing = selected.filter((stack) => !found.includes(stack));
  for (const stack of missing) say(`There is no stack ${stack.name} in ${place(stack)}.`);
  if (missing.length > 0) {
    const keys = hasKeys ? ' Keys in the environment come before AWS_PROFILE, so unset them.' : '';
    say(
      `${found.length === 0 ? 'Nothing was deleted. ' : ''}If you deployed to another account or Region, the stack still runs there. Set AWS_PROFILE and AWS_REGION as for the deployment, and try again.${keys}`,
    );
  }
  return {
    exitCode: code !== 0 ? code : Math.min(1, missing.length + remaining.length),
    account,
    stacks: selected.map((stack) => ({
      name: stack.name,
      account: accountOf(stack),
      region: stack.region,
      state: missing.includes(stack) ? 'not-found' : remaining.includes(stack) ? 'remains' : 'deleted',
    })),
  };
}

/** Makes the CDK use the session's account and Region. An MFA code works only once, so the CDK gets the resulting keys. */
async function accessOfCdk(session: Session, { profile }: Request, env: NodeJS.ProcessEnv, usesMfa: boolean) {
  const inRegion = { ...env, AWS_REGION: session.region };
  if (!usesMfa) return { flags: profile === undefined ? [] : [`--profile=${profile}`], env: inRegion };
  const { accessKeyId, secretAccessKey, sessionToken } = await (await session.client('sts')).config.credentials();
  const keys = {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_SESSION_TOKEN: sessionToken,
  };
  return { flags: [], env: { ...inRegion, ...keys, AWS_PROFILE: undefined, AWS_DEFAULT_PROFILE: undefined } };
}

/** Returns the folder of the cloud assembly, or null if the CDK has failed. */
async function synthesize(request: Request, run: Run): Promise<string | null> {
  const project = existsSync('cdk.json') ? readJson('cdk.json', 'the file') : null;
  const setting = (name: 'app' | 'output'): string | undefined => {
    const value = request[name] ?? (isObject(project) ? project[name] : undefined);
    return typeof value === 'string' ? value : undefined;
  };
  const app = setting('app');
  if (app !== undefined && existsSync(join(app, 'manifest.json'))) return resolve(app);
  const output = resolve(setting('output') ?? 'cdk.out');
  const own = request.app === undefined ? [] : [`--app=${request.app}`];
  return (await run('list', ...own, `--output=${output}`, ...request.forSynthesis)) === 0 ? output : null;
}

/** The CDK's role is also missing in a Region without a bootstrap, so the likeliest cause is a wrong profile or Region. */
function noAccessError(outcome: string, stack: string, account: string): UserError {
  const text = `${outcome} Your credentials, which are for account ${account}, cannot look for the stack ${stack}: neither by themselves (cloudformation:DescribeStacks), nor with the CDK's deployment role (sts:AssumeRole). Set AWS_PROFILE and AWS_REGION as for the deployment. If the CDK gets its credentials from a plugin, use its own command, which also reports success for a stack that does not exist:`;
  return new UserError(`${wrap(text, 72).join('\n')}\n  npx cdk destroy`);
}
