/** Finds the stack to rehearse in the output of `cdk synth`, and the stacks that it depends on. */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readJson, readText } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { parseJson } from '@synkti/core/text/json-syntax';
import { UserError } from '@synkti/core/text/user-error';
import type { Json } from '@synkti/emulator';
import { z } from 'zod';
import { members } from './change.ts';
import { withoutNested } from './nested.ts';
import { ACCOUNT_ID, type ClusterSketch, type Places, placesOf, uniquePools } from './places.ts';
import { inScheduledHours } from './schedule.ts';

/** A stack in the output of the CDK. */
export interface StackSource {
  readonly name: string;
  /** Parsed JSON, with the resources of nested stacks. */
  readonly template: unknown;
  /** Folder with the asset manifests. Null: there is none. */
  readonly assetsDir: string | null;
}

export interface FoundStack extends StackSource {
  readonly region: string;
  /** Absent or null: the stack names no account. */
  readonly account?: string | null;
  /** Stacks that must exist first, in the order of their deployment. */
  readonly before: readonly StackSource[];
  /** Places of all these stacks. */
  readonly places: Pick<Places, 'zones' | 'pools' | 'clusters'>;
  readonly cluster: ClusterSketch;
  /** The SSM parameter with the version of the bootstrap stack, and the oldest usable version. Absent: it needs none. */
  readonly bootstrap?: { readonly parameter: string; readonly version: number } | undefined;
  /** Warnings of the CDK about these stacks. */
  readonly warnings: readonly string[];
}

export interface Choice {
  /** A name or pattern, as `cdk ls` prints it or `cdk deploy` accepts it. Null: the only stack with a cluster. */
  readonly stack: string | null;
  /** Null: the first cluster. */
  readonly cluster: string | null;
  readonly parameters: Readonly<Record<string, string>>;
  /** Values of SSM parameters that the app does not create. */
  readonly ssm?: Readonly<Record<string, string>>;
  /** Region of stacks that do not set one. Default: us-east-1. */
  readonly region?: string;
}

const DEFAULT_REGION = 'us-east-1';
const messages = z.record(z.string(), z.array(z.looseObject({ type: z.string(), data: z.unknown() })));

const manifestForm = z.looseObject({
  artifacts: z
    .record(
      z.string(),
      z.looseObject({
        type: z.string(),
        environment: z.string().optional(),
        displayName: z.string().optional(),
        dependencies: z.array(z.string()).default([]),
        metadata: messages.default({}),
        additionalMetadataFile: z.string().optional(),
        properties: z
          .looseObject({
            templateFile: z.string().optional(),
            stackName: z.string().optional(),
            directoryName: z.string().optional(),
            assumeRoleArn: z.string().optional(),
            assumeRoleExternalId: z.string().optional(),
            assumeRoleAdditionalOptions: z.record(z.string(), z.unknown()).optional(),
            bootstrapStackVersionSsmParameter: z.string().optional(),
            requiresBootstrapStackVersion: z.number().optional(),
          })
          .default({}),
      }),
    )
    .default({}),
});

interface DeployRole {
  /** It can contain placeholders, such as `${AWS::Region}`. */
  readonly arn: string;
  readonly externalId: string | undefined;
  /** These are further parameters of AssumeRole. */
  readonly options: Readonly<Record<string, unknown>> | undefined;
}

export interface StackFile {
  /** Name of its artifact. */
  readonly id: string;
  /** With its stages, such as `Prod/Shop`. */
  readonly path: string;
  readonly name: string;
  readonly region: string;
  readonly account: string | null;
  readonly file: string;
  readonly needs: readonly string[];
  readonly bootstrap?: FoundStack['bootstrap'];
  /** The role with which the CDK deploys and deletes the stack. It is absent if the CDK uses the caller's credentials. */
  readonly deployRole?: DeployRole | undefined;
  readonly messages: z.output<typeof messages>;
}

/** Selects the stack with a cluster from an assembly. @throws UserError */
export function stackOfAssembly(directory: string, choice: Choice): FoundStack {
  const stacks = stacksIn(directory, choice.region);
  const wanted = choice.stack;
  const candidates = wanted === null ? stacks : stacks.filter((one) => isNamed(one, wanted));
  const names = stacks.map(({ path }) => path).join(', ');
  if (candidates.length === 0) {
    throw new UserError(
      wanted === null ? 'The app has no stack.' : `The app has no stack "${wanted}". Use --stack with one of ${names}.`,
    );
  }
  const found = candidates.filter((stack) => readTemplate(stack, stacks, choice).places.clusters.length > 0);
  if (found.length > 1) {
    const list = found.map(({ path }) => path).join(', ');
    throw new UserError(`Several stacks contain a SynktiCluster: ${list}. Select one with --stack.`);
  }
  const [only] = found;
  if (only === undefined) {
    const what = wanted === null ? `No stack of the app (${names}) contains a` : `The stack ${wanted} contains no`;
    throw new UserError(`${what} SynktiCluster. Add one to the stack before you rehearse it.`);
  }
  return complete(only, stacks, choice);
}

/** Reads a template file and finds the assets beside it. @throws UserError */
export function stackOfTemplate(path: string, choice: Choice): FoundStack {
  const directory = dirname(path);
  const known = existsSync(join(directory, 'manifest.json')) ? stacksIn(directory) : [];
  const file = basename(path);
  const name = file.replace(/(\.template)?\.(json|ya?ml)$/, '');
  const rest = { needs: [], messages: {}, account: null, region: DEFAULT_REGION };
  const stack = known.find((one) => basename(one.file) === file) ?? { id: name, path: name, name, file: path, ...rest };
  if (readTemplate(stack, known, choice).places.clusters.length === 0) {
    throw new UserError(`--template ${path} contains no SynktiCluster. Use a template with one.`);
  }
  return complete(stack, known, choice);
}

/** Translates a pattern for the paths of stacks, in which `*` does not match a slash, and `**` does. */
export function matcherOf(wanted: string): RegExp {
  const pattern = wanted
    .replace(/[.+^${}()|[\]\\]/g, '\\$&')
    .replace(/\*\*\/?|\*|\?/g, (sign) => (sign === '*' ? '[^/]*' : sign === '?' ? '[^/]' : '.*'));
  return new RegExp(`^${pattern}$`);
}

/** Accepts IDs, names, lines of `cdk ls`, and patterns with `*`, as `cdk deploy` does. */
const isNamed = ({ id, path, name }: StackFile, wanted: string): boolean =>
  [id, path, name, `${path} (${name})`].some((one) => matcherOf(wanted).test(one));

function complete(stack: StackFile, stacks: readonly StackFile[], choice: Choice): FoundStack {
  const order: StackFile[] = [];
  const visit = (one: StackFile): void => {
    if (order.includes(one)) return;
    for (const id of one.needs) {
      const needed = stacks.find((other) => other.id === id);
      if (needed !== undefined) visit(needed);
    }
    order.push(one);
  };
  visit(stack);
  const errors = order.flatMap((one) => messagesOf(one, 'error'));
  if (errors.length > 0)
    throw new UserError(`${errors.join('\n')}\nThe CDK found errors, so it would not deploy the app.`);
  const all = order.map((one) => readTemplate(one, stacks, choice));
  const own = all.at(-1);
  if (own === undefined) throw new Error('a stack precedes itself');
  const { clusters } = own.places;
  const cluster = choice.cluster === null ? clusters[0] : clusters.find((one) => one.cluster === choice.cluster);
  if (cluster === undefined) {
    throw new UserError(
      `The stack ${stack.path} has no cluster "${choice.cluster}". Use --cluster with one of ${clusters.map((one) => one.cluster).join(', ')}.`,
    );
  }
  return inScheduledHours({
    ...own,
    region: stack.region,
    account: stack.account,
    bootstrap: stack.bootstrap,
    before: all.slice(0, -1),
    places: placesOfAll(all),
    cluster,
    warnings: order.flatMap((one) => [...messagesOf(one, 'warning'), ...messagesOf(one, 'info').filter(isOfSynkti)]),
  });
}

/** The clusters of the last stack come first. */
export function placesOfAll(stacks: readonly Pick<FoundStack, 'places'>[]): FoundStack['places'] {
  return {
    zones: [...new Set(stacks.flatMap(({ places }) => places.zones))].sort(),
    pools: uniquePools(stacks.flatMap(({ places }) => places.pools)),
    clusters: stacks.toReversed().flatMap(({ places }) => places.clusters),
  };
}

const LEVELS = { error: 'Error', warning: 'Warning', info: 'Info' };
const isOfSynkti = (message: string): boolean => message.includes('[ack: synkti:');

/** Formats messages as the CDK does. */
const messagesOf = (stack: StackFile, kind: keyof typeof LEVELS): string[] =>
  Object.entries(stack.messages).flatMap(([path, all]) =>
    all.flatMap(({ type, data }) => (type === `aws:cdk:${kind}` ? [`[${LEVELS[kind]} at ${path}] ${data}`] : [])),
  );

/** @param usual the Region of stacks that do not set one. @throws UserError */
export function stacksIn(directory: string, usual = DEFAULT_REGION): StackFile[] {
  const path = join(directory, 'manifest.json');
  try {
    const { artifacts } = manifestForm.parse(readJson(path, 'the cloud assembly'));
    return Object.entries(artifacts).flatMap(([id, artifact]): StackFile[] => {
      const { type, environment, displayName, dependencies, metadata, additionalMetadataFile, properties } = artifact;
      const { templateFile, stackName, directoryName } = properties;
      if (type === 'cdk:cloud-assembly' && directoryName !== undefined) {
        return stacksIn(join(directory, directoryName), usual);
      }
      if (type !== 'aws:cloudformation:stack' || templateFile === undefined) return [];
      const [, account, region] = /^aws:\/\/([^/]+)\/([^/]+)$/.exec(environment ?? '') ?? [];
      const { bootstrapStackVersionSsmParameter: parameter, requiresBootstrapStackVersion: version = 0 } = properties;
      const { assumeRoleArn: arn, assumeRoleExternalId: externalId, assumeRoleAdditionalOptions: options } = properties;
      const more =
        additionalMetadataFile === undefined ? {} : readJson(join(directory, additionalMetadataFile), 'the metadata');
      return [
        {
          id,
          path: displayName ?? id,
          name: stackName ?? id,
          region: region === undefined || region === 'unknown-region' ? usual : region,
          account: /^\d{12}$/.test(account ?? '') ? (account ?? null) : null,
          file: join(directory, templateFile),
          needs: dependencies,
          bootstrap: parameter === undefined ? undefined : { parameter, version },
          deployRole: arn === undefined ? undefined : { arn, externalId, options },
          messages: { ...metadata, ...messages.parse(more) },
        },
      ];
    });
  } catch (error) {
    if (error instanceof UserError) throw error;
    throw new UserError(`${path} is not a valid cloud assembly: ${messageOf(error)}.`);
  }
}

function readTemplate(
  { name, region, file }: StackFile,
  stacks: readonly StackFile[],
  { parameters, ssm = {} }: Choice,
): StackSource & { readonly places: Places } {
  const directory = dirname(file);
  const accounts = [...new Set(stacks.flatMap(({ account }) => account ?? []))];
  // The emulator has one account, which replaces those of the app. An account within the name of a bucket must stay,
  // because the assets are uploaded under that name.
  const ours = new RegExp(`(?<![\\w.-])(?:${accounts.join('|')})(?![\\w.-])`, 'g');
  const read = (path: string): Json => {
    const whole = join(directory, path);
    if (!existsSync(whole)) throw new UserError(`${whole} does not exist. Use a template that cdk synth wrote.`);
    const text = readText(whole, 'the template');
    return parseJson(accounts.length === 0 ? text : text.replace(ours, ACCOUNT_ID), `The template ${whole}`) as Json;
  };
  const template = withSsm(
    withoutNested(read(basename(file)), read, (url) => assetAt(url, directory)),
    ssm,
  );
  const hasAssets = existsSync(join(directory, 'manifest.json'));
  try {
    const places = placesOf(template, { region, parameters });
    return { name, template, assetsDir: hasAssets ? directory : null, places };
  } catch (error) {
    throw new UserError(`Cannot rehearse ${file}: ${messageOf(error)}`);
  }
}

/** Finds the file of the asset whose hash is in a URL. Null: the app has no such asset. */
function assetAt(url: string, directory: string): string | null {
  for (const name of readdirSync(directory).filter((file) => file.endsWith('.assets.json'))) {
    const { files } = members(readJson(join(directory, name), 'the asset manifest') as Json);
    for (const { source, destinations } of Object.values(members(files)).map(members)) {
      const keys = Object.values(members(destinations)).map((one) => String(members(one).objectKey));
      if (keys.some((key) => url.includes(key))) return String(members(source).path);
    }
  }
  return null;
}

/** Replaces SSM parameters in a template by their values. */
function withSsm(template: Json, values: Readonly<Record<string, string>>): Json {
  const inText = Object.entries(values).reduce(
    (text, [name, value]) => text.replaceAll(`{{resolve:ssm:${name}}}`, () => JSON.stringify(value).slice(1, -1)),
    JSON.stringify(template),
  );
  const changed = members(JSON.parse(inText) as Json);
  const parameters = Object.entries(members(changed.Parameters)).map(([id, parameter]): [string, Json] => {
    const { Type, Default, ...rest } = members(parameter);
    const value = values[String(Default)];
    const stored = /^AWS::SSM::Parameter::Value<(.+)>$/.exec(String(Type))?.[1];
    return [id, stored === undefined || value === undefined ? parameter : { ...rest, Type: stored, Default: value }];
  });
  return parameters.length === 0 ? changed : { ...changed, Parameters: Object.fromEntries(parameters) };
}
